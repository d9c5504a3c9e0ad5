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
func (o *office) leases(node string, lease time.Duration) {
	n := o.history.State.Nodes[node]
	o.history.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: node, ServerID: n.ServerID, Weight: n.Weight, Lease: lease}})
}

// long is what a node says whose own configuration has ten times the lease.
func (o *office) long(node string) protocol.Renewal {
	r := o.renewal(node)
	r.Lease = 10 * o.table.timing.Lease
	return r
}

// A lease that is longer than the leader's own is granted when the next leader
// will know of it, and waited for by its own length.
func TestALongerLeaseIsWaitedFor(t *testing.T) {
	o := newOffice(t)
	if err := o.ask(o.long("c")); !errors.Is(err, errLeaseUnknown) {
		t.Fatalf("granted a lease that the next leader does not know of: %v", err)
	}
	o.leases("c", 10*o.table.timing.Lease)
	require.NoError(t, o.ask(o.long("c")))
	o.pass(120)
	o.wantDead("the others are silent", "a", "b")
	o.pass(880)
	o.wantDead("its lease may run for ten times as long")
	o.pass(30)
	o.wantDead("it is over", "c")
}

// A leader with a short lease of its own comes after one that granted long ones.
func TestANewLeaderWaitsForLongerLeases(t *testing.T) {
	o := newOffice(t)
	o.leases("c", 10*o.table.timing.Lease)
	o.elect()
	o.pass(120)
	o.wantDead("those of its own length", "a", "b")
	o.pass(880)
	o.wantDead("c may have been granted one just before")
	o.pass(30)
	o.wantDead("it is over", "c")
}

// A node that is to have a shorter lease says so when its kernel has no longer
// one left.
func TestALeaseIsShortenedWhenTheLongOneIsOver(t *testing.T) {
	o := newOffice(t)
	lease := o.table.timing.Lease
	o.leases("c", 10*lease)
	r := o.renewal("c")
	r.Lease, r.Restarting, r.Settings = lease, true, &protocol.NodeSettings{}
	require.NoError(t, o.ask(r))
	if p := o.table.changedSettings(o.now, o.history.State); len(p) > 0 {
		t.Fatalf("entered while a longer lease may run: %+v", p)
	}
	r.Restarting = false
	require.NoError(t, o.ask(r))
	p := o.table.changedSettings(o.now, o.history.State)
	if len(p) != 1 || p[0].Node != "c" || p[0].Lease != lease {
		t.Fatalf("to be entered: %+v", p)
	}
	o.history.Must(cluster.Command{NodeSettings: &p[0]})
	if p := o.table.changedSettings(o.now, o.history.State); len(p) > 0 {
		t.Fatalf("entered again and again: %+v", p)
	}
}

// A node whose name another server is to have may hold no lease, and is granted
// none from then on.
func TestASupersededNodeIsGrantedNothingP4(t *testing.T) {
	o := newOffice(t)
	supersede := func(term uint64) error {
		return o.table.beginReplacement(o.now, term, o.history.State.Nodes["c"])
	}
	o.pass(120)
	o.renewAll("a", "b", "c")
	if err := supersede(coordtest.Term); !errors.Is(err, protocol.ErrMayLive) {
		t.Fatalf("superseded with a lease: %v", err)
	}
	if err := supersede(coordtest.Term + 1); !errors.Is(err, protocol.ErrNotReady) {
		t.Fatalf("superseded in a term in which nothing is known: %v", err)
	}
	o.pass(120)
	require.NoError(t, supersede(coordtest.Term))
	if err := o.ask(o.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("granted while another takes its place: %v", err)
	}
	require.NoError(t, supersede(coordtest.Term), "the other asks once more")
	o.table.endReplacement(coordtest.Term, "c")
	o.history.Die("c")
	o.renewAll("c")
	if err := supersede(coordtest.Term); !errors.Is(err, protocol.ErrMayLive) {
		t.Fatalf("a dead one that is about to return: %v", err)
	}
	o.pass(120)
	require.NoError(t, supersede(coordtest.Term), "a dead one")
	if err := o.ask(o.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("a dead one comes back while another takes its place: %v", err)
	}
	o.table.endReplacement(coordtest.Term+1, "c")
	if err := o.ask(o.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("settled in another term: %v", err)
	}
	o.table.endReplacement(coordtest.Term, "c")
	o.renewAll("c")
	o.pass(120)
	o.wantDead("silent", "a", "b")
	o.table.endReplacement(coordtest.Term, "b")
	if err := o.ask(o.renewal("b")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("what was settled was no death: %v", err)
	}
}

