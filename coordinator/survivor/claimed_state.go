package survivor

import (
	"maps"
	"slices"
	"strings"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// asIfCommitted is the state as if the node's claim were entered. A last node shows no move in the services that it leaves alone.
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

func withClaim(st *cluster.State, node string) *cluster.State {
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
		if st.ClaimableBy(node, v) && v.Allows(node) && !v.OneActive() {
			delete(self.NotReady, name)
		}
	}
	ready := *st
	ready.Nodes = maps.Clone(st.Nodes)
	ready.Nodes[node] = self
	return &ready
}

// Silent names the members that a claimant does without, separated by commas.
func Silent(st *cluster.State, node string) string {
	if st.OfTwo(node) {
		return st.Other(node).Name
	}
	others := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return name == node })
	return strings.Join(others, ", ")
}
