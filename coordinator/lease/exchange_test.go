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

// withHeartbeats runs a test with a running Holder, whose leader sends heartbeats.
func withHeartbeats(t *testing.T, test func(f *holderFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			f.asked.Add(1)
			return protocol.Grant{}, errors.New("not asked by a heartbeat")
		}
		f.start(t)
		test(f)
	})
}

func grantOf(r protocol.Renewal) protocol.HeartbeatGrant {
	return protocol.HeartbeatGrant{Process: r.Process, Number: r.Number, Bound: 7}
}

// A lease that a heartbeat brings also counts from when the node asked (P1).
func TestALeaseByHeartbeatCountsFromItsRequestP1(t *testing.T) {
	withHeartbeats(t, func(f *holderFixture) {
		r, due := f.Exchange(protocol.HeartbeatGrant{})
		if !due || !r.NoLease {
			t.Fatalf("request %+v, due: %v", r, due)
		}
		time.Sleep(30 * time.Millisecond)
		if _, due := f.Exchange(grantOf(r)); due {
			t.Error("the next request is made before its time")
		}
		synctest.Wait()
		if got, want := f.kernelLeft(), 240*time.Millisecond; got != want {
			t.Errorf("%v of the lease are left, want %v", got, want)
		}
	})
}

// A grant for an earlier request, or of a process before, must not lengthen the lease.
func TestAGrantIsForItsRequestAlone(t *testing.T) {
	withHeartbeats(t, func(f *holderFixture) {
		first, _ := f.Exchange(protocol.HeartbeatGrant{})
		time.Sleep(40 * time.Millisecond)
		if _, due := f.Exchange(protocol.HeartbeatGrant{}); !due {
			t.Fatal("no second request")
		}
		f.Exchange(grantOf(first))
		first.Number++ // the number of the second request, but of an earlier process
		first.Process--
		f.Exchange(grantOf(first))
		synctest.Wait()
		if got := f.kernelLeft(); got != 0 {
			t.Errorf("a lease of %v", got)
		}
	})
}

// While heartbeats bring leases, the node asks in no other way. When they cease, it does.
func TestSeparateRenewalsAreSentOnlyWithoutHeartbeats(t *testing.T) {
	withHeartbeats(t, func(f *holderFixture) {
		var last protocol.Renewal
		for i := range 50 {
			if r, due := f.Exchange(grantOf(last)); due {
				last = r
			}
			time.Sleep(25 * time.Millisecond)
			if synctest.Wait(); i == 5 {
				f.asked.Store(0) // it had no lease, and has reported that it has one
			}
		}
		assert.Zero(t, f.asked.Load(), "own requests beside heartbeats")
		assert.GreaterOrEqual(t, f.kernelLeft(), 170*time.Millisecond, "what is left of the lease")
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		assert.NotZero(t, f.asked.Load(), "no request without heartbeats")
	})
}

// A node whose kernel does not get the map says so, although the leader grants it leases.
func TestALossIsLoggedWhileHeartbeatsBringLeases(t *testing.T) {
	withHeartbeats(t, func(f *holderFixture) {
		var last protocol.Renewal
		for i := range 50 {
			g := grantOf(last)
			if i > 10 {
				g.Bound = 8
			}
			if r, due := f.Exchange(g); due {
				last = r
			}
			time.Sleep(25 * time.Millisecond)
		}
		synctest.Wait()
		assert.Equal(t, 1, f.logged(LogLost+`" error="its nftables rules were not updated in time"`), "losses in the log")
		assert.True(t, signalled(f.Overdue), "overdue")
	})
}

// The answer to a heartbeat must not wait for a kernel that hangs.
func TestAHeartbeatDoesNotWaitForTheKernel(t *testing.T) {
	withHeartbeats(t, func(f *holderFixture) {
		f.mu.Lock() // as it is while the kernel takes a lease
		_, due := f.Exchange(protocol.HeartbeatGrant{})
		f.mu.Unlock()
		assert.False(t, due, "a request without knowing the lease")
	})
}

func TestOnlyAFirstLeaseWaitsUntilTheNodeIsPreparedF1(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*holderFixture)
		asks   bool
	}{
		"unprepared":         {before: func(*holderFixture) {}, asks: false},
		"prepared":           {before: func(f *holderFixture) { f.Unprepared = func() bool { return false } }, asks: true},
		"an inherited lease": {before: func(f *holderFixture) { f.held = heldLease{source: inherited, until: time.Now().Add(time.Millisecond)} }, asks: true},
		"a lease of its own": {before: func(f *holderFixture) { f.held = heldLease{source: granted, until: time.Now()} }, asks: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newHolderFixture(t)
			asked := false
			f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				asked = true
				return protocol.Grant{}, errors.New("no leader")
			}
			f.Unprepared = func() bool { return true }
			c.before(f)
			f.renew(t.Context())
			_, due := f.Exchange(protocol.HeartbeatGrant{})
			if asked != c.asks || due != c.asks {
				t.Errorf("%s: asks by request: %t, by heartbeat: %t", name, asked, due)
			}
		})
	}
}
