package survivor

import (
	"maps"
	"slices"
	"strings"

	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// asIfCommitted returns the state as if a leader had committed the node's claim. The services that a last node does not
// claim stay as they are.
func asIfCommitted(st *cluster.State, node string) *cluster.State {
	after := *withClaim(st, node)
	if st.OfTwo(node) {
		return &after
	}
	after.Services = maps.Clone(after.Services)
	for name, v := range st.Services {
		if !st.ClaimableBy(node, v) {
			after.Services[name] = v
		}
	}
	return &after
}

// withClaim applies the commands by which a leader would commit the node's claim.
func withClaim(st *cluster.State, node string) *cluster.State {
	const term = 1 // any term will do: the commands never reach a log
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

// readyForClaimed returns a state in which the node is ready for the services that it claims. A claim takes their
// buckets whatever the log says of the node's readiness.
func readyForClaimed(st *cluster.State, node string) *cluster.State {
	self := st.Nodes[node]
	self.NotReady = maps.Clone(self.NotReady)
	for name, v := range st.Services {
		if st.ClaimableBy(node, v) && v.Allows(node) && !v.OneActive() {
			delete(self.NotReady, name)
		}
	}
	ready := *st
	ready.Nodes = maps.Clone(st.Nodes)
	ready.Nodes[node] = self
	return &ready
}

// ClaimedFor names the members whose place a claim of the node takes, separated by commas.
func ClaimedFor(st *cluster.State, node string) string {
	if st.OfTwo(node) {
		return st.Other(node).Name
	}
	others := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return name == node })
	return strings.Join(others, ", ")
}
