package lease

import (
	"math/rand/v2"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// spreadFrom is the number of nodes from which on they spread their first requests to a new leader
// over the whole time between two renewals.
const spreadFrom = 32

// FollowLeader says which node leads. A new leader is asked for a lease soon: an election leaves little of the former
// leader's grants, and the next renewal may be a sixth of a lease away. If this node leads, ready says that it can
// grant leases.
//
// The more nodes there are, the longer each may wait before it asks: a leader that gets all requests at the same moment
// is late for all of them.
func (h *Holder) FollowLeader(lead cluster.Leadership, ready bool, nodes int) {
	known := lead.Self && ready || !lead.Self && lead.Addr != ""
	unchanged := lead.Term == h.followed.Term && lead.Addr == h.followed.Addr
	if !known || unchanged {
		return
	}
	h.followed = lead
	spread := h.timing.Renew * time.Duration(min(nodes, spreadFrom)) / spreadFrom
	time.AfterFunc(rand.N(1+spread), func() { protocol.Signal(h.newLeader) })
}
