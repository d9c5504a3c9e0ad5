package handoff

import (
	"slices"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Role is what a node has to do with one bucket. It is unrelated to the role of an active node.
type Role int

// The roles. Not all that the map says is in the kernel at once: see desired.
const (
	none       Role = iota
	Own             // the node serves, and no other node has flows
	TakenOver       // the node serves, and former owners may still have flows
	TakingOver      // the node is the owner, but a former owner has not released the bucket yet
	Draining        // the node has given the bucket away, and may still have flows
)

// Share has a service's buckets by the role of one node.
type Share [Draining + 1]hashmode.Set

// roleOf is the role of a node by the map. An owner takes a bucket over when every former owner is known to have
// released it (P13). Reports of a release may come late or twice, because progress only rises.
func roleOf(slot cluster.Slot, node string, known protocol.ProgressOfAll) Role {
	switch {
	case slot.Owner != node && slot.Names(node):
		return Draining
	case slot.Owner != node:
		return none
	case !known.Released(slot):
		return TakingOver
	case len(slot.FormerOwners) > 0:
		return TakenOver
	}
	return Own
}

// shareOf sorts a service's buckets by the role of a node.
func shareOf(m cluster.Map, node string, known protocol.ProgressOfAll) Share {
	var share Share
	for run := range m.Runs() {
		if r := roleOf(run.Slot, node, known); r != none {
			share[r].AddRange(run.First, run.Last)
		}
	}
	return share
}

// Shares are the shares of all nodes that have a role, from one pass over the map.
func Shares(m cluster.Map, known protocol.ProgressOfAll) map[string]Share {
	found := map[string]*Share{}
	add := func(node string, r Role, run cluster.Run) {
		if found[node] == nil {
			found[node] = &Share{}
		}
		found[node][r].AddRange(run.First, run.Last)
	}
	for run := range m.Runs() {
		add(run.Owner, roleOf(run.Slot, run.Owner, known), run)
		for _, former := range slices.Concat(run.FormerOwners, run.Fenced) {
			if former != run.Owner {
				add(former, Draining, run)
			}
		}
	}
	all := map[string]Share{}
	for node, share := range found {
		all[node] = *share
	}
	return all
}
