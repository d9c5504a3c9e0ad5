package lease

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestLeaseCountsFromTheSendingP1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			time.Sleep(100 * time.Millisecond) // under way in both directions
			return protocol.Grant{Bound: 7}, nil
		}
		f.renew(t.Context())
		if got, want := f.kernelLeft(), 170*time.Millisecond; got != want {
			t.Fatalf("%v of the lease are left 100 ms after the request, want %v", got, want)
		}
	})
}

// An answer is waited for as long as its lease would last until the next one may
// come. By shorter ones the node would serve now and then, for ever.
func TestLateGrantCountsOnlyIfItLastsUntilTheNext(t *testing.T) {
	for late, want := range map[int]time.Duration{70: 60 * time.Millisecond, 76: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := newHolderFixture(t)
			after := f.timing.Lease * time.Duration(late) / 100
			f.answer = func(ctx context.Context, _ protocol.Renewal) (protocol.Grant, error) {
				select {
				case <-ctx.Done():
					return protocol.Grant{}, ctx.Err()
				case <-time.After(after):
					return protocol.Grant{Bound: 7}, nil
				}
			}
			f.renew(t.Context())
			if got := f.kernelLeft(); got != want {
				t.Errorf("after %v: %v of the lease are left, want %v", after, got, want)
			}
		})
	}
}

func TestLeaseWaitsForTheMapThatTheLeaderMeantP3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{Bound: 9}, nil }
		f.renew(t.Context())
		f.MapApplied(8)
		if got := f.kernelLeft(); got != 0 {
			t.Fatalf("a lease of %v under a map older than the leader meant", got)
		}
		time.Sleep(50 * time.Millisecond)
		f.MapApplied(9)
		if got, want := f.kernelLeft(), 220*time.Millisecond; got != want {
			t.Fatalf("lease of %v when the map has come, want %v", got, want)
		}
		if f.announced != 1 {
			t.Fatalf("announced %d times that a lease was gained", f.announced)
		}
	})
}

// Only the first lease of a process, and the first after a claim, needs the newest map.
func TestANodeSaysWhetherItsLeaseGoesOnP3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		var said []bool
		f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
			said = append(said, r.GoesOn)
			return protocol.Grant{Bound: 8}, nil
		}
		f.renew(t.Context())
		f.renew(t.Context()) // the lease waits for its map
		f.applied = 8
		f.MapApplied(8)
		f.renew(t.Context())
		time.Sleep(time.Second)
		f.renew(t.Context()) // it ran out, but the node has followed the map ever since
		time.Sleep(time.Second)
		require.True(t, f.BeginClaim(), "no claim without a lease")
		f.EndClaim()
		f.renew(t.Context())
		assert.Equal(t, []bool{false, false, true, true, false}, said)
	})
}

// The log has given the node's buckets away since the grant, and the kernel does not know that yet.
func TestALeaseFromBeforeADeathWaitsForItsMapP3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.changed = 8
		f.take(lease{until: time.Now().Add(200 * time.Millisecond), mapIndex: 7})
		if got := f.kernelLeft(); got != 0 {
			t.Fatalf("a lease of %v under a map older than the death", got)
		}
		f.MapApplied(8)
		if got := f.kernelLeft(); got != 200*time.Millisecond {
			t.Errorf("a lease of %v when the map has come", got)
		}
	})
}

// Each lease is for the map that comes next, as long as maps follow each other
// faster than the kernel takes them.
func TestRapidMapChangesCostNoLeaseP3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		for range 100 {
			f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				return protocol.Grant{Bound: f.applied + 2}, nil
			}
			f.renew(t.Context())
			time.Sleep(10 * time.Millisecond)
			f.applied++
			f.MapApplied(f.applied)
		}
		if got, want := f.kernelLeft(), 240*time.Millisecond; got < want {
			t.Errorf("%v of a lease are left, want %v", got, want)
		}
		if len(f.grants.waiting) > 2 {
			t.Errorf("%d leases wait", len(f.grants.waiting))
		}
	})
}

func TestNodeSaysWhetherItHasALeaseP5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		said := []bool{}
		f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
			said = append(said, r.NoLease)
			return protocol.Grant{Bound: 7}, nil
		}
		f.renew(t.Context())
		select {
		case <-f.news:
		default:
			t.Error("the leader is not told at once")
		}
		f.renew(t.Context())
		time.Sleep(time.Second)
		f.renew(t.Context())
		assert.Equal(t, []bool{true, false, true}, said, "silent")
	})
}

func TestLateAnswerShortensNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{Bound: 7}, nil }
		f.renew(t.Context())
		before := f.held.until
		f.take(lease{until: before.Add(-50 * time.Millisecond), mapIndex: 7})
		if !f.held.until.Equal(before) {
			t.Fatalf("a lease until %v replaced one until %v", f.held.until, before)
		}
	})
}

func TestNodeWithRestartLeaseTakesNoOrdinaryLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
			assert.Equal(t, 10*time.Second, r.RestartLease, "the length in the request")
			return protocol.Grant{Bound: 7}, nil
		}
		require.NoError(t, f.TakeRestartLease(t.Context()))
		f.take(lease{until: time.Now().Add(200 * time.Millisecond), mapIndex: 7})
		require.GreaterOrEqual(t, f.kernelLeft(), 9*time.Second, "the kernel's lease after all")
		time.Sleep(time.Second) // the agent lingers
		f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
			assert.False(t, r.NoLease, "says that it has no lease")
			return protocol.Grant{Bound: 7}, nil
		}
		f.renew(t.Context())
	})
}

