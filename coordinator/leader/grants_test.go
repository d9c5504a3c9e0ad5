package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// leaseTableFixture is a leader's table in a cluster of a, b and c, with a clock that
// the test moves.
type leaseTableFixture struct {
	*testing.T
	history *coordtest.History
	table   *leaseTable
	now     time.Time
}

func newLeaseTableFixture(t *testing.T) *leaseTableFixture {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	f := &leaseTableFixture{T: t, history: coordtest.NewHistory(t), table: &leaseTable{timing: timing}, now: time.Now()}
	for _, n := range []string{"a", "b", "c"} {
		f.history.Join(n, 1)
	}
	f.history.Define("web", 9)
	f.history.Replan()
	f.elect()
	return f
}

// of has the fixture look at a leader's own table.
func (f *leaseTableFixture) of(l *Leader) {
	f.table = &l.leases
	f.elect()
}

// elect begins the term anew.
func (f *leaseTableFixture) elect() {
	f.table.begin(coordtest.Term, f.now, time.Time{})
	f.table.setReady(coordtest.Term)
}

// pass lets time pass, in hundredths of the lease.
func (f *leaseTableFixture) pass(hundredths int) {
	f.now = f.now.Add(f.table.timing.Lease * time.Duration(hundredths) / 100)
}

// renewal is what a node that follows says.
func (f *leaseTableFixture) renewal(node string) protocol.Renewal {
	return protocol.Renewal{Node: node, ServerID: "id-" + node, Process: 1, Applied: f.history.State.Index, Released: f.history.State.Index}
}

func (f *leaseTableFixture) State() *cluster.State { return f.history.State }

func (f *leaseTableFixture) LastChange() uint64 { return f.history.State.Index }

func (f *leaseTableFixture) ask(r protocol.Renewal) error { return f.grant(f.now, r) }

// grant answers a request that came in a while ago.
func (f *leaseTableFixture) grant(came time.Time, r protocol.Renewal) error {
	_, err := f.table.grant(came, f.now, coordtest.Term, f, r)
	return err
}

// renewAll renews the leases of the nodes and demands that they are granted.
func (f *leaseTableFixture) renewAll(nodes ...string) {
	f.Helper()
	for _, n := range nodes {
		require.NoError(f, f.ask(f.renewal(n)), "%s is refused", n)
	}
}

func (f *leaseTableFixture) requireDead(why string, want ...string) {
	f.Helper()
	var got []string
	for _, d := range f.table.declareDead(f.now, f.history.State) {
		got = append(got, d.node)
	}
	require.Equal(f, want, got, "%s: judged", why)
}

func TestSilentNodeIsJudgedWhenItsLeaseIsOver(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.renewAll("a", "b", "c")
	f.pass(100)
	f.renewAll("a", "b")
	f.pass(1)
	f.requireDead("its lease may run for longer than L")
	f.pass(2)
	f.requireDead("it cannot run any more", "c")
	f.requireDead("once is enough")
}

// The time that a quorum takes makes no death later: the node counts from before
// its request came in.
func TestALeaseIsWaitedForFromItsRequestP1(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	first := f.now
	f.pass(3)
	second := f.now
	f.pass(8)
	for _, came := range []time.Time{second, first} { // the one overtakes the other
		require.NoError(t, f.grant(came, f.renewal("c")))
	}
	f.pass(93)
	f.renewAll("a", "b")
	f.requireDead("the lease of the second request may run still")
	f.pass(2)
	f.requireDead("it cannot run any more", "c")
}

// All wait for a leader that is slow, for what they ask next, too.
func TestNodeWaitingForSlowLeaderIsNotDead(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	came := f.now
	f.pass(49)
	require.NoError(t, f.grant(came, f.renewal("c")))
	f.pass(89)
	f.renewAll("a", "b")
	f.requireDead("it waits for the next answer")
	f.pass(2)
	f.requireDead("that should have come", "c")
}

// Its requests arrive, and the answers do not, or too late: it is silent, and
// its buckets would stay without an owner for as long as that lasts.
func TestNodeThatGetsNoLeaseIsDeadP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	unreached := f.renewal("c")
	unreached.NoLease = true
	for range 6 {
		f.renewAll("a", "b")
		require.NoError(t, f.ask(unreached), "refused before a lease is over")
		f.pass(17)
	}
	for range 7 {
		f.renewAll("a", "b")
		require.ErrorIs(t, f.ask(unreached), errNoLease, "silent for more than a lease, and granted another")
		f.pass(17)
	}
	f.requireDead("the last lease that it was granted is over", "c")
	f.history.Die("c")
	f.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	f.renewAll("a", "b")
	unreached.Applied = f.history.State.Index
	require.NoError(t, f.ask(unreached), "it could never show that it is reached again")
	require.Empty(t, f.table.returned(f.now, f.history.State), "nodes that returned without a lease")
	f.renewAll("c")
	require.Equal(t, []string{"c"}, f.table.returned(f.now, f.history.State), "nodes that returned: c has a lease")
}

