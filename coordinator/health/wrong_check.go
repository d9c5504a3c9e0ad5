package health

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"time"
)

// A check may be wrong, as when the server has stopped listening on loopback, or has got a default site that refuses
// strangers. It then fails on all nodes. The other checks must still tell the nodes apart.

// A Suspect is a check that fails in a way that clients need not share, while its port passes a socket check.
type Suspect struct {
	// Port is the server's, as in "tcp/80". It is empty if no check is suspect.
	Port string
	// Since is when the check began to fail that way.
	Since time.Time
	// Answers: since then, the server has sent data to a client by TCP.
	Answers bool
}

// A failure is how a check fails.
type failure struct {
	late bool
	// rejected is since when the server has turned the check away, or zero.
	rejected time.Time
	answers  bool // see Suspect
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

// noteFailure notes the last answer of a check that has the verdict v.
func (m *Monitor) noteFailure(s *service, i int, v Verdict, answer error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v.State != Failing {
		delete(s.failures, i)
		return
	}
	if s.failures == nil {
		s.failures = map[int]*failure{}
	}
	switch was := s.failures[i]; {
	case !isRejection(answer, s.specs[i]):
		s.failures[i] = &failure{late: late(answer) || vaguenessOf(answer) != precise}
	case was == nil || was.rejected.IsZero():
		s.failures[i] = &failure{late: late(answer), rejected: time.Now()}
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

// suspect returns a suspect check, unless another check fails for good reason. The caller holds the lock.
func (s *service) suspect() (found Suspect) {
	for i := range s.checks {
		switch f := s.failures[i]; {
		case f == nil:
		case f.rejected.IsZero() || !s.listens(i):
			return Suspect{}
		case !found.Answers:
			found = Suspect{Port: s.specs[i].ServerPort(), Since: f.rejected, Answers: f.answers}
		}
	}
	return found
}

// lookForClients notes whether the server of a socket check answers its clients, while it turns another check away. It
// goes by the socket check's interval, which is the shorter one, because many connections last only a moment.
func (m *Monitor) lookForClients(ctx context.Context, s *service, socket *check) {
	for i, f := range m.unproven(s, socket.port) {
		if w := socket.work(ctx, s.checks); w.lastSent.After(f.rejected) {
			m.noteAnswers(s, i)
		}
	}
}

// unproven returns the rejections at a port that no client has contradicted yet, by check.
func (m *Monitor) unproven(s *service, at port) (all map[int]failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all = map[int]failure{}
	for i, f := range s.failures {
		if !f.rejected.IsZero() && !f.answers && s.specs[i].ServerPort() == at.String() {
			all[i] = *f
		}
	}
	return all
}

func (m *Monitor) noteAnswers(s *service, i int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := s.failures[i]; f != nil {
		f.answers = true
	}
}
