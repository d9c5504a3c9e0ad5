package role

import "time"

// An Absence is how much of its grace an active node has used. If each return gave it a whole grace again, a link that
// flaps would keep the role for ever. So a node earns its grace back by serving. Its methods read no clock.
type Absence struct {
	began, seen  time.Time // of the latest absence
	earlier, now time.Duration
}

// earnsBack is how many seconds a node must serve for one second of grace. So it loses the role in the end if it is
// away for more than a fifth of the time.
const earnsBack = 4

// Note records that the absence which began at some time still lasts, and how much of it counts.
func (a *Absence) Note(began, now time.Time, counts time.Duration) {
	if !began.Equal(a.began) {
		a.earlier = max(a.Sum()-began.Sub(a.seen)/earnsBack, 0)
	}
	a.began, a.seen, a.now = began, now, counts
}

// Sum is the used part of the grace.
func (a *Absence) Sum() time.Duration { return a.earlier + a.now }
