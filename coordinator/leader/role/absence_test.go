package role

import (
	"testing"
	"time"
)

func TestAbsencesAddUpUnlessTheNodeServesBetweenThemO9(t *testing.T) {
	const grace, never = 5 * time.Second, 100
	for name, tt := range map[string]struct {
		away, back time.Duration
		losesAt    int // the number of the absence
	}{
		"one long absence":         {away: 6 * time.Second, back: time.Hour, losesAt: 1},
		"a link that flaps":        {away: 4 * time.Second, back: time.Second, losesAt: 3},
		"pauses just within it":    {away: grace - time.Millisecond, losesAt: 3},
		"it is up half the time":   {away: 2 * time.Second, back: 2 * time.Second, losesAt: 7},
		"a snapshot every minute":  {away: 4 * time.Second, back: time.Minute, losesAt: never},
		"short pauses, and many":   {away: time.Second, back: 4 * time.Second, losesAt: never},
		"an hour earns only grace": {away: grace, back: time.Hour, losesAt: 1},
	} {
		var a Absence
		now, number := time.Now(), 1
		for ; number < never; number++ {
			a.Note(now, now.Add(tt.away/2), tt.away/2)
			a.Note(now, now.Add(tt.away), tt.away)
			if a.Outlasts(grace) {
				break
			}
			now = now.Add(tt.away + tt.back)
		}
		if number != tt.losesAt {
			t.Errorf("%s: the grace is over in absence %d, want %d", name, number, tt.losesAt)
		}
	}
}
