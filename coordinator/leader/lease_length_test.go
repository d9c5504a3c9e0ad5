package leader

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// leases enters the length of a node's lease in the state.
func (f *leaseTableFixture) leases(node string, lease time.Duration) {
	n := f.history.State.Nodes[node]
	f.history.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: node, ServerID: n.ServerID, Weight: n.Weight, Lease: lease}})
}

// long is what a node says whose own configuration has ten times the lease.
func (f *leaseTableFixture) long(node string) protocol.Renewal {
	r := f.renewal(node)
	r.Lease = 10 * f.table.timing.Lease
	return r
}

// A lease that is longer than the leader's own is granted when the next leader
// will know of it, and waited for by its own length.
func TestALongerLeaseIsWaitedFor(t *testing.T) {
	f := newLeaseTableFixture(t)
	if err := f.ask(f.long("c")); !errors.Is(err, errLeaseUnknown) {
		t.Fatalf("granted a lease that the next leader does not know of: %v", err)
	}
	f.leases("c", 10*f.table.timing.Lease)
	require.NoError(t, f.ask(f.long("c")))
	f.pass(120)
	f.requireDead("the others are silent", "a", "b")
	f.pass(880)
	f.requireDead("its lease may run for ten times as long")
	f.pass(30)
	f.requireDead("it is over", "c")
}

// A leader with a short lease of its own comes after one that granted long ones.
func TestANewLeaderWaitsForLongerLeases(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.leases("c", 10*f.table.timing.Lease)
	f.elect()
	f.pass(120)
	f.requireDead("those of its own length", "a", "b")
	f.pass(880)
	f.requireDead("c may have been granted one just before")
	f.pass(30)
	f.requireDead("it is over", "c")
}

// A node that is to have a shorter lease says so when its kernel has no longer
// one left.
func TestALeaseIsShortenedWhenTheLongOneIsOver(t *testing.T) {
	f := newLeaseTableFixture(t)
	lease := f.table.timing.Lease
	f.leases("c", 10*lease)
	r := f.renewal("c")
	r.Lease, r.Restarting, r.Settings = lease, true, &protocol.NodeSettings{}
	require.NoError(t, f.ask(r))
	if p := f.table.changedSettings(f.now, f.history.State); len(p) > 0 {
		t.Fatalf("entered while a longer lease may run: %+v", p)
	}
	r.Restarting = false
	require.NoError(t, f.ask(r))
	p := f.table.changedSettings(f.now, f.history.State)
	if len(p) != 1 || p[0].Node != "c" || p[0].Lease != lease {
		t.Fatalf("to be entered: %+v", p)
	}
	f.history.Must(cluster.Command{NodeSettings: &p[0]})
	if p := f.table.changedSettings(f.now, f.history.State); len(p) > 0 {
		t.Fatalf("entered again and again: %+v", p)
	}
}

// A node whose name another server is to have may hold no lease, and is granted
// none from then on.
func TestASupersededNodeIsGrantedNothingP4(t *testing.T) {
	f := newLeaseTableFixture(t)
	supersede := func(term uint64) error {
		return f.table.beginReplacement(f.now, term, f.history.State.Nodes["c"])
	}
	f.pass(120)
	f.renewAll("a", "b", "c")
	if err := supersede(coordtest.Term); !errors.Is(err, protocol.ErrMayLive) {
		t.Fatalf("superseded with a lease: %v", err)
	}
	if err := supersede(coordtest.Term + 1); !errors.Is(err, protocol.ErrNotReady) {
		t.Fatalf("superseded in a term in which nothing is known: %v", err)
	}
	f.pass(120)
	require.NoError(t, supersede(coordtest.Term))
	if err := f.ask(f.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("granted while another takes its place: %v", err)
	}
	require.NoError(t, supersede(coordtest.Term), "the other asks once more")
	f.table.endReplacement(coordtest.Term, "c")
	f.history.Die("c")
	f.renewAll("c")
	if err := supersede(coordtest.Term); !errors.Is(err, protocol.ErrMayLive) {
		t.Fatalf("a dead one that is about to return: %v", err)
	}
	f.pass(120)
	require.NoError(t, supersede(coordtest.Term), "a dead one")
	if err := f.ask(f.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("a dead one comes back while another takes its place: %v", err)
	}
	f.table.endReplacement(coordtest.Term+1, "c")
	if err := f.ask(f.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("settled in another term: %v", err)
	}
	f.table.endReplacement(coordtest.Term, "c")
	f.renewAll("c")
	f.pass(120)
	f.requireDead("silent", "a", "b")
	f.table.endReplacement(coordtest.Term, "b")
	if err := f.ask(f.renewal("b")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("what was settled was no death: %v", err)
	}
}