// The log may end a restart lease while the node waits for its map: then others may serve.
func TestARestartLeaseThatTheLogHasEndedIsNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{Bound: 7}, nil }
		f.overruled = true
		if err := f.TakeRestartLease(t.Context()); !errors.Is(err, errRestartOver) || f.kernelLeft() > 0 {
			t.Errorf("%v, a lease of %v", err, f.kernelLeft())
		}
	})
}

// The leader would wait for the whole restart lease, while nobody serves this node's clients.
func TestARestartLeaseThatIsNotTakenIsGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		var asked []protocol.Renewal
		f.answer = func(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
			if ctx.Err() == nil {
				asked = append(asked, r)
			}
			return protocol.Grant{Bound: 8}, ctx.Err() // a map that does not come
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := f.TakeRestartLease(ctx)
		if err == nil || len(asked) != 2 || asked[1].Restarting || asked[1].Process <= asked[0].Process {
			t.Errorf("%v; the last request must end the restart: %+v", err, asked)
		}
	})
}

func TestNewProcessSaysThatARestartLeaseIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.kernel.LeaseEnd = time.Now().Add(5 * time.Second)
		var said []bool
		f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
			said = append(said, r.Restarting)
			return protocol.Grant{Bound: 7}, nil
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Run(ctx) }()
		time.Sleep(125 * time.Millisecond)
		cancel()
		require.NoError(t, <-done)
		if len(said) < 2 || !said[0] || said[1] {
			t.Fatalf("said of a restart lease in turn: %v; true once, then false, is right", said)
		}
		require.LessOrEqual(t, f.kernelLeft(), 300*time.Millisecond, "the restart lease is not replaced")
	})
}

// A process that starts may take long to bring its first map into the kernel. Until
// then the restart lease stays: the next lease may need that map.
func TestARestartLeaseLastsUntilTheFirstMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.kernel.LeaseEnd = time.Now().Add(5 * time.Second)
		f.noMap = true
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{Bound: 7}, nil }
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Run(ctx) }()
		time.Sleep(2 * time.Second)
		assert.Equal(t, 3*time.Second, f.kernelLeft(), "what is left of the restart lease")
		time.Sleep(2*time.Second + 900*time.Millisecond)
		assert.GreaterOrEqual(t, f.kernelLeft(), 200*time.Millisecond, "the lease at the end of the restart lease")
		f.Holder.mu.Lock() // HasMap is called with this lock
		f.noMap = false
		f.Holder.mu.Unlock()
		time.Sleep(time.Second)
		f.Holder.mu.Lock()
		restarting := f.held.restartOpen
		f.Holder.mu.Unlock()
		if got := f.kernelLeft(); got < 200*time.Millisecond || restarting {
			t.Errorf("%v are left with a map, resting: %v", got, restarting)
		}
		cancel()
		require.NoError(t, <-done)
	})
}

// A restart lease takes a commit, and so as long as the leader's disk. The node
// goes on serving meanwhile.
func TestStoppingNodeServesWhileRestartLeaseIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.answer = func(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
			takes := 5 * time.Millisecond
			if r.RestartLease > 0 {
				takes = 400 * time.Millisecond
			}
			select {
			case <-ctx.Done():
				return protocol.Grant{}, ctx.Err()
			case <-time.After(takes):
				return protocol.Grant{Bound: 7}, nil
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Run(ctx) }()
		time.Sleep(time.Second)
		leaving := make(chan error)
		go func() { leaving <- f.TakeRestartLease(ctx) }()
		for left := true; left; {
			select {
			case err := <-leaving:
				require.NoError(t, err)
				left = false
			case <-time.After(time.Millisecond):
				require.NotZero(t, f.kernelLeft(), "silent while its rest is entered")
			}
		}
		time.Sleep(500 * time.Millisecond) // renewals go on, and shorten nothing
		assert.GreaterOrEqual(t, f.kernelLeft(), 8*time.Second, "what is left of the restart lease")
		cancel()
		require.NoError(t, <-done)
	})
}

// A leader that does not answer is not asked more and more, whatever there is to
// report; a new leader is asked at once.
func TestASlowLeaderIsAskedNoMoreThanTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		underWay, most := 0, 0
		var mu sync.Mutex
		f.answer = func(ctx context.Context, _ protocol.Renewal) (protocol.Grant, error) {
			mu.Lock()
			underWay++
			most = max(most, underWay)
			mu.Unlock()
			<-ctx.Done()
			mu.Lock()
			underWay--
			mu.Unlock()
			return protocol.Grant{}, ctx.Err()
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- f.Run(ctx) }()
		for range 600 {
			f.RenewNow()
			time.Sleep(time.Millisecond)
		}
		mu.Lock()
		assert.EqualValues(t, renewalsAtOnce+1, most, "requests under way, one of them with news")
		most = 0
		mu.Unlock()
		protocol.Signal(f.newLeader)
		synctest.Wait()
		mu.Lock()
		assert.EqualValues(t, renewalsAtOnce+2, most, "requests under way when there is a new leader")
		mu.Unlock()
		cancel()
		assert.NoError(t, <-done)
	})
}

// TestAStoppingNodeAsksTheNextLeader: the leader was lost while it committed
// that the node restarts. The next one waits for the node, so the node must have
// the lease.
func TestAStoppingNodeAsksTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		asked := 0
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
			if asked++; asked == 1 {
				return protocol.Grant{}, cluster.ErrOutcomeUnknown
			}
			return protocol.Grant{Bound: 7}, nil
		}
		require.NoError(t, f.TakeRestartLease(t.Context()))
		require.Equal(t, 9*time.Second, f.kernelLeft(), "the restart lease")
	})
}
