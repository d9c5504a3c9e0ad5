package leader

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// Restarts may take the quorum away, as when two of three agents restart at once. No lease is renewed then. So the
// agent that leaves last waits until every other node has a restart lease, too (P33).

// agentPresence is what the leader knows of one node's agent.
type agentPresence struct {
	node          cluster.Node
	voter, leader bool
	heard         bool // within the last lease
	expected      bool // not heard yet by a leader that is new, so it may run
	// leaving: the agent is about to end. covered: the node needs no further restart lease.
	leaving bool
	covered bool
}

// absent reports whether the node's vote is gone, or will be in a moment. A new leader has heard nobody
// yet, so silence counts only with a restart lease.
func (a agentPresence) absent() bool {
	return a.node.Failed || a.leaving || a.node.Restarting() && !a.heard
}

// assessRestarts reports whether restarts are about to take the quorum away, and whether a leaving agent still waits
// for a node to take a restart lease. A leader that leaves takes the quorum away for the time of an election.
func assessRestarts(all []agentPresence, voters int) (quorumEnds, uncovered bool) {
	var present int
	var restarts, leaderLeaves, waits bool
	for _, a := range all {
		if a.voter && !a.absent() {
			present++
		}
		restarts = restarts || a.absent() && a.node.Restarting()
		leaderLeaves = leaderLeaves || a.leader && a.leaving
		waits = waits || a.heard && a.leaving
		uncovered = uncovered || (a.heard || a.expected) && !a.node.Failed && !a.leaving && !a.covered
	}
	quorumEnds = restarts && (leaderLeaves || present < cluster.Majority(voters))
	return quorumEnds, quorumEnds && waits && uncovered
}

// restarts is assessRestarts for the cluster as it is now.
func (l *Leader) restarts(now time.Time) (quorumEnds, uncovered bool) {
	st := l.store.State()
	for _, n := range st.Nodes {
		if n.Restarting() { // the usual grant costs only this loop
			voters := cluster.Voters(l.store.Servers())
			return assessRestarts(l.leases.presence(now, st, voters, l.store.ServerID()), len(voters))
		}
	}
	return false, false
}

// presence lists all nodes. own is the leader's server id.
func (t *leaseTable) presence(now time.Time, st *cluster.State, voters []cluster.Server, own string) []agentPresence {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []agentPresence
	for name, n := range st.Nodes {
		a := agentPresence{node: n, leader: n.ServerID == own}
		a.voter = slices.ContainsFunc(voters, func(s cluster.Server) bool { return s.ID == n.ServerID })
		if e := t.nodes[name]; e != nil && e.serverID == n.ServerID {
			a.heard = now.Sub(e.lastHeard) < t.leaseOf(n)
			a.leaving = e.leaving
			a.covered = e.covered
		}
		a.expected = !a.heard && now.Sub(t.elected) < t.leaseOf(n)
		all = append(all, a)
	}
	return all
}

// uncover notes that a node gets a grant by which it gives up its restart lease.
func (t *leaseTable) uncover(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.nodes[node]; e != nil {
		e.covered = false
	}
}