// What an earlier process asked for late says nothing of the one that runs.
func TestALateRenewalOfAnEarlierProcessIsRefused(t *testing.T) {
	f := newLeaseTableFixture(t)
	r := f.renewal("c")
	r.Lease, r.Process = f.table.timing.Lease, 2
	require.NoError(t, f.ask(r))
	r.Process = 1
	if err := f.ask(r); !errors.Is(err, errOvertaken) {
		t.Fatalf("granted to a process that is no more: %v", err)
	}
	r.Lease = 0
	require.NoError(t, f.ask(r), "of an older version, which goes by the clock")
}

// A judgement whose command may still come through stands for as long.
func TestUncertainDeathExpiresWithEpochP4(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.history.Die("c")
	f.pass(120)
	f.renewAll("a", "b")
	_, err := f.table.declareDeadAgain(f.now, coordtest.Term, f.history.State, f.history.State.Nodes["c"])
	require.NoError(t, err)
	f.table.endDeath(coordtest.Term+1, death{node: "c"}, 1, cluster.ErrOutcomeUnknown) // of another term
	f.table.endDeath(coordtest.Term, death{node: "c"}, f.history.State.Epoch, cluster.ErrOutcomeUnknown)
	f.requireDead("the command is repeated", "c")
	if err := f.ask(f.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("granted while it may be forgotten yet: %v", err)
	}
	f.leases("b", time.Second) // another epoch
	f.requireDead("c is dead already")
	require.NoError(t, f.ask(f.renewal("c")), "refused though it can no longer be forgotten")
}

// noForgetStore does not apply commands that forget, and returns a fixed outcome for them.
type noForgetStore struct {
	*coordtest.Store
	outcome error
}

func (s *noForgetStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if c.Forget != nil && s.outcome != nil {
		return 0, s.outcome
	}
	return s.Store.Propose(ctx, c)
}

func TestUncertainForgetBlocksGrantsAndCanBeRepeated(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.history.Die("c")
	f.pass(120)
	store := &noForgetStore{Store: coordtest.NewLeader(f.history)}
	l := newLeader(t, f.table.timing.Lease, store)
	f.of(l)
	synctest.Test(t, func(t *testing.T) {
		f.now = time.Now()
		f.elect()
		time.Sleep(2 * time.Second)
		f.now = time.Now()
		// A second one that is certainly not carried out says nothing of the first.
		for _, outcome := range []error{cluster.ErrOutcomeUnknown, cluster.ErrNotLeader, cluster.ErrOutcomeUnknown} {
			store.outcome = outcome
			if err := l.forgetOnce(t.Context(), "c"); !errors.Is(err, outcome) {
				t.Fatal(err)
			}
			if got := f.table.nodes["c"]; !got.declaredDead || got.uncertainEpoch != f.history.State.Epoch {
				t.Fatalf("%+v", got)
			}
		}
		store.outcome = nil
		if err := l.forgetOnce(t.Context(), "c"); err != nil || len(f.history.State.Nodes) != 2 {
			t.Fatalf("repeated: %v, nodes %v", err, f.history.State.NodeNames())
		}
	})
}

// A rest that is over does not end the one that the node asked for since.
func TestEndOfRestartLeaseKeepsNewerOne(t *testing.T) {
	f := newLeaseTableFixture(t)
	rest := func(r cluster.RestartLease) time.Duration {
		f.history.Must(cluster.Command{RestartLease: &r})
		return f.history.State.Nodes["c"].RestartLease
	}
	rest(cluster.RestartLease{Node: "c", For: time.Second, Process: 1})
	if left := rest(cluster.RestartLease{Node: "c", For: 10 * time.Second, Process: 2}); left != 10*time.Second {
		t.Fatal(left)
	}
	if left := rest(cluster.RestartLease{Node: "c", Process: 1}); left != 10*time.Second {
		t.Fatalf("the end of the first rest leaves %v of the second", left)
	}
	if left := rest(cluster.RestartLease{Node: "c", Process: 2}); left != 0 {
		t.Fatalf("%v are left", left)
	}
}
