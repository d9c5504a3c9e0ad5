package handoff

import (
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func survives(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive }

// mixedSite is node a with all buckets of web, which survives, and of db, which needs a quorum.
func mixedSite(t *testing.T) (*Node, *coordtest.History, *coordtest.ModelKernel) {
	h, kernel := coordtest.NewHistory(t), &coordtest.ModelKernel{}
	h.Join("a", 1)
	h.Define("web", 4)
	h.Define("db", 4)
	h.Change("web", survives)
	h.Replan()
	return newNode("a", protocol.Timing{}, h, kernel, &surroundings{}), h, kernel
}

func TestTheFenceIsDoneOnlyWhenTheKernelHasItQ7(t *testing.T) {
	n, h, _ := mixedSite(t)
	write := func(wantOfDB string) (done func()) {
		t.Helper()
		unfenced := desired(h.State, "a", localFacts{})
		rs, done := n.shared.fence.over(h.State, unfenced)
		expect(t, "what all other parts go by", unfenced, desired(h.State, "a", localFacts{}))
		for name, want := range map[string]string{"web": "0-3", "db": wantOfDB} {
			expect(t, name, setsOf(rs, spec.Service.Heard)[name].String(), want)
			expect(t, name+" has lost its lease", n.shared.fence.closes(h.State.Services[name]), want == "")
		}
		return done
	}
	n.Fence(false)
	expect(t, "writes for a fence that stays off", len(n.shared.guard.changed), 0)
	older := write("0-3")
	for range 100 { // the order of a map must not matter
		expect(t, "done before a write", n.Fence(true), false)
	}
	older()
	expect(t, "done by a write that began before", n.Fence(true), false)
	write("")()
	expect(t, "done by the next one", n.Fence(true), true)

	older = write("")
	expect(t, "lifted", n.Fence(false), true)
	older()
	expect(t, "done by the write of an earlier fence", n.Fence(true), false)

	h.Change("db", survives)
	expect(t, "done with nothing to close", n.Fence(true), true)
}
