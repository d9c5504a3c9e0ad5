package role

import "time"

// An Absence is how much of its grace an active node has used. If each return gave it a whole grace again, a link that
// flaps would keep the role for ever. So all absences share a budget, which the node earns back by serving. Its methods
// read no clock.
type Absence struct {
	began, seen  time.Time // of the latest absence
	earlier, now time.Duration
}

// earnsBack is how many seconds a node must serve for one second of grace. So it loses the role in the end if it is
// away for more than a fifth of the time.
const earnsBack = 4

// budget is the number of graces that absences may add up to. A snapshot pauses a machine when it is made, and again when
// it is removed.
const budget = 2

// Note records that the absence which began at some time still lasts, and how much of it counts.
func (a *Absence) Note(began, now time.Time, counts time.Duration) {
	if !began.Equal(a.began) {
		a.earlier = max(a.earlier+a.now-began.Sub(a.seen)/earnsBack, 0)
	}
	a.began, a.seen, a.now = began, now, counts
}

// Outlasts reports that the latest absence has taken a whole grace, or the rest of the budget.
func (a *Absence) Outlasts(grace time.Duration) bool {
	return a.now >= grace || a.earlier+a.now >= budget*grace
}