// While the cluster starts, nobody is declared dead. A refusal would only keep the node silent.
func TestASlowStartIsNotRefusedP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.table.begin(coordtest.Term, f.now, f.now.Add(10*f.table.timing.Lease))
	f.table.setReady(coordtest.Term)
	slow := f.renewal("c")
	slow.NoLease = true
	for range 58 { // almost ten leases
		require.NoError(t, f.ask(slow), "refused while it starts")
		f.pass(17)
	}
	f.pass(17)
	assert.ErrorIs(t, f.ask(slow), errNoLease, "still silent when the start is over, and granted a lease")
}

// A first lease waits for its map. A refusal would move the node's buckets, and give the others more to write.
func TestANodeThatWritesItsMapIsNotRefusedForLackOfALeaseP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(120)
	writing := f.renewal("c")
	writing.NoLease, writing.Writing, writing.Applied = true, 100_000, 0
	for range 60 { // ten leases
		f.renewAll("a", "b")
		require.NoError(t, f.ask(writing), "while it writes")
		f.pass(17)
	}
	done := f.renewal("c")
	done.NoLease = true
	for range 5 {
		require.NoError(t, f.ask(done), "it has the map, and awaits a grant")
		f.pass(17)
	}
	f.pass(17)
	assert.ErrorIs(t, f.ask(done), errNoLease, "a lease after it got the map")
}

func TestANodeThatNeverEndsItsWriteIsRefusedP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	hung := f.renewal("c")
	hung.NoLease, hung.Writing, hung.Applied = true, 1000, 0
	for range 8 { // a lease, and a tenth of a second for the buckets
		f.renewAll("a", "b")
		require.NoError(t, f.ask(hung))
		f.pass(17)
	}
	assert.ErrorIs(t, f.ask(hung), errBehind)
}

// What it said before it was cut off says nothing of now.
func TestSilenceIsCountedWithoutABreakP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	unreached := f.renewal("c")
	unreached.NoLease = true
	for range 3 {
		require.NoError(t, f.ask(unreached))
		f.pass(105)
	}
}

func TestJudgedNodeIsGrantedNothingP4(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(120)
	f.renewAll("a", "b")
	f.requireDead("silent since the election", "c")
	f.table.endDeath(coordtest.Term-1, death{node: "c"}, 0, nil) // of an earlier term, and late
	require.ErrorIs(t, f.ask(f.renewal("c")), errDeclaredDead, "a node whose buckets are being given away")
	f.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	f.renewAll("c")
}

func TestLeaderGrantsNothingBeforeAnEntryOfItsTermP3(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.table.begin(coordtest.Term, f.now, time.Time{})
	require.ErrorIs(t, f.ask(f.renewal("a")), protocol.ErrNotReady, "before its own entry is applied")
	f.table.end()
	require.ErrorIs(t, f.ask(f.renewal("a")), protocol.ErrNotLeader, "after its term")
}

// While a whole cluster starts, slow starters are waited for, and nobody else.
func TestClusterStartWaitsOnlyForStartingNodes(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.table.begin(coordtest.Term, f.now, f.now.Add(10*f.table.timing.Lease))
	f.table.setReady(coordtest.Term)
	for range 2 { // they ask for their first lease, and say that they have it
		f.renewAll("a", "b")
		f.pass(20)
	}
	silent := f.renewal("c") // it starts, and has none yet
	silent.NoLease = true
	require.NoError(t, f.ask(silent))
	for range 8 {
		f.pass(20)
		f.renewAll("a")
	}
	f.requireDead("b had a lease, and fell silent", "b")
	for range 35 {
		f.pass(20)
		f.renewAll("a")
		f.requireDead("c may be starting")
	}
	for range 2 {
		f.pass(60)
		f.renewAll("a")
	}
	f.requireDead("ten leases are over", "c")
}

func TestNodeThatDoesNotFollowIsRefusedP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.renewAll("a", "b", "c")
	behind := f.renewal("c")
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	for range 10 {
		f.pass(10)
		f.renewAll("a", "b")
		require.NoError(t, f.ask(behind), "behind for less than a lease")
	}
	f.pass(20)
	f.renewAll("a", "b")
	require.ErrorIs(t, f.ask(behind), errBehind, "behind for more than a lease")
	f.pass(110)
	f.renewAll("a", "b")
	f.requireDead("refused for a lease", "c")
}

