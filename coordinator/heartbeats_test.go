package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A node goes on asking a leader that has died, until it knows that. If these requests counted as
// confirmations, the next leader would wait for leases that nobody got (rule P6).
func TestRequestsToADeadLeaderDoNotConfirmIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := threeNodes(t)
		lead := cluster.Leadership{Term: coordtest.Term, Addr: "b:7440", ServerID: store.State().Nodes["b"].ServerID}
		store.Change(func() { store.Lead = lead })
		require.True(t, c.Confirm(lead.Term, lead.ServerID), "the leader is not confirmed")
		time.Sleep(100 * time.Millisecond)
		assert.Zero(t, c.node.Renewal().Confirms, "the term that the request confirms")
		store.Elect()
		a, err := c.node.voter.Answer(protocol.Probe{Term: lead.Term + 1, Leader: "c", Before: true})
		if err != nil || a.Before == nil || *a.Before != 100*time.Millisecond {
			t.Errorf("last confirmed %v ago, %v", a.Before, err)
		}
	})
}
