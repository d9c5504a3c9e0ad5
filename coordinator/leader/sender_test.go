package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// numbered is a request of node c.
func (f *leaseTableFixture) numbered(process int64, number uint64) protocol.Renewal {
	r := f.renewal("c")
	r.Process, r.Number, r.Lease, r.Listen = process, number, f.table.timing.Lease, f.State().Nodes["c"].Listen
	return r
}

func (f *leaseTableFixture) requireAnswer(why string, r protocol.Renewal, want error) {
	f.Helper()
	for _, err := range []error{f.table.checkSender(f.now, f.State(), r), f.ask(r)} {
		require.ErrorIs(f, err, want, why)
	}
}

func TestRefusalOfOldRenewalNamesKnownProcessV1(t *testing.T) {
	const later = 1 << 60
	f := newLeaseTableFixture(t)
	f.requireAnswer("the first", f.numbered(later, 50), nil)
	f.pass(100)
	f.requireAnswer("overtaken on its way", f.numbered(later, 49), nil)
	f.pass(1)
	f.requireAnswer("from a snapshot", f.numbered(later, 10), errOvertaken)
	f.requireAnswer("doubled", f.numbered(later, 50), nil)
	f.pass(101)
	own := incarnation.New(1)
	own.Answered(1, f.ask(f.numbered(1, 1)))
	f.requireAnswer("after one refusal", f.numbered(own.Load(), 2), nil)
	f.requireAnswer("a late one of the other life", f.numbered(later, 51), errOvertaken)

	wiped := f.numbered(1, 1)
	wiped.ServerID = "new"
	f.requireAnswer("a stranger", wiped, protocol.ErrNotMember)
	f.table.ready = false
	f.requireAnswer("it may be in the log", wiped, protocol.ErrNotReady)
	err := f.table.checkSender(f.now, f.State(), f.numbered(own.Load(), 3))
	assert.NoError(t, err, "a member, before the leader is ready")
	f.table.ready = true
	f.change("c", func(n *cluster.Node) { n.ServerID = "new" })
	f.requireAnswer("a new disk", wiped, nil)
}

func (f *leaseTableFixture) change(node string, edit func(*cluster.Node)) {
	n := f.State().Nodes[node]
	edit(&n)
	f.State().Nodes[node] = n
}

func TestALeaseNeedsTheMapOfEachReleaseV2(t *testing.T) {
	f := newLeaseTableFixture(t)
	old := f.renewal("c")
	old.GoesOn = true
	needs := func(why string, term, want uint64) {
		t.Helper()
		got, err := f.table.grant(f.now, f.now, term, f, old)
		if got != want || err != nil {
			t.Errorf("%s: it needs map %d, want %d (%v)", why, got, want, err)
		}
	}
	f.requireDead("the term begins")
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c", Out: true}})
	f.history.Replan()
	moved := f.State().Index
	needs("it lags", coordtest.Term, old.Applied)
	f.renewAll("c")
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c"}})
	needs("it has gone back", coordtest.Term, moved)

	foreign := f.renewal("c")
	foreign.Applied += 100
	f.requireAnswer("a map of another history", foreign, nil)
	needs("that locks nobody out", coordtest.Term, f.LastChange())

	f.table.begin(coordtest.Term+1, f.now, time.Time{})
	f.table.setReady(coordtest.Term + 1)
	needs("a new leader", coordtest.Term+1, moved)
}

func TestAReleaseToTheLeadersOwnNodeCountsV2(t *testing.T) {
	f := newLeaseTableFixture(t)
	old := f.renewal("c")
	old.GoesOn = true
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c", Out: true}})
	l := newLeader(t, f.table.timing.Lease, coordtest.NewLeader(f.history))
	f.of(l)
	for _, told := range []uint64{old.Applied, old.Applied + 100} {
		l.progress.Learn(protocol.ProgressOfAll{"c": {Applied: told}})
		g, err := l.grant(f.now, coordtest.Term, old)
		if g.Bound != min(told, f.LastChange()) || err != nil {
			t.Errorf("it has told of map %d, and needs %d (%v)", told, g.Bound, err)
		}
	}
}

func TestCloneRenewalChangesNoStateV3(t *testing.T) {
	f := newLeaseTableFixture(t)
	store := coordtest.NewLeader(f.history)
	l := newLeader(t, f.table.timing.Lease, store)
	l.states.begin()
	f.of(l)
	clone := f.numbered(9, 1)
	clone.Listen, clone.State = "elsewhere", cluster.Digest{Index: 1, Sum: 1}
	_, err := l.grant(f.now, coordtest.Term, clone)
	if !errors.Is(err, errWrongAddress) || len(l.states.sums) > 0 {
		t.Errorf("a lease: %v, and the states are %v", err, l.states.sums)
	}
	clone.RestartLease = time.Minute
	_, err = l.Grant(t.Context(), clone)
	if !errors.Is(err, errWrongAddress) || store.State().Nodes["c"].Restarting() {
		t.Errorf("a restart lease: %v, and the log has %+v", err, store.State().Nodes["c"])
	}
	f.requireAnswer("the original", f.numbered(1, 1), nil)
}

func TestANewAddressWaitsForTheLeaseOfTheOldOneV3(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.requireAnswer("the original", f.numbered(1, 1), nil)
	f.change("c", func(n *cluster.Node) { n.Listen = "second" })
	f.requireAnswer("beside its lease", f.numbered(2, 1), errWrongAddress)
	f.pass(103)
	f.requireAnswer("after it", f.numbered(2, 2), nil)
	f.change("c", func(n *cluster.Node) { n.Listen = "third" })
	restarted := f.numbered(3, 1)
	restarted.Restarting = true
	f.requireAnswer("the same kernel", restarted, nil)
}

func TestARequestEndsOnlyARestartThatItNamesV4(t *testing.T) {
	for name, c := range map[string]struct {
		process int64
		known   []int64
		ends    bool
	}{
		"a late one of an earlier life": {process: 5, known: []int64{0}, ends: false},
		"it knows another restart":      {process: 5, known: []int64{8}, ends: false},
		"it knows this one":             {process: 5, known: []int64{0, 5}, ends: true},
		"the log names no process":      {known: []int64{8}, ends: true},
	} {
		f := newLeaseTableFixture(t)
		f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: time.Minute, Process: c.process}})
		r := f.numbered(9, 1)
		r.KnownRestarts = c.known
		f.requireAnswer(name, r, nil)
		over, waits := f.table.restartsOver(f.State()), f.table.nodes["c"].until.Sub(f.now)
		if (len(over) == 1) != c.ends || (waits < time.Minute) != c.ends {
			t.Errorf("%s: %d restarts are over, and the leader waits %v", name, len(over), waits)
		}
	}
}
