package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestBucketsThatNoMapOfThisClusterHasOpenedWaitForTheirReleaseP13(t *testing.T) {
	waits := func(f *nodeFixture) {
		f.t.Helper()
		web := f.kernel.Service("web")
		assert.Equal(f.t, "2-3", web.Own.Union(web.TakenOver).String(), "open")
		assert.Equal(f.t, "0", web.TakingOver.String(), "queued")
	}
	withNode(t, "the map of another cluster", func(f *nodeFixture) {
		f.store.History.Pin("0", "a")
		f.kernel.inherit(1000, "web", 3)
		f.kernel.LeaseEnd = time.Time{}
		f.start()
		waits(f)
	})
	withNode(t, "the claim of a node that has started alone", func(f *nodeFixture) {
		h := f.store.History
		h.Change("web", survives)
		h.Pin("0", "a")
		newest := h.State
		h.State = cluster.NewState()
		f.view = NewView(&growingLog{h.State, newest})
		f.kernel.inherit(newest.Index, "web", 0)
		f.start()
		f.claim(newest)
		assert.Equal(f.t, "0-3", f.kernel.Service("web").Own.String(), "claimed")
		assert.Equal(f.t, 1, len(f.Services()), "services")
		index, _, _ := f.kernel.MapIndex()
		testenv.Equal(f.t, 0, index, "the map that a later process would find")

		f.store.Change(func() { h.State = newest })
		f.claim(nil)
		waits(f)
	})
}

func TestAClaimantDrawsClientsAndForgetsThemWhenItYieldsU8S12(t *testing.T) {
	withNode(t, "unicast", func(f *nodeFixture) {
		f.kernel.MAC = spec.NodeMAC{2}
		f.changeService("web", func(v *cluster.Service) {
			survives(&v.Definition)
			v.Relay = cluster.Relay{Unicast: true, Since: 1}
		})
		f.start()
		f.pass(cleanupAgain + time.Second)
		f.kernel.forgotten()
		f.kernel.set(func() { f.kernel.Announced = nil })
		f.claim(f.store.State())
		f.pass(moment)
		f.kernel.set(func() { assert.Equal(f.t, []string{"web"}, f.kernel.Announced, "announced") })
		assert.Equal(f.t, "", f.kernel.forgotten(), "conntrack forgets")
		f.claim(nil)
		f.pass(moment)
		assert.Equal(f.t, "web 0-1", f.kernel.forgotten(), "conntrack forgets")
	})
}

func TestAFenceClosesAtOnceAndCostsNoFlowQ7(t *testing.T) {
	withNode(t, "on and off", func(f *nodeFixture) {
		f.start()
		f.kernel.forgotten()
		for _, step := range []struct {
			fenced bool
			open   string
		}{{fenced: true}, {fenced: false, open: "2-3"}} {
			f.Fence(step.fenced)
			f.pass(moment)
			assert.True(f.t, f.Fence(step.fenced), "done")
			assert.Equal(f.t, step.open, f.kernel.Service("web").Own.String(), "open")
			assert.Equal(f.t, "", f.kernel.forgotten(), "conntrack forgets")
		}
	})
}

func TestAPacketThatTheGuardHoldsPassesLaterS17(t *testing.T) {
	withNode(t, "the node may serve", func(f *nodeFixture) {
		f.start()
		f.Guard(true, true, false)
		f.pass(moment)
		f.kernel.queue([]spec.QueuedPacket{{ID: 7, Service: "web", Bucket: 2, Flow: flowOf(spec.TCP, "192.0.2.1:1"), Opens: true}})
		f.pass(moment)
		f.kernel.set(func() { assert.Equal(f.t, 0, len(f.kernel.Verdicts), "verdicts before") })
		f.Guard(true, true, true)
		f.pass(moment)
		f.kernel.set(func() { assert.Equal(f.t, map[spec.PacketID]spec.Verdict{7: spec.Pass}, f.kernel.Verdicts, "verdicts") })
	})
}