// A large map may take a kernel longer than a lease.
func TestANodeThatWritesALargeMapIsNotBehindP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	writes := f.renewal("c")
	writes.Writing = 6000 // 0.6 s
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	for range 28 {
		f.pass(10)
		f.renewAll("a", "b")
		require.NoError(t, f.ask(writes), "a node that writes a large map")
	}
	f.pass(50)
	require.ErrorIs(t, f.ask(writes), errBehind, "a kernel that does not end")
}

// If all kernels are slow, a refusal would only stop the whole cluster. A node's time begins when another
// one has the map. A witness has every map at once, and serves nobody.
func TestNodesThatAllWriteSlowlyAreNotBehindP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.history.Must(cluster.Command{Join: &cluster.Join{Name: "w", ServerID: "id-w", Listen: "w:7440", Witness: true}})
	writers := map[string]protocol.Renewal{}
	for _, node := range []string{"a", "b", "c"} {
		r := f.renewal(node)
		r.Writing = 6000 // 0.6 s, or two leases
		writers[node] = r
	}
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	write := func(rounds int, done ...string) {
		t.Helper()
		for range rounds {
			f.pass(10)
			f.renewAll(done...)
			for node, r := range writers {
				require.NoError(t, f.ask(r), "%s, while %v have the map", node, done)
			}
		}
	}
	write(100, "w")
	delete(writers, "a")
	write(28, "w", "a")
	f.pass(50)
	require.ErrorIs(t, f.ask(writers["c"]), errBehind, "a kernel that is much slower than another")
}

// It begins with the next map when it has written the large one.
func TestTheMapAfterALargeOneIsNotLateP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	writes := f.renewal("c")
	writes.Writing = 6000
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	large := f.history.State.Index
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b"}})
	for range 15 {
		f.pass(10)
		f.renewAll("a", "b")
		require.NoError(t, f.ask(writes))
	}
	writes.Writing, writes.Applied = 0, large
	require.NoError(t, f.ask(writes), "a node that has just written a large map")
	f.pass(110)
	require.ErrorIs(t, f.ask(writes), errBehind, "a node that does not follow")
}

// A node that has had a lease goes on under the map that it has, unless it died since.
func TestWhichMapALeaseNeedsP3(t *testing.T) {
	f := newLeaseTableFixture(t)
	had := f.history.State.Index
	f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	needs := func(why string, want uint64, change func(*protocol.Renewal)) {
		t.Helper()
		r := f.renewal("c")
		r.Applied, r.GoesOn = had, true
		change(&r)
		if got, err := f.table.grant(f.now, f.now, coordtest.Term, f, r); got != want || err != nil {
			t.Errorf("%s: it needs map %d, want %d (%v)", why, got, want, err)
		}
	}
	newest := f.history.State.Index
	needs("it goes on", had, func(*protocol.Renewal) {})
	needs("its first lease", newest, func(r *protocol.Renewal) { r.GoesOn = false })
	needs("it has answered for all", newest, func(r *protocol.Renewal) { r.Claims = true })
	needs("a restart lease", newest, func(r *protocol.Renewal) { r.RestartLease = time.Second })
	f.history.Die("c")
	needs("it died", f.history.State.Index, func(*protocol.Renewal) {})
	f.history.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "c", Term: coordtest.Term}})
	needs("it died and is back", f.history.State.Index, func(*protocol.Renewal) {})
}

func TestNodeThatFollowsAMovingMapIsNotBehindP5(t *testing.T) {
	f := newLeaseTableFixture(t)
	held := f.history.State.Index
	for i := range 30 {
		f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: i%2 == 0}})
		f.pass(20)
		r := f.renewal("c")
		r.Applied = held
		require.NoError(t, f.ask(r), "a node always one map behind")
		held = f.history.State.Index
	}
}

func TestUnknownNodesAreGrantedNothing(t *testing.T) {
	f := newLeaseTableFixture(t)
	wiped := f.renewal("a")
	wiped.ServerID = "another"
	for _, r := range []protocol.Renewal{wiped, {Node: "x", ServerID: "id-x"}} {
		require.ErrorIs(t, f.ask(r), protocol.ErrNotMember, "%s with id %s", r.Node, r.ServerID)
	}
}

