package handoff

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestAReleaseWaitsForABarrierThatBeganAfterItP24(t *testing.T) {
	n, _, _ := mixedSite(t)
	p := n.applier.progress
	release := func(index uint64, closes bool) { p.released(protocol.Progress{Released: index}, closes) }
	release(1, false)
	testenv.Equal(t, 1, p.Board.All()["a"].Released, "told when nothing has closed")
	assert.Equal(t, time.Time{}, p.lastRelease(), "time of the last release")
	release(1, false)
	assert.Equal(t, 0, len(p.wake), "requests for a barrier")

	release(2, true)
	release(3, false)
	assert.Equal(t, 1, len(p.wake), "requests for a barrier")
	testenv.Equal(t, 1, p.own().Released, "before the barrier")
	p.beginBarrier()
	assert.False(t, p.endBarrier(false), "a failed barrier releases")
	assert.True(t, p.beginBarrier(), "it is repeated")
	release(4, false)
	testenv.Equal(t, 1, p.own().Released, "during the barrier")
	assert.True(t, p.endBarrier(true), "the barrier releases")
	testenv.Equal(t, 4, p.own().Released, "after it")
	assert.False(t, n.Releasing(), "still releasing")
	assert.False(t, p.lastRelease().IsZero(), "the time is noted")

	release(4, true)
	p.beginBarrier()
	release(5, true)
	assert.False(t, p.endBarrier(true), "a barrier releases what has closed during it")
}

// The previous agent has closed a bucket, and was killed before its barrier had passed.
func TestANewProcessReleasesOnlyAfterABarrierP24(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	kernel := &coordtest.ModelKernel{}
	start := func() *applier {
		a := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{}).applier
		a.opened.index = kernel.Index
		require.NoError(t, a.apply())
		return a
	}
	assert.Equal(t, h.State.Index, start().progress.own().Released, "released over an empty kernel")
	p := start().progress
	testenv.Equal(t, 0, p.own().Released, "released over an inherited map")
	assert.True(t, p.beginBarrier(), "a barrier is due")
	p.endBarrier(true)
	assert.Equal(t, h.State.Index, p.own().Released, "released after it")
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
	assert.Equal(t, protocol.Progress{ReleasedLater: []protocol.Handoff{{Since: 8, To: "b"}}}, got, "released")
}

func TestAnEarlierReleaseCountsOnlyForItsMoveP13(t *testing.T) {
	both := hashmode.Range(0, 1)
	st := webWith(slotOf("c", 8, "a", "b"), slotOf("a", 8, "b"))
	before := openBuckets{index: 5, hadLease: true, decidable: bucketSets{"web": both}}
	rs := spec.Ruleset{Services: []spec.Service{{Name: "web", TakingOver: both}}}
	assert.Equal(t, "0", decidableIn(st, "a", nil, before, rs)["web"].String(), "one has moved on, and one came back")
	goesOn := localFacts{opened: before}.gaveAway(st.Nodes["a"], Share{Draining: both})
	assert.Equal(t, "0-1", goesOn.String(), "it goes on under the map of its return")

	web := st.Services["web"]
	web.Remapped = 8
	st.Services["web"] = web
	assert.Equal(t, "", decidableIn(st, "a", nil, before, rs)["web"].String(), "after a change of the hash")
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
		assert.Equal(t, want, n.applier.apply(), "the first map")
		assert.Equal(t, want, n.applier.apply(), "the next")
	}
}

// A node that replays its log opens old buckets. It must not take them for buckets that it has served.
func TestOnlyAKernelThatHadALeaseHasServedP3(t *testing.T) {
	for _, c := range []struct{ inherited, granted bool }{{}, {inherited: true}, {granted: true}} {
		h, kernel := coordtest.NewHistory(t), &coordtest.ModelKernel{}
		a := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{granted: c.granted}).applier
		a.opened.hadLease = c.inherited
		assert.NoError(t, a.apply())
		assert.False(t, kernel.HasIndex, "a map before the first entry")
		h.Join("a", 1)
		assert.NoError(t, a.apply())
		assert.Equal(t, c.inherited || c.granted, a.opened.hadLease, "has served")
	}
}

func TestTheKernelsMapStaysUnlessItIsOfAnotherClusterP11(t *testing.T) {
	a, kernel, later := restarted(t)
	testenv.Equal(t, 0, a.progress.appliedMap(), "the map for a lease")
	kernel.LeaseEnd = time.Time{}
	assert.Equal(t, errBehind, a.catchUp(a.Store.LastCommand()), "the log reaches it")
	broken := errors.New("netlink fails")
	for _, k := range []brokenKernel{{Kernel: kernel, read: broken}, {Kernel: kernel, forget: broken}} {
		a.Kernel = k
		assert.Equal(t, broken, a.apply(), "error")
		assert.Equal(t, later, a.progress.applied.Load(), "map")
	}
}

// laggingStore has commands that are not applied yet.
type laggingStore struct {
	*coordtest.Store
	last uint64
}

func (s *laggingStore) LastCommand() uint64 { return s.last }

func TestAnOldSnapshotReplacesNoClaimP11(t *testing.T) {
	for name, end := range map[string]func(*laggingStore){
		"the replay ends":             func(s *laggingStore) { s.History.Join("d", 1); s.last += 5 },
		"the rest is never committed": func(s *laggingStore) { s.last-- },
	} {
		n, h, kernel := mixedSite(t)
		kernel.HasIndex, kernel.Rules.Claim = true, true
		a, log := n.applier, &laggingStore{coordtest.NewStore(h), h.State.Index + 2}
		a.Store = log
		stays := func(when string, want bool) {
			t.Helper()
			assert.NoError(t, a.apply())
			assert.Equal(t, want, kernel.Rules.Claim, "the claim stays when "+when)
		}
		assert.NoError(t, a.start(), "start")
		stays("the snapshot is read", true)
		h.Join("c", 1)
		stays("the replay is under way", true)
		end(log)
		stays(name, false)
		testenv.Equal(t, 0, a.claimedLog, "later entries are not awaited")
	}
}

func TestACurrentSnapshotReplacesAClaimP11(t *testing.T) {
	n, h, kernel := mixedSite(t)
	kernel.HasIndex, kernel.Rules.Claim = true, true
	a := n.applier
	a.Store = &laggingStore{coordtest.NewStore(h), h.State.Index}
	assert.NoError(t, a.start(), "start")
	assert.NoError(t, a.apply())
	assert.False(t, kernel.Rules.Claim, "the claim stays")
}

// A node that gives its history up has an empty state again.
func TestAnEmptyStateReplacesNoClaimP11(t *testing.T) {
	kernel := &coordtest.ModelKernel{Rules: spec.Ruleset{Claim: true}}
	a := newNode("a", protocol.Timing{}, coordtest.NewHistory(t), kernel, &fakeDeps{}).applier
	assert.NoError(t, a.apply())
	assert.True(t, kernel.Rules.Claim, "the claim stays")
}
