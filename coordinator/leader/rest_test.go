package leader

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// newRestartFixture returns a fixture in which c has been granted a restart lease, and what its
// new process asks while it reads its log.
func newRestartFixture(t *testing.T) (*leaseTableFixture, protocol.Renewal) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.renewAll("a", "b", "c")
	f.rest()
	back := f.renewal("c")
	back.Process, back.Restarting, back.NoLease = 2, true, true
	return f, back
}

// A new process has no lease of its own while it reads its log, however long
// that takes: the kernel answers by the restart lease, and nobody waits longer
// for a node that is granted what is over sooner.
func TestARestartingNodeMayReadItsLogForLongP5(t *testing.T) {
	f, back := newRestartFixture(t)
	for range 120 { // 6 s
		f.pass(17)
		f.renewAll("a", "b")
		require.NoError(t, f.ask(back), "refused under its restart lease")
	}
	back.Restarting, back.NoLease = false, false
	for range 120 {
		require.NoError(t, f.ask(back), "refused with a lease")
		f.pass(17)
		f.renewAll("a", "b")
	}
	f.requireDead("c is back in time")
}

// One that gets no lease by the end of its restart lease is waited for no
// longer, whatever it asks for.
func TestARestartThatReadsForEverEndsWithItsLeaseP5(t *testing.T) {
	f, back := newRestartFixture(t)
	for range 33 * 6 { // 10.1 s
		f.pass(17)
		f.renewAll("a", "b")
		if err := f.ask(back); err != nil && !errors.Is(err, errNoLease) {
			t.Fatal(err)
		}
	}
	f.requireDead("its clock may be slow")
	f.pass(40)
	f.renewAll("a", "b")
	require.ErrorIs(t, f.ask(back), errNoLease, "granted more than its restart lease")
	f.requireDead("the restart lease is over", "c")
}

// changingStore is a store in which a node's rest is entered and granted right after
// somebody has looked at the state, if the table lets it.
type changingStore struct {
	*coordtest.Store
	table *leaseTable
	rest  func()
}

func (s *changingStore) State() *cluster.State {
	st := s.Store.State()
	if s.rest != nil && s.table.mu.TryLock() {
		s.table.mu.Unlock()
		rest := s.rest
		s.rest = nil
		rest()
	}
	return st
}

// An ordinary request of the process that goes to rest is answered by the
// state in which it rests, or before its rest is granted.
func TestConcurrentRenewalDoesNotShortenRestartLeaseP4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaseTableFixture(t)
		store := &changingStore{Store: coordtest.NewLeader(f.history)}
		l := newLeader(t, f.table.timing.Lease, store)
		f.of(l)
		store.table = f.table
		store.rest = f.rest
		_, err := l.Grant(t.Context(), f.renewal("c"))
		require.NoError(t, err)
		if store.rest != nil {
			f.rest()
		}
		require.GreaterOrEqual(t, f.table.nodes["c"].until.Sub(f.now), f.table.timing.RestartLease, "how long the leader waits")
	})
}
