package sim

import (
	"sync"
	"time"

	"earshot/coordinator/protocol"
)

// stalls are the times in which a node's kernel goes on, and its agent cannot act. They take no other lock.
type stalls struct {
	mu    sync.Mutex
	open  int
	until time.Time
}

// begin notes a stall of unknown length.
func (s *stalls) begin() (end func()) {
	s.note(1, 0)
	return func() { s.note(-1, 0) }
}

// add notes a stall that begins now.
func (s *stalls) add(length time.Duration) {
	if length > 0 {
		s.note(0, length)
	}
}

func (s *stalls) note(open int, length time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += open
	s.until = protocol.Latest(s.until, time.Now().Add(length))
}

// within reports whether a stall lasts, or has ended less than d ago.
func (s *stalls) within(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open > 0 || time.Since(s.until) < d
}
