package health

import (
	"slices"
	"time"
)

// Measured is what the checks of one service have found so far.
type Measured struct {
	Took     time.Duration // by the last attempt
	Failures uint64        // attempts that failed
	// Busy: the check would have failed lately, but the server was at work for its clients.
	Busy bool
	// BlindPort is a port, as in "tcp/80", whose server could die without any check failing.
	BlindPort string
	// Passes is how often each of the checks has passed, at least.
	Passes uint64
	// Recovered is when the last check whose attempt had failed passed again.
	Recovered time.Time
	// Failing names the checks that fail. Uncertain: more may do so at any moment, because a check has no verdict on its
	// last attempt yet, or runs out of time as under load.
	Failing   []string
	Uncertain bool
	// Silent is the number of ports at which the server does not listen, and Closing of ports at which it closes
	// connections without an answer.
	Silent, Closing int
	// Suspect: checks fail, and only because the server turns them away.
	Suspect bool
}

// measure notes one attempt of a check.
func (m *Monitor) measure(s *service, i int, took time.Duration, failed, passed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s.measured.Took = took
	if failed {
		s.measured.Failures++
	}
	if passed {
		s.passes[i]++
	}
	hadFailed := len(s.failing) > 0
	s.failing = slices.DeleteFunc(s.failing, func(check int) bool { return check == i })
	if failed {
		s.failing = append(s.failing, i)
	}
	if hadFailed && len(s.failing) == 0 {
		s.measured.Recovered = time.Now()
	}
	s.measured.Passes = slices.Min(s.passes)
}

// noteBusy notes that a check would fail without its excuses. That lasts, so that a server at its limit is
// not reported again and again.
func (m *Monitor) noteBusy(s *service, c *check) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.After(s.busyTill) {
		m.log.Warn(s.name+": the server is too busy for its health check, and keeps its clients", "service", s.name, "check", c.name)
	}
	if till := now.Add(longestRequest + c.interval); till.After(s.busyTill) {
		s.busyTill = till
	}
}

// isUncertain is Measured.Uncertain. The caller holds the lock.
func (s *service) isUncertain() bool {
	for i, v := range s.verdicts {
		pending := v.State == Unknown || v.State == Passing && slices.Contains(s.failing, i)
		if pending || late(s.failures[i]) || vaguenessOf(s.failures[i]) != precise {
			return true
		}
	}
	return false
}

// failingChecks is Measured.Failing. The caller holds the lock.
func (s *service) failingChecks() (names []string) {
	for i, v := range s.verdicts {
		if v.State == Failing {
			names = append(names, s.checks[i].name)
		}
	}
	return names
}

// Measure returns what was measured of each service with checks.
func (m *Monitor) Measure() map[string]Measured {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]Measured{}
	for name, s := range m.services {
		s.measured.Busy = s.verdict.State != Failing && time.Now().Before(s.busyTill)
		s.measured.BlindPort = s.blindPort(m.located[name])
		s.measured.Failing = s.failingChecks()
		s.measured.Uncertain = s.isUncertain()
		grades := s.countGrades()
		s.measured.Silent, s.measured.Closing = grades[silent], grades[closes]
		s.measured.Suspect = s.isSuspect()
		all[name] = s.measured
	}
	return all
}
