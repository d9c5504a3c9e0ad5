package handoff

import (
	"maps"
	"slices"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// releasedBy is what a node has released of all that it gave away, if its kernel does what o says (P13). The result
// names a map up to which all is released, and later handoffs one by one.
//
// A bucket that is still open may have gone to another node before it went to its present owner. That node may not know
// of the second move, and would take the bucket over as soon as the first move is released. It is among the former
// owners (P12), unless it is dead. So nothing is released that this node ever gave to it before the second move.
func releasedBy(st *cluster.State, node string, o openBuckets) protocol.Progress {
	released := protocol.Progress{Released: st.Index}
	open := map[protocol.Handoff]bool{}
	passedOn := map[string]uint64{} // for each node in between: when it lost the last such bucket
	for name, v := range st.Services {
		for run := range v.Map.Of(hashmode.UnionOf(o.open[name], o.queued[name])) {
			if run.Owner == node {
				continue
			}
			open[protocol.HandoffOf(run.Slot)] = true
			released.Released = min(released.Released, run.MovedAt-1)
			for _, other := range run.FormerOwners {
				if other != node {
					released.Released, passedOn[other] = 0, max(passedOn[other], run.MovedAt)
				}
			}
		}
	}
	if len(open) == 0 {
		return released
	}
	later := map[protocol.Handoff]bool{}
	for _, v := range st.Services {
		for run := range v.Map.Runs() {
			h := protocol.HandoffOf(run.Slot)
			closedHere := slices.Contains(run.FormerOwners, node) && !open[h]
			if closedHere && run.MovedAt > released.Released && run.MovedAt >= passedOn[run.Owner] {
				later[h] = true
			}
		}
	}
	released.ReleasedLater = slices.SortedFunc(maps.Keys(later), protocol.Handoff.Compare)
	return released
}

// releasedBeside is the part of a node's releases that concerns none of the given buckets. It names each handoff,
// because an index would stand for all earlier handoffs.
func releasedBeside(st *cluster.State, node string, all protocol.Progress, buckets bucketSets) protocol.Progress {
	released := map[protocol.Handoff]bool{}
	for _, v := range st.Services {
		for run := range v.Map.Runs() {
			if slices.Contains(run.FormerOwners, node) && hasReleased(node, all, run.Slot) {
				released[protocol.HandoffOf(run.Slot)] = true
			}
		}
	}
	for name, v := range st.Services {
		for run := range v.Map.Of(buckets[name]) {
			delete(released, protocol.HandoffOf(run.Slot))
		}
	}
	return protocol.Progress{ReleasedLater: slices.SortedFunc(maps.Keys(released), protocol.Handoff.Compare)}
}
