package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/servicetext"
	"earshot/raftstore/cluster"
)

func TestLastNodeIsOnlyForEqualPeers(t *testing.T) {
	all, _, err := ParseService("web", []string{"address: 192.0.2.20/24", "interface: eth9", "quorum_loss: last_node"})
	require.NoError(t, err)
	one, _, err := Change(all, []string{"active=one"})
	if err != nil || one.QuorumLoss != cluster.QuorumLossFence {
		t.Fatalf("with active=one: %q, %v", one.QuorumLoss, err)
	}
	undone, _, err := Change(one, servicetext.Undo(&all, &one)[4:])
	if err != nil || undone.QuorumLoss != cluster.QuorumLossLastNode {
		t.Errorf("after the undo: %q, %v", undone.QuorumLoss, err)
	}
	_, _, err = Change(one, []string{"quorum_loss=last_node"})
	assert.ErrorContains(t, err, "does not go with active: one", "both")
}
