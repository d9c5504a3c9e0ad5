package machine

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

func TestFenceWarningsNameNodesThatHaveMissedTheChange(t *testing.T) {
	const fencedAt = 10
	for name, c := range map[string]struct {
		node    cluster.Node
		applied uint64 // what the node has last reported; 0 if this process has not heard it
		warns   bool
	}{
		"it failed before the change":        {node: cluster.Node{Failed: true, Changed: 9}, applied: 8, warns: true},
		"it was declared dead after it":      {node: cluster.Node{Failed: true, Changed: 11}, applied: 9, warns: true},
		"it failed before this process":      {node: cluster.Node{Failed: true, Changed: 9}, warns: true},
		"it has applied the change":          {node: cluster.Node{Failed: true, Changed: 9}, applied: fencedAt},
		"it failed after it, and is unheard": {node: cluster.Node{Failed: true, Changed: 11}},
		"it runs":                            {node: cluster.Node{Changed: 2}, applied: 9},
		"it is a witness":                    {node: cluster.Node{Failed: true, Changed: 9, Witness: true}},
	} {
		st, progress := cluster.NewState(), protocol.ProgressOfAll{}
		c.node.Name = "b"
		st.Nodes["b"] = c.node
		if c.applied > 0 {
			progress["b"] = protocol.Progress{Applied: c.applied}
		}
		var want []string
		if c.warns {
			want = []string{"b may still take over web without a quorum, because of a missed change to quorum_loss: fence"}
		}
		got := FenceWarnings(st, map[string]uint64{"web": fencedAt, "mail": 1}, progress)
		assert.Equal(t, want, warning.Texts(got), name)
	}
}
