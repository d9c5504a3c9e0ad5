package handoff

import (
	"testing"
	"time"

	"earshot/coordinator/internal/view"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestBucketsThatNoMapOfThisClusterHasOpenedWaitForTheirReleaseP13(t *testing.T) {
	waits := func(s *liveScene) {
		s.t.Helper()
		web := s.kernel.Service("web")
		expect(s.t, "open", web.Own.Union(web.TakenOver).String(), "2-3")
		expect(s.t, "queued", web.TakingOver.String(), "0")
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
		expect(s.t, "claimed", s.kernel.Service("web").Own.String(), "0-3")
		expect(s.t, "services", len(s.Services()), 1)
		index, _, _ := s.kernel.MapIndex()
		expect(s.t, "the map that a later process would find", index, 0)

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
		s.kernel.set(func() { expect(s.t, "announced", s.kernel.Announced, []string{"web"}) })
		expect(s.t, "conntrack forgets", s.kernel.forgotten(), "")
		s.claim(nil)
		s.pass(moment)
		expect(s.t, "conntrack forgets", s.kernel.forgotten(), "web 0-1")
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
			expect(s.t, "done", s.Fence(step.on), true)
			expect(s.t, "open", s.kernel.Service("web").Own.String(), step.open)
			expect(s.t, "conntrack forgets", s.kernel.forgotten(), "")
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
		s.kernel.set(func() { expect(s.t, "verdicts before", len(s.kernel.Verdicts), 0) })
		s.Guard(true, true, true)
		s.pass(moment)
		s.kernel.set(func() { expect(s.t, "verdicts", s.kernel.Verdicts, map[spec.PacketID]spec.Verdict{7: spec.Pass}) })
	})
}
