package health

import (
	"errors"
	"net"
	"net/http"
	"syscall"
)

// A check may be wrong, as when the server has stopped listening on loopback, or has got a default site that refuses
// strangers. It then fails on all nodes (C1).

// rejection is an answer by which a server turns a check away. Its clients need not get the same.
type rejection struct{ error }

// rejectsRequest reports whether an HTTP status blames the request, or sends it elsewhere.
func rejectsRequest(status int) bool {
	return status >= http.StatusMultipleChoices && status < http.StatusInternalServerError
}

func isAlert(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "remote error"
}

// noteFailure keeps the last failure of a check that has the verdict v, or is on its way to a first one.
func (m *Monitor) noteFailure(s *service, i int, v Verdict, answer error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.failures == nil {
		s.failures = map[int]error{}
	}
	beginsToFail := v.State == Unknown && v.streak > 0
	switch {
	case v.State != Failing && !beginsToFail:
		delete(s.failures, i)
	case answer != nil:
		s.failures[i] = answer
	}
}

// listens reports whether a socket check sees a working server at the port that another check connects to. The caller
// holds the lock.
func (s *service) listens(asker int) bool {
	for i, c := range s.checks {
		if s.seesServer(i) && c.port.String() == s.specs[asker].ServerPort() {
			return true
		}
	}
	return false
}

// seesServer reports whether a check is a socket check that passes by the server's sockets. The caller holds the lock.
func (s *service) seesServer(i int) bool {
	return s.checks[i].port != port{} && s.verdicts[i].State == Passing && !s.checks[i].blind.Load()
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

// isTurnedAway reports that a check fails by a rejection, or because the server listens only for its clients. The caller
// holds the lock.
func (s *service) isTurnedAway(i int) bool {
	listensElsewhere := errors.Is(s.failures[i], syscall.ECONNREFUSED) && s.listens(i)
	return errors.As(s.failures[i], &rejection{}) || listensElsewhere
}

// isSuspect reports that checks fail, and that the server turns each of them away. The caller holds the lock.
func (s *service) isSuspect() bool {
	for i := range s.failures {
		if !s.isTurnedAway(i) {
			return false
		}
	}
	return len(s.failures) > 0
}
