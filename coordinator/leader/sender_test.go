package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

// numbered is a request of node c.
func (o *office) numbered(process int64, number uint64) protocol.Renewal {
	r := o.renewal("c")
	r.Process, r.Number, r.Lease, r.Listen = process, number, o.table.timing.Lease, o.State().Nodes["c"].Listen
	return r
}

func (o *office) wantAnswer(why string, r protocol.Renewal, want error) {
	o.Helper()
	for _, err := range []error{o.table.checkSender(o.now, o.State(), r), o.ask(r)} {
		if !errors.Is(err, want) {
			o.Fatalf("%s: %v, want %v", why, err, want)
		}
	}
}

func TestTheLeaderTellsWhatItRemembersV1(t *testing.T) {
	const later = 1 << 60
	o := newOffice(t)
	o.wantAnswer("the first", o.numbered(later, 50), nil)
	o.pass(100)
	o.wantAnswer("overtaken on its way", o.numbered(later, 49), nil)
	o.pass(1)
	o.wantAnswer("from a snapshot", o.numbered(later, 10), errOvertaken)
	o.wantAnswer("doubled", o.numbered(later, 50), nil)
	o.pass(101)
	own := incarnation.New(1)
	own.Answered(1, o.ask(o.numbered(1, 1)))
	o.wantAnswer("after one refusal", o.numbered(own.Load(), 2), nil)
	o.wantAnswer("a late one of the other life", o.numbered(later, 51), errOvertaken)

	wiped := o.numbered(1, 1)
	wiped.ServerID = "new"
	o.wantAnswer("a stranger", wiped, protocol.ErrNotMember)
	o.table.ready = false
	o.wantAnswer("it may be in the log", wiped, protocol.ErrNotReady)
	err := o.table.checkSender(o.now, o.State(), o.numbered(own.Load(), 3))
	assert.NoError(t, err, "a member, before the leader is ready")
	o.table.ready = true
	o.change("c", func(n *cluster.Node) { n.ServerID = "new" })
	o.wantAnswer("a new disk", wiped, nil)
}

func (o *office) change(node string, edit func(*cluster.Node)) {
	n := o.State().Nodes[node]
	edit(&n)
	o.State().Nodes[node] = n
}

func TestALeaseNeedsTheMapOfEachReleaseV2(t *testing.T) {
	o := newOffice(t)
	old := o.renewal("c")
	old.GoesOn = true
	needs := func(why string, term, want uint64) {
		t.Helper()
		got, err := o.table.grant(o.now, o.now, term, o, old)
		if got != want || err != nil {
			t.Errorf("%s: it needs map %d, want %d (%v)", why, got, want, err)
		}
	}
	o.wantDead("the term begins")
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c", Out: true}})
	o.history.Replan()
	moved := o.State().Index
	needs("it lags", coordtest.Term, old.Applied)
	o.renewAll("c")
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c"}})
	needs("it has gone back", coordtest.Term, moved)

	foreign := o.renewal("c")
	foreign.Applied += 100
	o.wantAnswer("a map of another history", foreign, nil)
	needs("that locks nobody out", coordtest.Term, o.LastChange())

	o.table.begin(coordtest.Term+1, o.now, time.Time{})
	o.table.setReady(coordtest.Term + 1)
	needs("a new leader", coordtest.Term+1, moved)
}

func TestAReleaseToTheLeadersOwnNodeCountsV2(t *testing.T) {
	o := newOffice(t)
	old := o.renewal("c")
	old.GoesOn = true
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "c", Out: true}})
	l := newLeader(t, o.table.timing.Lease, coordtest.NewLeader(o.history))
	o.of(l)
	for _, told := range []uint64{old.Applied, old.Applied + 100} {
		l.progress.Learn(protocol.ProgressOfAll{"c": {Applied: told}})
		g, err := l.grant(o.now, coordtest.Term, old)
		if g.Bound != min(told, o.LastChange()) || err != nil {
			t.Errorf("it has told of map %d, and needs %d (%v)", told, g.Bound, err)
		}
	}
}

func TestACloneLeavesNoTraceV3(t *testing.T) {
	o := newOffice(t)
	store := coordtest.NewLeader(o.history)
	l := newLeader(t, o.table.timing.Lease, store)
	l.states.begin()
	o.of(l)
	clone := o.numbered(9, 1)
	clone.Listen, clone.State = "elsewhere", cluster.Digest{Index: 1, Sum: 1}
	_, err := l.grant(o.now, coordtest.Term, clone)
	if !errors.Is(err, errWrongAddress) || len(l.states.sums) > 0 {
		t.Errorf("a lease: %v, and the states are %v", err, l.states.sums)
	}
	clone.RestartLease = time.Minute
	_, err = l.Grant(t.Context(), clone)
	if !errors.Is(err, errWrongAddress) || store.State().Nodes["c"].Restarting() {
		t.Errorf("a restart lease: %v, and the log has %+v", err, store.State().Nodes["c"])
	}
	o.wantAnswer("the original", o.numbered(1, 1), nil)
}

func TestANewAddressWaitsForTheLeaseOfTheOldOneV3(t *testing.T) {
	o := newOffice(t)
	o.wantAnswer("the original", o.numbered(1, 1), nil)
	o.change("c", func(n *cluster.Node) { n.Listen = "second" })
	o.wantAnswer("beside its lease", o.numbered(2, 1), errWrongAddress)
	o.pass(103)
	o.wantAnswer("after it", o.numbered(2, 2), nil)
	o.change("c", func(n *cluster.Node) { n.Listen = "third" })
	restarted := o.numbered(3, 1)
	restarted.Restarting = true
	o.wantAnswer("the same kernel", restarted, nil)
}

func TestARequestEndsOnlyARestartThatItNamesV4(t *testing.T) {
	for name, c := range map[string]struct {
		by    int64
		known []int64
		ends  bool
	}{
		"a late one of an earlier life": {5, []int64{0}, false},
		"it knows another restart":      {5, []int64{8}, false},
		"it knows this one":             {5, []int64{0, 5}, true},
		"of an older release":           {5, nil, true},
		"the log names no process":      {0, []int64{8}, true},
	} {
		o := newOffice(t)
		o.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: time.Minute, Process: c.by}})
		r := o.numbered(9, 1)
		r.KnownRestarts = c.known
		o.wantAnswer(name, r, nil)
		over, waits := o.table.restartsOver(o.State()), o.table.nodes["c"].until.Sub(o.now)
		if (len(over) == 1) != c.ends || (waits < time.Minute) != c.ends {
			t.Errorf("%s: %d restarts are over, and the leader waits %v", name, len(over), waits)
		}
	}
}
