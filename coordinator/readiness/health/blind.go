package health

import (
	"slices"
	"strconv"
	"strings"
)

// blindAfter is how often in a row a check must pass blindly. A blind pass has neither seen nor heard the server. One
// look may miss a server that is just starting.
const blindAfter = 3

// noteSight notes whether an attempt has passed without any sign of the server.
func (m *Monitor) noteSight(s *service, i int, blind bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !blind {
		delete(s.blindPasses, i)
		return
	}
	if s.blindPasses == nil {
		s.blindPasses = map[int]int{}
	}
	s.blindPasses[i] = min(s.blindPasses[i]+1, blindAfter)
}

// blindPort is the first port whose socket check passes blindly, and that no other check may test.
func (s *service) blindPort(at Service) string {
	if s.verdict.State != Passing {
		return ""
	}
	for i, c := range s.checks {
		tests := func(other Spec) bool { return other.mayTest(c.port, at) }
		if s.blindPasses[i] == blindAfter && !slices.ContainsFunc(s.specs, tests) {
			return c.port.String()
		}
	}
	return ""
}

// mayTest reports whether a check may notice the death of a port's server that cannot be seen. One number of
// TCP and UDP counts as one server, and a port outside the service may be its health endpoint.
func (s Spec) mayTest(p port, at Service) bool {
	if s.Kind == kindSocket {
		return false
	}
	network, text, connects := strings.Cut(s.ServerPort(), "/")
	number, _ := strconv.ParseUint(text, 10, 16)
	asked := port{network, uint16(number)}
	if s.Kind == kindTCP && asked == p { // a proxy accepts whatever is behind it
		return false
	}
	return !connects || asked.number == p.number || !at.has(asked)
}
