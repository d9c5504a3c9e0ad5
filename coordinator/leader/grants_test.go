package leader

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// office is a leader's table in a cluster of a, b and c, with a clock that
// the test moves.
type office struct {
	*testing.T
	history *coordtest.History
	table   *leaseTable
	now     time.Time
}

func newOffice(t *testing.T) *office {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	o := &office{T: t, history: coordtest.NewHistory(t), table: &leaseTable{timing: timing}, now: time.Now()}
	for _, n := range []string{"a", "b", "c"} {
		o.history.Join(n, 1)
	}
	o.history.Define("web", 9)
	o.history.Replan()
	o.elect()
	return o
}

// of has the office look at a leader's own table.
func (o *office) of(l *Leader) {
	o.table = &l.leases
	o.elect()
}

// elect begins the term anew.
func (o *office) elect() {
	o.table.begin(coordtest.Term, o.now, time.Time{})
	o.table.setReady(coordtest.Term)
}

// pass lets time pass, in hundredths of the lease.
func (o *office) pass(hundredths int) {
	o.now = o.now.Add(o.table.timing.Lease * time.Duration(hundredths) / 100)
}

// renewal is what a node that follows says.
func (o *office) renewal(node string) protocol.Renewal {
	return protocol.Renewal{Node: node, ServerID: "id-" + node, Process: 1, Progress: protocol.Progress{Applied: o.history.State.Index, Released: o.history.State.Index}}
}

func (o *office) State() *cluster.State { return o.history.State }

func (o *office) LastChange() uint64 { return o.history.State.Index }

func (o *office) ask(r protocol.Renewal) error { return o.grant(o.now, r) }

// grant answers a request that came in a while ago.
func (o *office) grant(came time.Time, r protocol.Renewal) error {
	_, err := o.table.grant(came, o.now, coordtest.Term, o, r)
	return err
}

// renewAll renews the leases of the nodes and demands that they are granted.
func (o *office) renewAll(nodes ...string) {
	o.Helper()
	for _, n := range nodes {
		require.NoError(o, o.ask(o.renewal(n)), "%s is refused", n)
	}
}

func (o *office) wantDead(why string, want ...string) {
	o.Helper()
	var got []string
	for _, d := range o.table.declareDead(o.now, o.history.State) {
		got = append(got, d.node)
	}
	if !slices.Equal(got, want) {
		o.Fatalf("%s: judged %v, want %v", why, got, want)
	}
}

func TestSilentNodeIsJudgedWhenItsLeaseIsOver(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	o.renewAll("a", "b", "c")
	o.pass(100)
	o.renewAll("a", "b")
	o.pass(1)
	o.wantDead("its lease may run for longer than L")
	o.pass(2)
	o.wantDead("it cannot run any more", "c")
	o.wantDead("once is enough")
}

// The time that a quorum takes makes no death later: the node counts from before
// its request came in.
func TestALeaseIsWaitedForFromItsRequestP1(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	first := o.now
	o.pass(3)
	second := o.now
	o.pass(8)
	for _, came := range []time.Time{second, first} { // the one overtakes the other
		require.NoError(t, o.grant(came, o.renewal("c")))
	}
	o.pass(93)
	o.renewAll("a", "b")
	o.wantDead("the lease of the second request may run still")
	o.pass(2)
	o.wantDead("it cannot run any more", "c")
}

// All wait for a leader that is slow, for what they ask next, too.
func TestWhoIsKeptWaitingIsNotDead(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	came := o.now
	o.pass(49)
	require.NoError(t, o.grant(came, o.renewal("c")))
	o.pass(89)
	o.renewAll("a", "b")
	o.wantDead("it waits for the next answer")
	o.pass(2)
	o.wantDead("that should have come", "c")
}

// Its requests arrive, and the answers do not, or too late: it is silent, and
// its buckets would stay without an owner for as long as that lasts.
func TestNodeThatGetsNoLeaseIsDeadP5(t *testing.T) {
	o := newOffice(t)
	unreached := o.renewal("c")
	unreached.NoLease = true
	for range 6 {
		o.renewAll("a", "b")
		require.NoError(t, o.ask(unreached), "refused before a lease is over")
		o.pass(17)
	}
	for range 7 {
		o.renewAll("a", "b")
		if err := o.ask(unreached); !errors.Is(err, errNoLease) {
			t.Fatalf("silent for more than a lease, and granted another: %v", err)
		}
		o.pass(17)
	}
	o.wantDead("the last lease that it was granted is over", "c")
	o.history.Die("c")
	o.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	o.renewAll("a", "b")
	unreached.Applied = o.history.State.Index
	require.NoError(t, o.ask(unreached), "it could never show that it is reached again")
	if back := o.table.returned(o.now, o.history.State); len(back) > 0 {
		t.Fatalf("%v returned without a lease", back)
	}
	o.renewAll("c")
	if back := o.table.returned(o.now, o.history.State); !slices.Equal(back, []string{"c"}) {
		t.Fatalf("returned: %v; c has a lease", back)
	}
}

