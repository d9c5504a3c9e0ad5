package sim

import (
	"slices"
	"time"
)

// This file finds out whether the buckets of a node that shuts down can move.

// watchShutdown notes when they cannot, until the machine is off.
func (tm *trafficModel) watchShutdown(n *node) {
	sim := tm.sim
	tm.mu.Lock()
	tm.table(n).becameLast = false
	tm.mu.Unlock()
	for n.shutsDown.Load() && wait(sim.timing.Lease/10, sim.ended) == nil {
		quorum := sim.reachesQuorum(n)
		tm.mu.Lock()
		t := tm.table(n)
		st := n.newestState(t.state)
		t.becameLast = t.becameLast || n.isLast(st, "web")
		for service := range st.Services {
			takes := func(o *node) bool {
				other, member := st.Nodes[o.name]
				return o != n && member && other.Serves(service)
			}
			if !quorum || !slices.ContainsFunc(sim.all(), takes) {
				t.stuck[service] = time.Now()
			}
		}
		tm.mu.Unlock()
	}
}

// reachesQuorum reports whether a node has a lease, and contact with a leader.
func (sim *simCluster) reachesQuorum(n *node) bool {
	leader, p := sim.leader(), n.running()
	if leader == nil || p == nil || sim.checker.leaseLeft(n.i) == 0 || n.kernel.answersAll() {
		return false
	}
	hears := leader == n || time.Since(p.store.LeaderHeard()) < sim.timing.Lease
	sim.network.mu.Lock()
	defer sim.network.mu.Unlock()
	return hears && sim.network.links[n.i][leader.i].cut == 0
}

// stranded reports whether a flow began after the node had found that no request was left, and its bucket could not
// move then. Before that look, the agent waits two leases for a quorum, and up to two for questions (rule P24).
func (t *conntrackTable) stranded(f flow, lease time.Duration) bool {
	late := !t.requestsSeen.IsZero() && f.began.After(t.requestsSeen)
	return late && t.stuck[f.service].After(t.requestsSeen.Add(-4*lease))
}
