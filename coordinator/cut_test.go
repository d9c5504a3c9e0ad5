package coordinator

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Where flows are given up the drain could end as soon as the buckets are
// released. The new owner still asks about each SYN then, for a lease: with
// nobody to ask it would drop what it holds, and the client would wait a second.
func TestCutDrainLastsWhileNewOwnerAsksAboutSYNs(t *testing.T) {
	for name, lost := range map[string]func(t *testing.T, f *coordinatorFixture){
		"out --now": func(t *testing.T, f *coordinatorFixture) {
			require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: true}}))
		},
		"shutdown": func(_ *testing.T, f *coordinatorFixture) { f.handoff.GiveUpFlows(); f.ready.Retire() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
				defer f.stop()
				f.setFlows(1)
				mine := map[hashmode.Bucket]bool{}
				for b, slot := range f.store.State().Services["web"].Map.All() {
					mine[b] = slot.Owner == "a"
				}
				lost(t, f)
				drains := func(want bool) {
					t.Helper()
					for b := range mine {
						if slot := f.slot(b); mine[b] && (slot.Owner != "b" || slices.Contains(slot.FormerOwners, "a") != want) {
							t.Errorf("bucket %d: %+v; drains: want %v", b, slot, want)
						}
					}
				}
				time.Sleep(60 * time.Millisecond) // released, and closed, behind a barrier each
				drains(true)
				time.Sleep(300 * time.Millisecond) // a lease: b asks for so long
				drains(true)
				time.Sleep(300 * time.Millisecond)
				drains(false)
				f.kernel.Mu.Lock()
				defer f.kernel.Mu.Unlock()
				assert.NotEmpty(t, f.kernel.Resets, "connections are left, whose clients hear of nothing")
			})
		})
	}
}

// flowsLostAfter is how long a link must be down before its flows are lost.
const flowsLostAfter = 2 * time.Second

// A link that is down for a moment costs the node its share, and no flow: its
// clients send again what was lost. Those of one that stays down are given up.
func TestAMomentWithoutCarrierEndsNoFlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		deaf := func(is bool) {
			f.kernel.Mu.Lock()
			f.kernel.NoCarrier = is
			f.kernel.Mu.Unlock()
			f.kernel.Drift()
		}
		keeps := func() bool { // buckets, or flows
			return f.store.State().Services["web"].Map.Any(func(s cluster.Slot) bool {
				return s.Owner == "a" || slices.Contains(s.FormerOwners, "a")
			})
		}
		deaf(true)
		time.Sleep(flowsLostAfter * 3 / 4)
		if n := f.own().Len(); n != 0 || !keeps() {
			t.Errorf("after a while without carrier: %d buckets; keeps flows: %v", n, keeps())
		}
		deaf(false)
		time.Sleep(2 * flowsLostAfter)
		assert.True(t, keeps(), "the flows are given up though the link is back")
		deaf(true)
		time.Sleep(flowsLostAfter + 2*drainPoll)
		assert.False(t, keeps(), "the flows of a link that stays down are not given up")
	})
}

// While the lease is changed on one node after the other, a new owner may have
// one that is longer, and asks for so long.
func TestDrainWaitsForNewOwnerWithLongerLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		longer := cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "b", ServerID: "id-b", Weight: 1, Lease: time.Second}}
		require.NoError(t, f.client.Execute(t.Context(), longer))
		out := cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: true}}
		require.NoError(t, f.client.Execute(t.Context(), out))
		time.Sleep(1100 * time.Millisecond)
		if slot := f.slot(0); slot.Owner != "b" || !slices.Contains(slot.FormerOwners, "a") {
			t.Errorf("the drain has ended while b still asks: %+v", slot)
		}
		leaving, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		f.Leave(leaving)
		if took := time.Since(began); took < 300*time.Millisecond || leaving.Err() != nil {
			t.Errorf("stopped %v later (%v), while b still asks", took, leaving.Err())
		}
		time.Sleep(100 * time.Millisecond)
		assert.NotContains(t, f.slot(0).FormerOwners, "a", "the drain is not over: %+v", f.slot(0))
	})
}

// What was released long ago is settled: its drain is cut at once.
func TestCutEndsDrainOfLongReleasedBucketsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		for _, cut := range []bool{false, true} {
			require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: cut}}))
			time.Sleep(100 * time.Millisecond)
			if !cut {
				time.Sleep(time.Second)
			}
		}
		time.Sleep(f.node.cfg.Timing.Lease / 2) // for its last datagram (rule P16)
		assert.Empty(t, f.slot(0).FormerOwners, "bucket 0: %+v", f.slot(0))
	})
}