// While the cluster starts, nobody is declared dead. A refusal would only keep the node silent.
func TestASlowStartIsNotRefusedP5(t *testing.T) {
	o := newOffice(t)
	o.table.begin(coordtest.Term, o.now, o.now.Add(10*o.table.timing.Lease))
	o.table.setReady(coordtest.Term)
	slow := o.renewal("c")
	slow.NoLease = true
	for range 58 { // almost ten leases
		require.NoError(t, o.ask(slow), "refused while it starts")
		o.pass(17)
	}
	o.pass(17)
	if err := o.ask(slow); !errors.Is(err, errNoLease) {
		t.Errorf("still silent when the start is over, and granted a lease: %v", err)
	}
}

// What it said before it was cut off says nothing of now.
func TestSilenceIsCountedWithoutABreakP5(t *testing.T) {
	o := newOffice(t)
	unreached := o.renewal("c")
	unreached.NoLease = true
	for range 3 {
		require.NoError(t, o.ask(unreached))
		o.pass(105)
	}
}

func TestJudgedNodeIsGrantedNothingP4(t *testing.T) {
	o := newOffice(t)
	o.pass(120)
	o.renewAll("a", "b")
	o.wantDead("silent since the election", "c")
	o.table.endDeath(coordtest.Term-1, death{node: "c"}, 0, nil) // of an earlier term, and late
	if err := o.ask(o.renewal("c")); !errors.Is(err, errDeclaredDead) {
		t.Fatalf("a node whose buckets are being given away: %v", err)
	}
	o.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	o.renewAll("c")
}

func TestLeaderGrantsNothingBeforeAnEntryOfItsTermP3(t *testing.T) {
	o := newOffice(t)
	o.table.begin(coordtest.Term, o.now, time.Time{})
	if err := o.ask(o.renewal("a")); !errors.Is(err, protocol.ErrNotReady) {
		t.Fatalf("before its own entry is applied: %v", err)
	}
	o.table.end()
	if err := o.ask(o.renewal("a")); !errors.Is(err, protocol.ErrNotLeader) {
		t.Fatalf("after its term: %v", err)
	}
}

// While a whole cluster starts, slow starters are waited for, and nobody else.
func TestOnlyStartersAreWaitedFor(t *testing.T) {
	o := newOffice(t)
	o.table.begin(coordtest.Term, o.now, o.now.Add(10*o.table.timing.Lease))
	o.table.setReady(coordtest.Term)
	for range 2 { // they ask for their first lease, and say that they have it
		o.renewAll("a", "b")
		o.pass(20)
	}
	silent := o.renewal("c") // it starts, and has none yet
	silent.NoLease = true
	require.NoError(t, o.ask(silent))
	for range 8 {
		o.pass(20)
		o.renewAll("a")
	}
	o.wantDead("b had a lease, and fell silent", "b")
	for range 35 {
		o.pass(20)
		o.renewAll("a")
		o.wantDead("c may be starting")
	}
	for range 2 {
		o.pass(60)
		o.renewAll("a")
	}
	o.wantDead("ten leases are over", "c")
}

func TestNodeThatDoesNotFollowIsRefusedP5(t *testing.T) {
	o := newOffice(t)
	o.renewAll("a", "b", "c")
	behind := o.renewal("c")
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	for range 10 {
		o.pass(10)
		o.renewAll("a", "b")
		require.NoError(t, o.ask(behind), "behind for less than a lease")
	}
	o.pass(20)
	o.renewAll("a", "b")
	if err := o.ask(behind); !errors.Is(err, errBehind) {
		t.Fatalf("behind for more than a lease: %v", err)
	}
	o.pass(110)
	o.renewAll("a", "b")
	o.wantDead("refused for a lease", "c")
}

// A large map may take a kernel longer than a lease.
func TestANodeThatWritesALargeMapIsNotBehindP5(t *testing.T) {
	o := newOffice(t)
	writes := o.renewal("c")
	writes.Writing = 6000 // 0.6 s
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	for range 28 {
		o.pass(10)
		o.renewAll("a", "b")
		require.NoError(t, o.ask(writes), "a node that writes a large map")
	}
	o.pass(50)
	if err := o.ask(writes); !errors.Is(err, errBehind) {
		t.Fatalf("a kernel that does not end: %v", err)
	}
}

