package health

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"time"
)

// A check may be wrong, as when the server has stopped listening on loopback, or has got a default site that refuses
// strangers. It then fails on all nodes. The other checks must still tell the nodes apart.

// A failure is how a check fails.
type failure struct {
	late     bool
	rejected bool // the server turns the check away, which its clients need not share
	byStatus bool // it does so by an HTTP status
	// ofStart: the check has no verdict, and the server had not answered a client yet. So it may have started since.
	ofStart bool
}

// contradiction is what the clients have shown since the server has turned all failing checks away.
type contradiction struct {
	counted       bool
	sent, arrived int64 // Service.Counts at the last look
	answers       bool  // the server sends data to clients
	lastArrival   time.Time
	unreached     bool // no packet has arrived for muteFor
	// The server has sent only empty segments from firstEmpty to lastEmpty, without a pause.
	firstEmpty, lastEmpty time.Time
}

// A server that sends only empty segments for muteFor has stopped answering. The keepalives of a quiet site have pauses.
const muteFor, longestPause = 10 * time.Second, 3 * time.Second

// note records the values of Service.Counts.
func (c *contradiction) note(now time.Time, sent, arrived int64) {
	if !c.counted || arrived != c.arrived {
		c.lastArrival = now
	}
	c.unreached = now.Sub(c.lastArrival) >= muteFor
	switch {
	case !c.counted, sent == c.sent:
	case sent > c.sent:
		c.answers, c.lastEmpty = true, time.Time{}
	case now.Sub(c.lastEmpty) > longestPause:
		c.firstEmpty, c.lastEmpty = now, now
	default:
		c.answers, c.lastEmpty = c.answers && now.Sub(c.firstEmpty) < muteFor, now
	}
	c.counted, c.sent, c.arrived = true, sent, arrived
}

// rejectedRequest is an HTTP status that blames the request, or sends it elsewhere.
type rejectedRequest struct{ error }

func rejectsRequest(status int) bool {
	return status >= http.StatusMultipleChoices && status < http.StatusInternalServerError
}

// tlsAlert marks the refusal of a TLS handshake by the server.
type tlsAlert struct{ error }

func isAlert(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "remote error"
}

// isRejection reports whether the server has turned the check away. A UDP server does that by silence.
func isRejection(answer error, s Spec) bool {
	ignored := s.Kind == kindDNS && errors.Is(answer, errNoAnswer)
	return ignored || dead(answer) || errors.As(answer, &rejectedRequest{}) || errors.As(answer, &tlsAlert{})
}

// noteFailure notes the last answer of a check that has the verdict v. A first verdict may take long, so clients can
// contradict the failures that lead to it.
func (m *Monitor) noteFailure(s *service, i int, v Verdict, answer error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.failures == nil {
		s.failures = map[int]failure{}
	}
	beginsToFail := v.State == Unknown && v.streak > 0
	s.failures[i] = failure{
		ofStart:  beginsToFail && !s.contradiction.answers,
		late:     late(answer) || vaguenessOf(answer) != precise,
		rejected: isRejection(answer, s.specs[i]), byStatus: errors.As(answer, &rejectedRequest{}),
	}
	if v.State != Failing && !beginsToFail {
		delete(s.failures, i)
	}
}

// listens reports whether a socket check sees a working server at the port that another check connects to. The caller
// holds the lock.
func (s *service) listens(asker int) bool {
	for i, c := range s.checks {
		if s.verdicts[i].State == Passing && !c.blind.Load() && c.port.String() == s.specs[asker].ServerPort() {
			return true
		}
	}
	return false
}

// listensForPending is listens for all checks without a verdict. The caller holds the lock.
func (s *service) listensForPending() bool {
	for i, v := range s.verdicts {
		if v.State == Unknown && !s.listens(i) {
			return false
		}
	}
	return true
}

// weighed returns the checks' verdicts, in which a server is alive if it passes its socket check. That does not hold
// for a database: its proxy may listen while it recovers. The caller holds the lock.
func (s *service) weighed(at Service) []Verdict {
	verdicts := slices.Clone(s.verdicts)
	for i, v := range verdicts {
		if v.State == Failing && !at.AsksRole && s.listens(i) {
			verdicts[i].Alive = true
		}
	}
	return verdicts
}

// onlyRejects reports that checks fail, and each only because a server that listens turns it away. The caller holds the
// lock.
func (s *service) onlyRejects() bool {
	for i, f := range s.failures {
		if !f.rejected || !s.listens(i) {
			return false
		}
	}
	return len(s.failures) > 0
}

// hasFailure reports whether the last failure of any check is of some kind. The caller holds the lock.
func (s *service) hasFailure(is func(failure) bool) bool {
	for _, f := range s.failures {
		if is(f) {
			return true
		}
	}
	return false
}

// lookForClients notes whether a server that turns its checks away answers clients.
func (m *Monitor) lookForClients(s *service) {
	at := m.service(s.name)
	if !m.needsClients(s) || at.Counts == nil {
		return
	}
	sent, arrived, known := at.Counts()
	m.mu.Lock()
	defer m.mu.Unlock()
	if known {
		s.contradiction.note(time.Now(), sent, arrived)
	}
}

// needsClients reports that clients could show the checks to be wrong. Otherwise it forgets what they have shown.
func (m *Monitor) needsClients(s *service) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !s.onlyRejects() {
		s.contradiction = contradiction{}
		return false
	}
	return true
}
