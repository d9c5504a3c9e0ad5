package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

func TestLastNodeIsOnlyForEqualPeers(t *testing.T) {
	all, _, err := ParseService("web", []string{"address: 192.0.2.20/24", "interface: eth9", "quorum_loss: last_node"})
	require.NoError(t, err)
	one, _, err := Change(all, []string{"active=one"})
	require.NoError(t, err)
	require.Equal(t, cluster.QuorumLossFence, one.QuorumLoss)
	undone, _, err := Change(one, servicetext.Undo(&all, &one)[4:])
	assert.NoError(t, err)
	assert.Equal(t, cluster.QuorumLossLastNode, undone.QuorumLoss)
	_, _, err = Change(one, []string{"quorum_loss=last_node"})
	assert.ErrorContains(t, err, "does not go with active: one", "both")
}