// If all kernels are slow, a refusal would only stop the whole cluster. A node's time begins when another
// one has the map. A witness has every map at once, and serves nobody.
func TestNodesThatAllWriteSlowlyAreNotBehindP5(t *testing.T) {
	o := newOffice(t)
	o.history.Must(cluster.Command{Join: &cluster.Join{Name: "w", ServerID: "id-w", Listen: "w:7440", Witness: true}})
	writers := map[string]protocol.Renewal{}
	for _, node := range []string{"a", "b", "c"} {
		r := o.renewal(node)
		r.Writing = 6000 // 0.6 s, or two leases
		writers[node] = r
	}
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	write := func(rounds int, done ...string) {
		t.Helper()
		for range rounds {
			o.pass(10)
			o.renewAll(done...)
			for node, r := range writers {
				require.NoError(t, o.ask(r), "%s, while %v have the map", node, done)
			}
		}
	}
	write(100, "w")
	delete(writers, "a")
	write(28, "w", "a")
	o.pass(50)
	if err := o.ask(writers["c"]); !errors.Is(err, errBehind) {
		t.Fatalf("a kernel that is much slower than another: %v", err)
	}
}

// It begins with the next map when it has written the large one.
func TestTheMapAfterALargeOneIsNotLateP5(t *testing.T) {
	o := newOffice(t)
	writes := o.renewal("c")
	writes.Writing = 6000
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	large := o.history.State.Index
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b"}})
	for range 15 {
		o.pass(10)
		o.renewAll("a", "b")
		require.NoError(t, o.ask(writes))
	}
	writes.Writing, writes.Applied = 0, large
	require.NoError(t, o.ask(writes), "a node that has just written a large map")
	o.pass(110)
	if err := o.ask(writes); !errors.Is(err, errBehind) {
		t.Fatalf("a node that does not follow: %v", err)
	}
}

// A node that has had a lease goes on under the map that it has, unless it died since.
func TestWhichMapALeaseNeedsP3(t *testing.T) {
	o := newOffice(t)
	had := o.history.State.Index
	o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	needs := func(why string, want uint64, change func(*protocol.Renewal)) {
		t.Helper()
		r := o.renewal("c")
		r.Applied, r.GoesOn = had, true
		change(&r)
		if got, err := o.table.grant(o.now, o.now, coordtest.Term, o, r); got != want || err != nil {
			t.Errorf("%s: it needs map %d, want %d (%v)", why, got, want, err)
		}
	}
	newest := o.history.State.Index
	needs("it goes on", had, func(*protocol.Renewal) {})
	needs("its first lease", newest, func(r *protocol.Renewal) { r.GoesOn = false })
	needs("it has answered for all", newest, func(r *protocol.Renewal) { r.Claims = true })
	needs("a restart lease", newest, func(r *protocol.Renewal) { r.RestartLease = time.Second })
	o.history.Die("c")
	needs("it died", o.history.State.Index, func(*protocol.Renewal) {})
	o.history.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "c", Term: coordtest.Term}})
	needs("it died and is back", o.history.State.Index, func(*protocol.Renewal) {})
}

func TestNodeThatFollowsAMovingMapIsNotBehindP5(t *testing.T) {
	o := newOffice(t)
	held := o.history.State.Index
	for i := range 30 {
		o.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: i%2 == 0}})
		o.pass(20)
		r := o.renewal("c")
		r.Applied = held
		require.NoError(t, o.ask(r), "a node always one map behind")
		held = o.history.State.Index
	}
}

func TestStrangersAreGrantedNothing(t *testing.T) {
	o := newOffice(t)
	wiped := o.renewal("a")
	wiped.ServerID = "another"
	for _, r := range []protocol.Renewal{wiped, {Node: "x", ServerID: "id-x"}} {
		if err := o.ask(r); !errors.Is(err, protocol.ErrNotMember) {
			t.Fatalf("%s with id %s: %v", r.Node, r.ServerID, err)
		}
	}
}

// rest has c restart: it is granted a restart lease, with its entry in the log.
func (o *office) rest() {
	o.Helper()
	r := o.renewal("c")
	r.RestartLease = o.table.timing.RestartLease
	o.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: r.RestartLease, Process: r.Process}})
	require.NoError(o, o.ask(r), "restart lease refused")
}

