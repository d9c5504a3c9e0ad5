package role

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestDatabaseAnswerIsStableAfterALeaseAndTwoChecksO8(t *testing.T) {
	for name, c := range map[string]struct {
		passes  []uint64 // of the incumbent, half a lease apart
		last    Sample
		lasting bool
	}{
		"two checks":                   {passes: []uint64{5, 5, 6}, last: Sample{Passes: 7}, lasting: true},
		"one may have begun before":    {passes: []uint64{5, 5, 6}, last: Sample{Passes: 6}, lasting: false},
		"reports of the first lease":   {passes: []uint64{5, 9, 9}, last: Sample{Passes: 9}, lasting: false},
		"a new agent counts anew":      {passes: []uint64{5, 5, 1}, last: Sample{Passes: 3}, lasting: true},
		"the incumbent was no primary": {passes: []uint64{5, 5, 0}, last: Sample{Passes: 7}, lasting: false},
		"another answer":               {passes: []uint64{5, 5, 6}, last: Sample{Passes: 7, Answer: Replica}, lasting: false},
		"another incumbent":            {passes: []uint64{5, 5, 6}, last: Sample{Passes: 7, Tenure: 8}, lasting: false},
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
