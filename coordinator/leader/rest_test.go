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

// restarting is an office in which c has been granted a restart lease, and what its
// new process asks while it reads its log.
func restarting(t *testing.T) (*office, protocol.Renewal) {
	o := newOffice(t)
	o.pass(200)
	o.renewAll("a", "b", "c")
	o.rest()
	back := o.renewal("c")
	back.Process, back.Restarting, back.NoLease = 2, true, true
	return o, back
}

// A new process has no lease of its own while it reads its log, however long
// that takes: the kernel answers by the restart lease, and nobody waits longer
// for a node that is granted what is over sooner.
func TestARestartingNodeMayReadItsLogForLongP5(t *testing.T) {
	o, back := restarting(t)
	for range 120 { // 6 s
		o.pass(17)
		o.renewAll("a", "b")
		require.NoError(t, o.ask(back), "refused under its restart lease")
	}
	back.Restarting, back.NoLease = false, false
	for range 120 {
		require.NoError(t, o.ask(back), "refused with a lease")
		o.pass(17)
		o.renewAll("a", "b")
	}
	o.wantDead("c is back in time")
}

// One that gets no lease by the end of its restart lease is waited for no
// longer, whatever it asks for.
func TestARestartThatReadsForEverEndsWithItsLeaseP5(t *testing.T) {
	o, back := restarting(t)
	for range 33 * 6 { // 10.1 s
		o.pass(17)
		o.renewAll("a", "b")
		if err := o.ask(back); err != nil && !errors.Is(err, errNoLease) {
			t.Fatal(err)
		}
	}
	o.wantDead("its clock may be slow")
	o.pass(40)
	o.renewAll("a", "b")
	if err := o.ask(back); !errors.Is(err, errNoLease) {
		t.Fatalf("granted more than its restart lease: %v", err)
	}
	o.wantDead("the restart lease is over", "c")
}

// restless is a store in which a node's rest is entered and granted right after
// somebody has looked at the state, if the table lets it.
type restless struct {
	*coordtest.Store
	table *leaseTable
	rest  func()
}

func (s *restless) State() *cluster.State {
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
func TestARequestBesideARestShortensNothingP4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		store := &restless{Store: coordtest.NewLeader(o.history)}
		l := newLeader(t, o.table.timing.Lease, store)
		o.of(l)
		store.table = o.table
		store.rest = o.rest
		_, err := l.Grant(t.Context(), o.renewal("c"))
		require.NoError(t, err)
		if store.rest != nil {
			o.rest()
		}
		if left := o.table.nodes["c"].until.Sub(o.now); left < o.table.timing.RestartLease {
			t.Fatalf("waited for %v at a rest of %v", left, o.table.timing.RestartLease)
		}
	})
}