func TestRestartingNodeIsWaitedFor(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	o.renewAll("a", "b", "c")
	o.rest()
	for range 33 { // 9.9 s
		o.pass(100)
		o.renewAll("a", "b")
		o.wantDead("its kernel answers by the restart lease")
	}
	// A hundredth of 10 s is more than a lease's ordinary margin.
	o.pass(60)
	o.renewAll("a", "b")
	o.wantDead("its clock may be slow")
	o.pass(60)
	o.renewAll("a", "b")
	o.wantDead("the restart lease is over", "c")
}

func TestLateRenewalFromBeforeTheRestartShortensNothing(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	o.renewAll("a", "b", "c")
	late := o.renewal("c") // under way while the node asks to rest
	o.rest()
	if got := o.table.restartsOver(o.history.State); len(got) != 0 {
		t.Fatalf("restart ended before it began: %v", got)
	}
	require.NoError(t, o.ask(late))
	o.pass(200)
	o.renewAll("a", "b")
	o.wantDead("a request from before the restart cannot end it")
	if got := o.table.restartsOver(o.history.State); len(got) != 0 {
		t.Fatalf("restart ended by a late request: %v", got)
	}
}

func TestNextLeaderWaitsForARestartingNode(t *testing.T) {
	o := newOffice(t)
	o.rest()
	o.elect()
	o.pass(200)
	o.renewAll("a", "b")
	o.wantDead("the state says that it restarts")
	late := o.renewal("c")
	require.NoError(t, o.ask(late))
	o.pass(200)
	o.renewAll("a", "b")
	o.wantDead("a late request shortens nothing under the next leader either")
}

func TestRestartEndsWhenTheNewProcessHasAnOrdinaryLease(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	o.rest()
	back := o.renewal("c")
	back.Process, back.Restarting = 2, true
	require.NoError(t, o.ask(back))
	o.pass(150)
	o.renewAll("a", "b")
	o.wantDead("its kernel may hold the restart lease still")
	back.Restarting = false
	require.NoError(t, o.ask(back))
	if got := o.table.restartsOver(o.history.State); len(got) != 1 || got[0].Name != "c" {
		t.Fatalf("restart not ended: %v", got)
	}
	o.pass(120)
	o.renewAll("a", "b")
	o.wantDead("back under an ordinary lease", "c")
}

func TestFailedNodeReturnsOnceItHoldsTheMapThatTookItsBuckets(t *testing.T) {
	o := newOffice(t)
	before := o.history.State.Index
	o.pass(120)
	o.renewAll("a", "b")
	o.wantDead("silent", "c")
	o.history.Die("c")
	o.table.endDeath(coordtest.Term, death{node: "c"}, 0, nil)
	stale := o.renewal("c")
	stale.Applied = before
	require.NoError(t, o.ask(stale))
	if got := o.table.returned(o.now, o.history.State); len(got) != 0 {
		t.Fatalf("back with the map in which it owns buckets: %v", got)
	}
	o.renewAll("c")
	if got := o.table.returned(o.now, o.history.State); !slices.Equal(got, []string{"c"}) {
		t.Fatalf("not back: %v", got)
	}
}

func TestAccountOfANodeThatWasNeverHeardIsEmpty(t *testing.T) {
	o := newOffice(t)
	o.pass(200)
	o.renewAll("a")
	o.wantDead("never heard", "b", "c")
	reports := o.table.report(o.now, o.history.State, plan.Damping{})
	if left := reports["c"].LeaseLeft; left != 0 {
		t.Fatalf("%v of a lease are left to a node that was never heard", left)
	}
	if left, want := reports["a"].LeaseLeft, 270*time.Millisecond; left != want {
		t.Fatalf("%v are left of a lease just granted, want %v", left, want)
	}
}

func TestRestIsNotEndedByWhatTheNodeSaidBefore(t *testing.T) {
	o := newOffice(t)
	o.renewAll("a", "b", "c")
	o.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: time.Second, Process: 1}})
	if got := o.table.restartsOver(o.history.State); len(got) != 0 {
		t.Fatalf("restart ended between its entry and its grant: %v", got)
	}
}

// A grant reaches the kernel only with its map, which may take long on a node that starts.
func TestAReportSaysThatAGrantIsNotInTheKernel(t *testing.T) {
	o := newOffice(t)
	for _, lacks := range []bool{true, false} {
		r := o.renewal("b")
		r.NoLease = lacks
		require.NoError(t, o.ask(r))
		report := o.table.report(o.now, o.history.State, plan.Damping{})["b"]
		if report.NoLease != lacks || report.LeaseLeft == 0 {
			t.Errorf("the node says NoLease=%v, and the report is %+v", lacks, report)
		}
	}
}
