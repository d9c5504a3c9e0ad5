package machine

import (
	"maps"
	"slices"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// FenceWarnings names the failed nodes that have missed a service's change to `quorum_loss: fence`. Such a node goes by
// the former value until it has reached the cluster, and no protocol can prevent that. fencedSince has the index of
// each change.
func FenceWarnings(st *cluster.State, fencedSince map[string]uint64, progress protocol.ProgressOfAll) []warning.Warning {
	nodes, services := map[string]bool{}, map[string]bool{}
	for service, since := range fencedSince {
		for name, n := range st.Nodes {
			if n.Failed && !n.Witness && lastSeenAt(n, progress) < since {
				nodes[name], services[service] = true, true
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	some := func(names map[string]bool) string { return words.Some(slices.Sorted(maps.Keys(names)), 8) }
	return []warning.Warning{
		warning.FenceMissed.New("%s may still take over %s without a quorum, because of a missed change to quorum_loss: fence", some(nodes), some(services)),
	}
}

// lastSeenAt returns the index of a failed node's newest state. A node may fail shortly before a change, and be declared
// dead after it. So the index of its death counts only if this process has heard nothing of it.
func lastSeenAt(n cluster.Node, progress protocol.ProgressOfAll) uint64 {
	if p, known := progress[n.Name]; known {
		return p.Applied
	}
	return n.Changed
}
