// Package grid has periodic work share its wake-ups: to wake the process costs more than most of that work.
package grid

import "time"

// The points are a little more than a step apart. Otherwise it would be chance whether five waits of a step reach a limit of
// one second.
const step, slack = 200 * time.Millisecond, time.Millisecond

// Near is the wait until the point of the grid that is nearest to d from now. A wait that is no multiple of the grid's
// step stays as it is. The grid follows the wall clock, so the beacons of all nodes come together, too. A clock that
// jumps shifts one wait by half a step at most.
func Near(d time.Duration) time.Duration {
	if d < step || d%step != 0 {
		return d
	}
	now := time.Now().Round(0)
	return now.Add(d).Round(step + slack).Sub(now)
}
