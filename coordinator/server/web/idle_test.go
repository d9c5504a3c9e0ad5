package web

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// fakeConn notes that it was closed.
type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestOldestIdleConnectionIsClosedAfterItsGrace(t *testing.T) {
	const limit = 4
	for _, grace := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, began := NewIdleConns(limit, grace), time.Now()
			conns := make([]fakeConn, limit+1)
			for i := range conns {
				s.Note(&conns[i], http.StateNew)
			}
			if waited := time.Since(began); waited != grace {
				t.Errorf("the last client waited for %v, want %v", waited, grace)
			}
			for i, c := range conns {
				assert.Equal(t, i == 0, c.closed, "grace %v: connection %d closed", grace, i)
			}
		})
	}
}

func TestABurstOfGoodClientsLosesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := NewIdleConns(2, time.Second), time.Now()
		conns := make([]fakeConn, 20)
		for i := range conns {
			time.AfterFunc(time.Millisecond, func() { s.Note(&conns[i], http.StateActive) })
			s.Note(&conns[i], http.StateNew)
		}
		if waited := time.Since(began); waited > 20*time.Millisecond {
			t.Errorf("the burst took %v", waited)
		}
		time.Sleep(time.Second)
		for i, c := range conns {
			assert.False(t, c.closed, "connection %d is closed", i)
		}
	})
}
