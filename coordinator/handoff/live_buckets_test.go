package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/internal/view"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestBucketsThatNoMapOfThisClusterHasOpenedWaitForTheirReleaseP13(t *testing.T) {
	waits := func(s *liveScene) {
		s.t.Helper()
		web := s.kernel.Service("web")
		assert.Equal(s.t, "2-3", web.Own.Union(web.TakenOver).String(), "open")
		assert.Equal(s.t, "0", web.TakingOver.String(), "queued")
	}
	live(t, "the map of another cluster", func(s *liveScene) {
		s.store.History.Pin("0", "a")
		s.kernel.inherit(1000, "web", 3)
		s.kernel.LeaseEnd = time.Time{}
		s.start()
		waits(s)
	})
	live(t, "the claim of a node that has started alone", func(s *liveScene) {
		h := s.store.History
		h.Change("web", survives)
		h.Pin("0", "a")
		newest := h.State
		h.State = cluster.NewState()
		s.view = view.New(&growingLog{h.State, newest})
		s.kernel.inherit(newest.Index, "web", 0)
		s.start()
		s.claim(newest)
		assert.Equal(s.t, "0-3", s.kernel.Service("web").Own.String(), "claimed")
		assert.Equal(s.t, 1, len(s.Services()), "services")
		index, _, _ := s.kernel.MapIndex()
		testenv.Equal(s.t, 0, index, "the map that a later process would find")

		s.store.Change(func() { h.State = newest })
		s.claim(nil)
		waits(s)
	})
}

func TestAClaimantDrawsClientsAndForgetsThemWhenItYieldsU8S12(t *testing.T) {
	live(t, "unicast", func(s *liveScene) {
		s.kernel.MAC = spec.NodeMAC{2}
		s.changeService("web", func(v *cluster.Service) {
			survives(&v.Definition)
			v.Relay = cluster.Relay{Unicast: true, Since: 1}
		})
		s.start()
		s.pass(cleanupAgain + time.Second)
		s.kernel.forgotten()
		s.kernel.set(func() { s.kernel.Announced = nil })
		s.claim(s.store.State())
		s.pass(moment)
		s.kernel.set(func() { assert.Equal(s.t, []string{"web"}, s.kernel.Announced, "announced") })
		assert.Equal(s.t, "", s.kernel.forgotten(), "conntrack forgets")
		s.claim(nil)
		s.pass(moment)
		assert.Equal(s.t, "web 0-1", s.kernel.forgotten(), "conntrack forgets")
	})
}

func TestAFenceClosesAtOnceAndCostsNoFlowQ7(t *testing.T) {
	live(t, "on and off", func(s *liveScene) {
		s.start()
		s.kernel.forgotten()
		for _, step := range []struct {
			on   bool
			open string
		}{{true, ""}, {false, "2-3"}} {
			s.Fence(step.on)
			s.pass(moment)
			assert.True(s.t, s.Fence(step.on), "done")
			assert.Equal(s.t, step.open, s.kernel.Service("web").Own.String(), "open")
			assert.Equal(s.t, "", s.kernel.forgotten(), "conntrack forgets")
		}
	})
}

func TestAPacketThatTheGuardHoldsPassesLaterS17(t *testing.T) {
	live(t, "the node may serve", func(s *liveScene) {
		s.start()
		s.Guard(true, true, false)
		s.pass(moment)
		s.kernel.queue([]spec.QueuedPacket{{ID: 7, Service: "web", Bucket: 2, Flow: flowOf(spec.TCP, "192.0.2.1:1"), Opens: true}})
		s.pass(moment)
		s.kernel.set(func() { assert.Equal(s.t, 0, len(s.kernel.Verdicts), "verdicts before") })
		s.Guard(true, true, true)
		s.pass(moment)
		s.kernel.set(func() { assert.Equal(s.t, map[spec.PacketID]spec.Verdict{7: spec.Pass}, s.kernel.Verdicts, "verdicts") })
	})
}
