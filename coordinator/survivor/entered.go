package survivor

import (
	"maps"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// entered is the state as if the node's claim were entered.
func entered(st *cluster.State, node string) *cluster.State {
	const term = 1 // of the commands, which only this function carries out
	st = readyForClaimed(st, node)
	for {
		c, needed := plan.EnterClaim(st, node, term)
		if !needed {
			return st
		}
		next, err := st.Apply(st.Index, term, c)
		if err != nil {
			return st
		}
		st = next
	}
}

// readyForClaimed has the node ready for the services whose buckets a claim takes whatever the log says of it.
func readyForClaimed(st *cluster.State, node string) *cluster.State {
	self := st.Nodes[node]
	self.NotReady = maps.Clone(self.NotReady)
	for name, v := range st.Services {
		if st.Claimable(v) && v.Allows(node) && !v.OneActive() {
			delete(self.NotReady, name)
		}
	}
	ready := *st
	ready.Nodes = maps.Clone(st.Nodes)
	ready.Nodes[node] = self
	return &ready
}
