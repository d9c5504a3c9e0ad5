package handoff

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
	return newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{}), h, kernel
}

func TestTheFenceIsDoneOnlyWhenTheKernelHasItQ7(t *testing.T) {
	n, h, _ := mixedSite(t)
	write := func(wantOfDB string) (done func()) {
		t.Helper()
		unfenced := desired(h.State, "a", localFacts{})
		rs, done := n.shared.fence.over(h.State, unfenced)
		assert.Equal(t, desired(h.State, "a", localFacts{}), unfenced, "what all other parts go by")
		for name, want := range map[string]string{"web": "0-3", "db": wantOfDB} {
			assert.Equal(t, want, setsOf(rs, spec.Service.Concerned)[name].String(), name)
			assert.Equal(t, want == "", n.shared.fence.closes(h.State.Services[name]), name+" has lost its lease")
		}
		return done
	}
	n.Fence(false)
	assert.Equal(t, 0, len(n.shared.guard.changed), "writes for a fence that stays off")
	older := write("0-3")
	for range 100 { // the order of a map must not matter
		assert.False(t, n.Fence(true), "done before a write")
	}
	older()
	assert.False(t, n.Fence(true), "done by a write that began before")
	write("")()
	assert.True(t, n.Fence(true), "done by the next one")

	older = write("")
	assert.True(t, n.Fence(false), "lifted")
	older()
	assert.False(t, n.Fence(true), "done by the write of an earlier fence")

	h.Change("db", survives)
	assert.True(t, n.Fence(true), "done with nothing to close")
}
