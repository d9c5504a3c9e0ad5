package plan

import (
	"slices"

	"earshot/coordinator/leader/role"
	"earshot/raftstore/cluster"
)

// Awaited reports whether clients may be waiting for a node to apply a newer map. Only then is a slow disk a reason to
// declare the node dead (P5). applied is the index of the node's map, and had is that state, or nil if it is unknown.
//
// Nobody waits in a plain handoff between working nodes: the former owner goes on serving until all nodes that take
// part have the map. All other changes of the node's buckets count as awaited: a death, a former owner that cannot
// serve or restarts, or a move by hand before the last drain has ended.
func Awaited(st, had *cluster.State, node string, applied uint64) bool {
	members := false // a node may have died
	for name, n := range st.Nodes {
		arrived := !n.Failed && had != nil && (had.Nodes[name].Failed || had.Nodes[name].Name == "")
		members = members || n.Changed > applied && !arrived
	}
	for name, v := range st.Services {
		for run := range v.Map.Runs() {
			// Any node may relay the frames of any bucket (U4).
			if run.Owner != node && !slices.Contains(run.FormerOwners, node) && !v.RelaysByMap(applied) {
				continue
			}
			// With one active node, clients wait for each step of a move.
			if v.OneActive() && (run.MovedAt > applied || had == nil || role.ActiveNode(had, name) != role.ActiveNode(st, name)) {
				return true
			}
			if members || v.Remapped > applied || run.MovedAt > applied && !plainHandoff(st, had, name, run, node) {
				return true
			}
		}
	}
	return false
}

// plainHandoff reports whether a former owner of a run still serves it while the given node lacks the map that moved
// it.
func plainHandoff(st, had *cluster.State, service string, run cluster.Run, node string) bool {
	for _, name := range run.FormerOwners {
		if _, notReady := st.Nodes[name].NotReady[service]; notReady || st.Nodes[name].Restarting() {
			return false
		}
	}
	switch {
	case run.Pin == "": // the plan has waited for the end of the move before (P15); an operator need not
		return len(run.FormerOwners) > 0
	case len(run.FormerOwners) != 1:
		return false
	case run.FormerOwners[0] != node:
		return true
	}
	if had == nil {
		return false
	}
	owned := 0 // it may have missed the map that gave it the buckets, too
	for before := range had.Services[service].Map.Between(run.First, run.Last) {
		if before.Owner == node {
			owned += before.Len()
		}
	}
	return owned == run.Len()
}
