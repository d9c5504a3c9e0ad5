package web

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// This file limits the connections of an HTTP server that send no request. Browsers open some in
// advance, and programs forget to close theirs. They must not use up the agent's file descriptors.

// IdleConns closes the oldest idle connection when there are too many.
type IdleConns struct {
	max   int
	grace time.Duration
	left  chan struct{} // a connection is not idle any more

	mu    sync.Mutex
	conns []idleConn // the oldest first
}

type idleConn struct {
	net.Conn
	since time.Time
}

// NewIdleConns allows max idle connections. None is closed before it has been idle for grace: until then the server
// accepts no others, so a burst of good clients loses none.
func NewIdleConns(max int, grace time.Duration) *IdleConns {
	return &IdleConns{max: max, grace: grace, left: make(chan struct{}, 1)}
}

// Note is the server's ConnState.
func (s *IdleConns) Note(c net.Conn, state http.ConnState) {
	s.mu.Lock()
	s.conns = slices.DeleteFunc(s.conns, func(other idleConn) bool { return other.Conn == c })
	if state == http.StateNew || state == http.StateIdle {
		s.conns = append(s.conns, idleConn{c, time.Now()})
	}
	s.mu.Unlock()
	if state != http.StateNew {
		select {
		case s.left <- struct{}{}:
		default:
		}
		return
	}
	// The server reports a new connection from its accept loop, so this wait holds back further ones.
	for wait := s.evict(); wait > 0; wait = s.evict() {
		select {
		case <-s.left:
		case <-time.After(wait):
		}
	}
}

// evict closes the oldest connections while there are too many. If the oldest is still within its grace, evict returns
// the rest of that time. Otherwise it returns 0.
func (s *IdleConns) evict() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; len(s.conns) > s.max; s.conns = s.conns[1:] {
		if wait := s.grace - time.Since(s.conns[0].since); wait > 0 {
			return wait
		}
		s.conns[0].Close()
	}
	return 0
}
