package health

import (
	"cmp"
	"errors"
	"syscall"
)

// While no node passes all checks, the clients go to the servers that fail least (C2).

// A grade says how a server fails. Later ones are worse.
type grade int

const (
	answers grade = iota // wrongly, or late
	closes               // as a proxy without a backend does
	silent               // it does not listen, or takes no client
)

func isClosed(answer error) bool {
	return errors.Is(answer, errClosed) || errors.Is(answer, syscall.ECONNRESET)
}

// gradeOf judges the last failure of a check. The caller holds the lock.
func (s *service) gradeOf(i int) grade {
	switch {
	case s.verdicts[i].Alive, !dead(s.failures[i]), s.isTurnedAway(i):
		return answers
	case isClosed(s.failures[i]):
		return closes
	}
	return silent
}

// countGrades counts ports, and not checks: the checks of one port find its fault at different times. A check without a
// port stands for itself. The caller holds the lock.
func (s *service) countGrades() map[grade]int {
	worst := map[string]grade{}
	for i := range s.failures {
		at := cmp.Or(s.specs[i].ServerPort(), s.checks[i].name)
		if s.checks[i].port != (port{}) {
			at = s.checks[i].port.String()
		}
		worst[at] = max(worst[at], s.gradeOf(i))
	}
	counts := map[grade]int{}
	for _, g := range worst {
		counts[g]++
	}
	return counts
}

// sum is the verdict of all checks. A failing server is alive while any of its ports listens. That does not hold for a
// database: its proxy may listen while it recovers. The caller holds the lock.
func (s *service) sum(at Service) Verdict {
	v := all(s.verdicts)
	for i := range s.checks {
		v.Alive = v.Alive || v.State == Failing && !at.AsksRole && s.seesServer(i)
	}
	v.Listens = v.State == Unknown && s.listensForPending()
	return v
}
