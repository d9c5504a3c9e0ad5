package handoff

import (
	"errors"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestAReleaseWaitsForABarrierThatBeganAfterItP24(t *testing.T) {
	n, _, _ := mixedSite(t)
	p := n.applier.progress
	release := func(index uint64, closes bool) { p.released(protocol.Progress{Released: index}, closes) }
	release(1, false)
	expect(t, "told when nothing has closed", p.Board.All()["a"].Released, 1)
	expect(t, "time of the last release", p.lastRelease(), time.Time{})
	release(1, false)
	expect(t, "barriers asked for", len(p.wake), 0)

	release(2, true)
	release(3, false)
	expect(t, "barriers asked for", len(p.wake), 1)
	expect(t, "before the barrier", p.own().Released, 1)
	p.beginBarrier()
	expect(t, "a failed barrier releases", p.endBarrier(false), false)
	expect(t, "it is repeated", p.beginBarrier(), true)
	release(4, false)
	expect(t, "during the barrier", p.own().Released, 1)
	expect(t, "the barrier releases", p.endBarrier(true), true)
	expect(t, "after it", p.own().Released, 4)
	expect(t, "still releasing", n.Releasing(), false)
	expect(t, "the time is noted", p.lastRelease().IsZero(), false)

	release(4, true)
	p.beginBarrier()
	release(5, true)
	expect(t, "a barrier releases what has closed during it", p.endBarrier(true), false)
}

// The previous agent has closed a bucket, and was killed before its barrier had passed.
func TestANewProcessReleasesOnlyAfterABarrierP24(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	kernel := &coordtest.ModelKernel{}
	start := func() *applier {
		a := newNode("a", protocol.Timing{}, h, kernel, &surroundings{}).applier
		a.opened.index = kernel.Index
		if err := a.apply(); err != nil {
			t.Fatal(err)
		}
		return a
	}
	expect(t, "released over an empty kernel", start().progress.own().Released, h.State.Index)
	p := start().progress
	expect(t, "released over an inherited map", p.own().Released, 0)
	expect(t, "a barrier is due", p.beginBarrier(), true)
	p.endBarrier(true)
	expect(t, "released after it", p.own().Released, h.State.Index)
}

func TestWhichChangesNeedABarrierP24(t *testing.T) {
	bucket := bucketSets{"web": hashmode.Range(0, 0)}
	rising := []openBuckets{{}, {queued: bucket}, {open: bucket}}
	for i, before := range rising {
		for j, after := range rising {
			if closes(before, after) != (j < i) {
				t.Errorf("from %+v to %+v: closes %v", before, after, j >= i)
			}
		}
	}
}

// webWith is a state whose service web has these slots.
func webWith(slots ...cluster.Slot) *cluster.State {
	st := cluster.NewState()
	st.Index = 9
	st.Nodes["a"] = cluster.Node{Name: "a", Changed: 5}
	web := coordtest.Definition("web", len(slots))
	st.Services["web"] = cluster.Service{Definition: web, Map: coordtest.MapOf(slots...)}
	return st
}

func slotOf(owner string, at uint64, former ...string) cluster.Slot {
	return cluster.Slot{Owner: owner, MovedAt: at, FormerOwners: former}
}

// Node b may still go by a map in which it owns the two buckets that a has open.
func TestNothingOlderIsReleasedToANodeThatHasPassedABucketOnP13(t *testing.T) {
	st := webWith(
		slotOf("c", 8, "a", "b"), slotOf("c", 6, "a", "b"),
		slotOf("b", 7, "a"), slotOf("b", 8, "a"), slotOf("b", 9, "c"),
	)
	got := releasedBy(st, "a", openBuckets{open: bucketSets{"web": hashmode.Range(0, 1)}})
	expect(t, "released", got, protocol.Progress{ReleasedLater: []protocol.Handoff{{Since: 8, To: "b"}}})
}

func TestAnEarlierReleaseCountsOnlyForItsMoveP13(t *testing.T) {
	both := hashmode.Range(0, 1)
	st := webWith(slotOf("c", 8, "a", "b"), slotOf("a", 8, "b"))
	before := openBuckets{index: 5, hadLease: true, decidable: bucketSets{"web": both}}
	rs := spec.Ruleset{Services: []spec.Service{{Name: "web", TakingOver: both}}}
	expect(t, "one has moved on, and one came back", decidableIn(st, "a", nil, before, rs)["web"].String(), "0")
	goesOn := localFacts{opened: before}.gaveAway(st.Nodes["a"], Share{Draining: both})
	expect(t, "it goes on under the map of its return", goesOn.String(), "0-1")

	web := st.Services["web"]
	web.Remapped = 8
	st.Services["web"] = web
	expect(t, "after a change of the hash", decidableIn(st, "a", nil, before, rs)["web"].String(), "")
}

// brokenKernel fails to read, or to forget the index.
type brokenKernel struct {
	Kernel
	read, forget error
}

func (k brokenKernel) LeaseLeft() (time.Duration, error) { return 0, k.read }
func (k brokenKernel) ForgetMapIndex() error             { return k.forget }

func (k brokenKernel) OpenBuckets([]string) (map[string]hashmode.Set, error) { return nil, k.read }

// It must know what is open before it can tell what is released.
func TestAnAgentReadsWhatAnEarlierOneHasOpenedP13(t *testing.T) {
	for earlierMap, want := range map[uint64]error{0: nil, 1: errors.ErrUnsupported} {
		n, _, kernel := mixedSite(t)
		n.applier.Kernel = brokenKernel{Kernel: kernel, read: errors.ErrUnsupported}
		n.applier.opened.index = earlierMap
		expect(t, "the first map", n.applier.apply(), want)
		expect(t, "the next", n.applier.apply(), want)
	}
}

// A node that replays its log opens old buckets. It must not take them for buckets that it has served.
func TestOnlyAKernelThatHadALeaseHasServedP3(t *testing.T) {
	for _, c := range []struct{ inherited, granted bool }{{}, {inherited: true}, {granted: true}} {
		h, kernel := coordtest.NewHistory(t), &coordtest.ModelKernel{}
		a := newNode("a", protocol.Timing{}, h, kernel, &surroundings{granted: c.granted}).applier
		a.opened.hadLease = c.inherited
		expect(t, "error", a.apply(), nil)
		expect(t, "a map before the first entry", kernel.HasIndex, false)
		h.Join("a", 1)
		expect(t, "error", a.apply(), nil)
		expect(t, "has served", a.opened.hadLease, c.inherited || c.granted)
	}
}

func TestTheKernelsMapStaysUnlessItIsOfAnotherClusterP11(t *testing.T) {
	a, kernel, later := restarted(t)
	expect(t, "the map for a lease", a.progress.appliedMap(), 0)
	kernel.LeaseEnd = time.Time{}
	expect(t, "the log reaches it", a.catchUp(a.Store.LastCommand()), errBehind)
	broken := errors.New("netlink fails")
	for _, k := range []brokenKernel{{kernel, broken, nil}, {kernel, nil, broken}} {
		a.Kernel = k
		expect(t, "error", a.apply(), broken)
		expect(t, "map", a.progress.applied.Load(), later)
	}
}

// longerLog has commands that are not applied yet.
type longerLog struct {
	*coordtest.Store
	last uint64
}

func (l *longerLog) LastCommand() uint64 { return l.last }

func TestAnOldSnapshotReplacesNoClaimP11(t *testing.T) {
	for name, end := range map[string]func(*longerLog){
		"the replay ends":             func(l *longerLog) { l.History.Join("d", 1); l.last += 5 },
		"the rest is never committed": func(l *longerLog) { l.last-- },
	} {
		n, h, kernel := mixedSite(t)
		kernel.HasIndex, kernel.Rules.Claim = true, true
		a, log := n.applier, &longerLog{coordtest.NewStore(h), h.State.Index + 2}
		a.Store = log
		stays := func(when string, want bool) {
			t.Helper()
			expect(t, "error", a.apply(), nil)
			expect(t, "the claim stays when "+when, kernel.Rules.Claim, want)
		}
		expect(t, "start", a.start(), nil)
		stays("the snapshot is read", true)
		h.Join("c", 1)
		stays("the replay is under way", true)
		end(log)
		stays(name, false)
		expect(t, "later entries are not awaited", a.claimedLog, 0)
	}
}

func TestACurrentSnapshotReplacesAClaimP11(t *testing.T) {
	n, h, kernel := mixedSite(t)
	kernel.HasIndex, kernel.Rules.Claim = true, true
	a := n.applier
	a.Store = &longerLog{coordtest.NewStore(h), h.State.Index}
	expect(t, "start", a.start(), nil)
	expect(t, "error", a.apply(), nil)
	expect(t, "the claim stays", kernel.Rules.Claim, false)
}

// A node that gives its history up has an empty state again.
func TestAnEmptyStateReplacesNoClaimP11(t *testing.T) {
	kernel := &coordtest.ModelKernel{Rules: spec.Ruleset{Claim: true}}
	a := newNode("a", protocol.Timing{}, coordtest.NewHistory(t), kernel, &surroundings{}).applier
	expect(t, "error", a.apply(), nil)
	expect(t, "the claim stays", kernel.Rules.Claim, true)
}
