package sim

import (
	"slices"
	"time"
)

// This file finds out whether the buckets of a node that shuts down can move.

// watchShutdown notes when they cannot, until the machine is off.
func (v *traffic) watchShutdown(n *node) {
	w := v.world
	v.mu.Lock()
	v.table(n).becameLast = false
	v.mu.Unlock()
	for n.shutsDown.Load() && wait(w.timing.Lease/10, w.ended) == nil {
		quorum := w.reachesQuorum(n)
		v.mu.Lock()
		t := v.table(n)
		st := n.newestState(t.state)
		t.becameLast = t.becameLast || n.isLast(st, "web")
		for service := range st.Services {
			takes := func(o *node) bool {
				other, member := st.Nodes[o.name]
				return o != n && member && other.Serves(service)
			}
			if !quorum || !slices.ContainsFunc(w.all(), takes) {
				t.stuck[service] = time.Now()
			}
		}
		v.mu.Unlock()
	}
}

// reachesQuorum reports whether a node has a lease, and contact with a leader.
func (w *world) reachesQuorum(n *node) bool {
	leader, p := w.leader(), n.running()
	if leader == nil || p == nil || w.checker.leaseLeft(n.i) == 0 || n.kernel.answersAll() {
		return false
	}
	hears := leader == n || time.Since(p.store.LeaderHeard()) < w.timing.Lease
	w.network.mu.Lock()
	defer w.network.mu.Unlock()
	return hears && w.network.links[n.i][leader.i].cut == 0
}

// stranded reports whether a flow began after the node had found that no request was left, and its bucket could not
// move then. Before that look, the agent waits two leases for a quorum, and up to two for questions (rule P24).
func (t *table) stranded(f flow, lease time.Duration) bool {
	late := !t.requestsSeen.IsZero() && f.began.After(t.requestsSeen)
	return late && t.stuck[f.service].After(t.requestsSeen.Add(-4*lease))
}
