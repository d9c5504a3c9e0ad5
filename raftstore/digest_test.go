package raftstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// rested waits until the node has summed up its state.
func (n *node) rested(t *testing.T) cluster.Digest {
	t.Helper()
	testenv.Eventually(t, "the digest of "+n.options.Name, func() bool { return n.Digest().Index > 0 })
	return n.Digest()
}

// Nodes with equal states have equal digests. One whose state is wrong gets the leader's, and still
// has it after a restart.
func TestAWrongStateIsReplaced(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	wrong := follower(nodes, leader)
	_, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n1", Out: true}})
	require.NoError(t, err)
	right := leader.rested(t)
	for _, n := range nodes {
		require.Equal(t, right, n.rested(t), "%s has the leader's digest", n.options.Name)
	}
	// A damaged disk: the operator's command is lost.
	other := *wrong.State()
	other.Nodes = map[string]cluster.Node{"n1": {Name: "n1"}}
	wrong.summed.Store(nil)
	wrong.publish(&other)
	require.NotEqual(t, right.Sum, wrong.rested(t).Sum, "the digest of another state")
	_, err = leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}})
	require.NoError(t, err)
	testenv.Eventually(t, "the state of the leader", func() bool { return wrong.FetchState(t.Context()) == nil })
	right = leader.rested(t)
	same := func() bool { return wrong.rested(t) == right }
	testenv.Eventually(t, "the same digest", same)
	wrong.stop()
	wrong.start()
	testenv.Eventually(t, "the same digest after a restart", same)
}
