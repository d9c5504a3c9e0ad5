package role

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAnAnswerIsLastingAfterALeaseAndTwoChecksO8(t *testing.T) {
	for name, c := range map[string]struct {
		passes  []uint64 // of the incumbent, half a lease apart
		last    Sample
		lasting bool
	}{
		"two checks":                   {[]uint64{5, 5, 6}, Sample{Passes: 7}, true},
		"one may have begun before":    {[]uint64{5, 5, 6}, Sample{Passes: 6}, false},
		"reports of the first lease":   {[]uint64{5, 9, 9}, Sample{Passes: 9}, false},
		"a new agent counts anew":      {[]uint64{5, 5, 1}, Sample{Passes: 3}, true},
		"the incumbent was no primary": {[]uint64{5, 5, 0}, Sample{Passes: 7}, false},
		"another answer":               {[]uint64{5, 5, 6}, Sample{Passes: 7, Answer: Replica}, false},
		"another incumbent":            {[]uint64{5, 5, 6}, Sample{Passes: 7, Tenure: 8}, false},
	} {
		var s Streak
		now := time.Now()
		for _, passes := range c.passes {
			s, _ = s.Next(Sample{At: now, Passes: passes}, time.Second)
			now = now.Add(time.Second / 2)
		}
		c.last.At = now
		_, lasting := s.Next(c.last, time.Second)
		assert.Equal(t, c.lasting, lasting, name)
	}
}
