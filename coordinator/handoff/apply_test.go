package handoff

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/handoff/switchover"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// restarted is node a, which does not run, with a newer map in its kernel than its log has, and a
// lease that runs for a second.
func restarted(t *testing.T) (a *applier, kernel *coordtest.ModelKernel, later uint64) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	later = h.State.Index + 5
	kernel = &coordtest.ModelKernel{Index: later, HasIndex: true, LeaseEnd: time.Now().Add(time.Second), Rules: spec.Ruleset{Index: later}}
	n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
	n.progress.applied.Store(later)
	return n.applier, kernel, later
}

// Rule P11: a restarted agent does not put an older map back under a lease that still runs.
func TestARestartWritesNoOlderMapP11(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, kernel, later := restarted(t)
		require.ErrorIs(t, a.apply(), errBehind, "applied with a newer map in the kernel")
		require.Equal(t, later, kernel.Index, "the kernel's map must not go back")
	})
}

func TestTheMapOfAnOldClusterIsForgottenAfterItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, kernel, _ := restarted(t)
		time.Sleep(1100 * time.Millisecond)
		require.NoError(t, a.apply())
		require.Equal(t, a.Store.State().Index, kernel.Index, "the kernel's map")
	})
}

// A leader's proof changes nothing. The kernel's tables stay as they are, and the node follows all the
// same.
func TestNoOpEntryWritesNothingToTheKernel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		kernel := &coordtest.ModelKernel{}
		n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
		store := n.applier.Store.(*coordtest.Store)
		for _, step := range []struct {
			command cluster.Command
			writes  bool
		}{
			{command: cluster.Command{NoOp: &cluster.NoOp{}}, writes: true}, // the first map
			{command: cluster.Command{NoOp: &cluster.NoOp{}}, writes: false},
			{command: cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "a", ServerID: "id-a", Weight: 2}}, writes: true},
			{command: cluster.Command{NoOp: &cluster.NoOp{}}, writes: false},
		} {
			before := kernel.Index
			store.Change(func() { h.Must(step.command) })
			require.NoError(t, n.applier.apply())
			if wrote := kernel.Index != before; wrote != step.writes {
				t.Errorf("%+v: the kernel has map %d, had %d", step.command, kernel.Index, before)
			}
			assert.Equal(t, h.State.Index, n.Applied(), "the map that the node reports")
		}
	})
}

// A claim begins within a lease of a handoff, so nothing looks at the new buckets again.
func TestTheApplierRestsWhenTheTimeOfNewBucketsIsOverP24(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &applier{newBuckets: newBuckets{time: time.Second, since: bucketsBy[time.Time]{}}}
		a.roles = switchover.New(switchover.Config{})
		a.newBuckets.since.put(time.Now(), "web", hashmode.NewSet(0))
		began := time.Now()
		assert.Equal(t, time.Second, a.untilNext(began, nil), "the wait at first")
		time.Sleep(time.Second)
		assert.Equal(t, time.Nanosecond, a.untilNext(began, nil), "the time ends during an attempt")
		testenv.Equal(t, 0, a.untilNext(time.Now(), nil), "after the next attempt")
	})
}

func TestARefusedTransactionIsRepeatedWithGrowingPauses(t *testing.T) {
	pauses := func(took time.Duration) (all []time.Duration) {
		var pause time.Duration
		for range 7 {
			pause = nextPause(pause, took, io.EOF)
			all = append(all, pause/time.Millisecond)
		}
		return all
	}
	assert.Equal(t, []time.Duration{200, 400, 800, 1600, 2000, 2000, 2000}, pauses(time.Millisecond))
	assert.Equal(t, []time.Duration{200, 400, 800, 1600, 3200, 5000, 5000}, pauses(500*time.Millisecond))
	assert.Zero(t, nextPause(time.Second, 0, nil))
	assert.Zero(t, nextPause(0, 0, errBehind))
}

// slowKernel takes three seconds for a map.
type slowKernel struct{ *coordtest.ModelKernel }

func (k slowKernel) Apply(rs spec.Ruleset) error {
	time.Sleep(3 * time.Second)
	return k.ModelKernel.Apply(rs)
}

func TestANodeWarnsWhileItsKernelLacksTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		h.Replan()
		kernel := &coordtest.ModelKernel{}
		n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
		n.applier.Kernel = slowKernel{kernel}
		go func() { assert.NoError(t, n.applier.apply()) }()
		for _, want := range []int{0, 1, 1, 0} {
			time.Sleep(900 * time.Millisecond)
			assert.Len(t, n.Problems(), want)
		}
	})
}

func TestANodeWarnsDuringARepairAndNotDuringAComparison(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Define("web", 4)
			h.Replan()
			kernel := &coordtest.ModelKernel{}
			n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
			require.NoError(t, n.applier.apply())
			synctest.Wait()
			kernel.HasIndex = !flushed
			n.applier.Kernel = slowKernel{kernel}
			n.applier.resync()
			go func() { assert.NoError(t, n.applier.apply()) }()

			time.Sleep(2 * time.Second)
			assert.Equal(t, flushed, len(n.Warnings()) > 0, "it warns; the ruleset was flushed: %v", flushed)
			time.Sleep(2 * time.Second)
			assert.Empty(t, n.Warnings(), "afterwards")
		})
	}
}