// What an earlier process asked for late says nothing of the one that runs.
func TestALateRenewalOfAnEarlierProcessIsRefused(t *testing.T) {
	o := newOffice(t)
	r := o.renewal("c")
	r.Lease, r.Process = o.table.timing.Lease, 2
	require.NoError(t, o.ask(r))
	r.Process = 1
	if err := o.ask(r); !errors.Is(err, errOvertaken) {
		t.Fatalf("granted to a process that is no more: %v", err)
	}
	r.Lease = 0
	require.NoError(t, o.ask(r), "of an older version, which goes by the clock")
}

// A judgement whose command may still come through stands for as long.
func TestAJudgementInDoubtEndsWithItsEpochP4(t *testing.T) {
	o := newOffice(t)
	o.history.Die("c")
	o.pass(120)
	o.renewAll("a", "b")
	_, err := o.table.declareDeadAgain(o.now, coordtest.Term, o.history.State, o.history.State.Nodes["c"])
	require.NoError(t, err)
	o.table.endDeath(coordtest.Term+1, death{node: "c"}, 1, cluster.ErrOutcomeUnknown) // of another term
	o.table.endDeath(coordtest.Term, death{node: "c"}, o.history.State.Epoch, cluster.ErrOutcomeUnknown)
	o.wantDead("the command is repeated", "c")
	if err := o.ask(o.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("granted while it may be forgotten yet: %v", err)
	}
	o.leases("b", time.Second) // another epoch
	o.wantDead("c is dead already")
	require.NoError(t, o.ask(o.renewal("c")), "refused though it can no longer be forgotten")
}

// oblivious is a store whose forgetting has no effect, and this outcome.
type oblivious struct {
	*coordtest.Store
	outcome error
}

func (o *oblivious) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if c.Forget != nil && o.outcome != nil {
		return 0, o.outcome
	}
	return o.Store.Propose(ctx, c)
}

func TestForgettingInDoubtKeepsTheNodeJudgedAndCanBeRepeated(t *testing.T) {
	o := newOffice(t)
	o.history.Die("c")
	o.pass(120)
	store := &oblivious{Store: coordtest.NewLeader(o.history)}
	l := newLeader(t, o.table.timing.Lease, store)
	o.of(l)
	synctest.Test(t, func(t *testing.T) {
		o.now = time.Now()
		o.elect()
		time.Sleep(2 * time.Second)
		o.now = time.Now()
		// A second one that is certainly not carried out says nothing of the first.
		for _, outcome := range []error{cluster.ErrOutcomeUnknown, cluster.ErrNotLeader, cluster.ErrOutcomeUnknown} {
			store.outcome = outcome
			if err := l.forgetOnce(t.Context(), "c"); !errors.Is(err, outcome) {
				t.Fatal(err)
			}
			if got := o.table.nodes["c"]; !got.declaredDead || got.uncertainEpoch != o.history.State.Epoch {
				t.Fatalf("%+v", got)
			}
		}
		store.outcome = nil
		if err := l.forgetOnce(t.Context(), "c"); err != nil || len(o.history.State.Nodes) != 2 {
			t.Fatalf("repeated: %v, nodes %v", err, o.history.State.NodeNames())
		}
	})
}

// A rest that is over does not end the one that the node asked for since.
func TestTheEndOfARestEndsNoOther(t *testing.T) {
	o := newOffice(t)
	rest := func(r cluster.RestartLease) time.Duration {
		o.history.Must(cluster.Command{RestartLease: &r})
		return o.history.State.Nodes["c"].RestartLease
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
