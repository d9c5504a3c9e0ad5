package leader

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestANodeWithAnotherState(t *testing.T) {
	var states stateTable
	states.begin()
	own := cluster.Digest{Index: 9, Sum: 1}
	for i, step := range []struct {
		node    string
		process int64
		state   cluster.Digest
		want    error
	}{
		{node: "b", process: 1, state: cluster.Digest{Index: 9, Sum: 1}},
		{node: "c", process: 1, state: cluster.Digest{Index: 8, Sum: 2}}, // it may only be behind
		{node: "c", process: 1, state: cluster.Digest{Index: 9, Sum: 2}, want: protocol.ErrStateDiffers},
		{node: "c", process: 1, want: protocol.ErrStateDiffers}, // it has fetched the state, and sums up
		{node: "c", process: 1, state: cluster.Digest{Index: 9, Sum: 1}},
		{node: "c", process: 1},
		{node: "c", process: 1, state: cluster.Digest{Index: 9, Sum: 2}, want: protocol.ErrStateDiffers},
		{node: "c", process: 2}, // its state changes, so it has no digest
		{node: "b", process: 1, state: cluster.Digest{Index: 9, Sum: 2}, want: errOutvoted},
	} {
		r := protocol.Renewal{Node: step.node, Process: step.process, State: step.state}
		assert.ErrorIs(t, states.check(own, r), step.want, "step %d", i)
	}
}
