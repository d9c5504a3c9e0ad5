package lease

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// exchanging is a Holder that runs, and whose leader sends heartbeats.
func exchanging(t *testing.T, f func(u *holding)) {
	synctest.Test(t, func(t *testing.T) {
		u := newHolding(t)
		u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			u.asked.Add(1)
			return protocol.Grant{}, errors.New("not asked by a heartbeat")
		}
		u.start(t)
		f(u)
	})
}

func grantOf(r protocol.Renewal) protocol.HeartbeatGrant {
	return protocol.HeartbeatGrant{Process: r.Process, Number: r.Number, Grant: protocol.Grant{Bound: 7}}
}

// A lease that a heartbeat brings also counts from when the node asked (P1).
func TestALeaseByHeartbeatCountsFromItsRequestP1(t *testing.T) {
	exchanging(t, func(u *holding) {
		r, due := u.Exchange(protocol.HeartbeatGrant{})
		if !due || !r.NoLease {
			t.Fatalf("request %+v, due: %v", r, due)
		}
		time.Sleep(30 * time.Millisecond)
		if _, due := u.Exchange(grantOf(r)); due {
			t.Error("the next request is made before its time")
		}
		synctest.Wait()
		if got, want := u.kernelLeft(), 240*time.Millisecond; got != want {
			t.Errorf("%v of the lease are left, want %v", got, want)
		}
	})
}

// A grant for an earlier request, or of a process before, must not lengthen the lease.
func TestAGrantIsForItsRequestAlone(t *testing.T) {
	exchanging(t, func(u *holding) {
		first, _ := u.Exchange(protocol.HeartbeatGrant{})
		time.Sleep(40 * time.Millisecond)
		if _, due := u.Exchange(protocol.HeartbeatGrant{}); !due {
			t.Fatal("no second request")
		}
		u.Exchange(grantOf(first))
		first.Number++ // the number of the second request, but of an earlier process
		first.Process--
		u.Exchange(grantOf(first))
		synctest.Wait()
		if got := u.kernelLeft(); got != 0 {
			t.Errorf("a lease of %v", got)
		}
	})
}

// While heartbeats bring leases, the node asks in no other way. When they cease, it does.
func TestRequestsOfTheirOwnAreSentOnlyWithoutHeartbeats(t *testing.T) {
	exchanging(t, func(u *holding) {
		var last protocol.Renewal
		for i := range 50 {
			if r, due := u.Exchange(grantOf(last)); due {
				last = r
			}
			time.Sleep(25 * time.Millisecond)
			if synctest.Wait(); i == 5 {
				u.asked.Store(0) // it had no lease, and has reported that it has one
			}
		}
		if u.asked.Load() > 0 || u.kernelLeft() < 170*time.Millisecond {
			t.Errorf("%d requests of their own beside heartbeats, %v of the lease are left", u.asked.Load(), u.kernelLeft())
		}
		time.Sleep(100 * time.Millisecond)
		if synctest.Wait(); u.asked.Load() == 0 {
			t.Error("no request without heartbeats")
		}
	})
}

// A node whose kernel does not get the map says so, although the leader grants it leases.
func TestALossIsLoggedWhileHeartbeatsBringLeases(t *testing.T) {
	exchanging(t, func(u *holding) {
		var last protocol.Renewal
		for i := range 50 {
			g := grantOf(last)
			if i > 10 {
				g.Bound = 8
			}
			if r, due := u.Exchange(g); due {
				last = r
			}
			time.Sleep(25 * time.Millisecond)
		}
		synctest.Wait()
		assert.Equal(t, 1, u.logged(LogLost+`" error="its nftables rules were not updated in time"`), "losses in the log")
		assert.True(t, signalled(u.Overdue), "overdue")
	})
}

// The answer to a heartbeat must not wait for a kernel that hangs.
func TestAHeartbeatDoesNotWaitForTheKernel(t *testing.T) {
	exchanging(t, func(u *holding) {
		u.mu.Lock() // as it is while the kernel takes a lease
		_, due := u.Exchange(protocol.HeartbeatGrant{})
		u.mu.Unlock()
		if due {
			t.Error("a request without knowing the lease")
		}
	})
}

func TestOnlyAFirstLeaseWaitsUntilTheNodeIsPreparedF1(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*holding)
		asks   bool
	}{
		"unprepared":         {func(*holding) {}, false},
		"prepared":           {func(u *holding) { u.Unprepared = func() bool { return false } }, true},
		"an inherited lease": {func(u *holding) { u.held = heldLease{source: inherited, until: time.Now().Add(time.Millisecond)} }, true},
		"a lease of its own": {func(u *holding) { u.held = heldLease{source: granted, until: time.Now()} }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := newHolding(t)
			asked := false
			u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				asked = true
				return protocol.Grant{}, errors.New("no leader")
			}
			u.Unprepared = func() bool { return true }
			c.before(u)
			u.renew(t.Context())
			_, due := u.Exchange(protocol.HeartbeatGrant{})
			if asked != c.asks || due != c.asks {
				t.Errorf("%s: asks by request: %t, by heartbeat: %t", name, asked, due)
			}
		})
	}
}