// rest has c restart: it is granted a restart lease, with its entry in the log.
func (f *leaseTableFixture) rest() {
	f.Helper()
	r := f.renewal("c")
	r.RestartLease = f.table.timing.RestartLease
	f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: r.RestartLease, Process: r.Process}})
	require.NoError(f, f.ask(r), "restart lease refused")
}

func TestRestartingNodeIsWaitedFor(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.renewAll("a", "b", "c")
	f.rest()
	for range 33 { // 9.9 s
		f.pass(100)
		f.renewAll("a", "b")
		f.requireDead("its kernel answers by the restart lease")
	}
	// A hundredth of 10 s is more than a lease's ordinary margin.
	f.pass(60)
	f.renewAll("a", "b")
	f.requireDead("its clock may be slow")
	f.pass(60)
	f.renewAll("a", "b")
	f.requireDead("the restart lease is over", "c")
}

func TestLateRenewalFromBeforeTheRestartShortensNothing(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.renewAll("a", "b", "c")
	late := f.renewal("c") // under way while the node asks to rest
	f.rest()
	require.Empty(t, f.table.restartsOver(f.history.State), "restart ended before it began")
	require.NoError(t, f.ask(late))
	f.pass(200)
	f.renewAll("a", "b")
	f.requireDead("a request from before the restart cannot end it")
	require.Empty(t, f.table.restartsOver(f.history.State), "restart ended by a late request")
}

func TestNextLeaderWaitsForARestartingNode(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.rest()
	f.elect()
	f.pass(200)
	f.renewAll("a", "b")
	f.requireDead("the state says that it restarts")
	late := f.renewal("c")
	require.NoError(t, f.ask(late))
	f.pass(200)
	f.renewAll("a", "b")
	f.requireDead("a late request shortens nothing under the next leader either")
}

func TestRestartEndsWhenTheNewProcessHasAnOrdinaryLease(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.rest()
	back := f.renewal("c")
	back.Process, back.Restarting = 2, true
	back.KnownRestarts = []int64{f.history.State.Nodes["c"].RestartProcess}
	require.NoError(t, f.ask(back))
	f.pass(150)
	f.renewAll("a", "b")
	f.requireDead("its kernel may hold the restart lease still")
	back.Restarting = false
	require.NoError(t, f.ask(back))
	if got := f.table.restartsOver(f.history.State); len(got) != 1 || got[0].Name != "c" {
		t.Fatalf("restart not ended: %v", got)
	}
	f.pass(120)
	f.renewAll("a", "b")
	f.requireDead("back under an ordinary lease", "c")
}

func TestFailedNodeReturnsOnceItHoldsTheMapThatTookItsBuckets(t *testing.T) {
	f := newLeaseTableFixture(t)
	before := f.history.State.Index
	f.pass(120)
	f.renewAll("a", "b")
	f.requireDead("silent", "c")
	f.history.Die("c")
	f.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	stale := f.renewal("c")
	stale.Applied = before
	require.NoError(t, f.ask(stale))
	require.Empty(t, f.table.returned(f.now, f.history.State), "back with the map in which it owns buckets")
	f.renewAll("c")
	require.Equal(t, []string{"c"}, f.table.returned(f.now, f.history.State), "not back")
}

func TestReportShowsNoLeaseForNodeThatWasNeverHeard(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.pass(200)
	f.renewAll("a")
	f.requireDead("never heard", "b", "c")
	reports := f.table.report(f.now, f.history.State, plan.Damping{})
	if left := reports["c"].LeaseLeft; left != 0 {
		t.Fatalf("%v of a lease are left to a node that was never heard", left)
	}
	if left, want := reports["a"].LeaseLeft, 270*time.Millisecond; left != want {
		t.Fatalf("%v are left of a lease just granted, want %v", left, want)
	}
}

func TestRestartLeaseIsNotEndedByEarlierRenewal(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.renewAll("a", "b", "c")
	f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: time.Second, Process: 1}})
	require.Empty(t, f.table.restartsOver(f.history.State), "restart ended between its entry and its grant")
}

// A grant reaches the kernel only with its map, which may take long on a node that starts.
func TestAReportSaysThatAGrantIsNotInTheKernel(t *testing.T) {
	f := newLeaseTableFixture(t)
	for _, lacks := range []bool{true, false} {
		r := f.renewal("b")
		r.NoLease = lacks
		require.NoError(t, f.ask(r))
		report := f.table.report(f.now, f.history.State, plan.Damping{})["b"]
		assert.Equal(t, lacks, report.NoLease, "%+v", report)
		assert.NotZero(t, report.LeaseLeft, "%+v", report)
	}
}
