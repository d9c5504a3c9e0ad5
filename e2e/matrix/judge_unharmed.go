package main

import (
	"cmp"
	"slices"
	"time"
)

// unharmed: no connection of a working node breaks, no client changes its node without a fault or a command, and the mode
// stays while the cluster MAC works.
func (t *trial) unharmed() {
	mayFallBack := t.cell.event().losesClusterMAC && hitsAll(t.cell) && t.cell.Course != passes
	if t.Unicast && hasClusterMAC(t.cell) && !mayFallBack {
		t.find(needlessFallback, len(t.steps)-1, "the service has mac_mode: unicast")
	}
	end := t.worlds[len(t.worlds)-1]
	for _, s := range t.Sessions {
		isLost := s.Fate == broken || s.Fate == silent && end.mayServe(s.Node) && !end.isDisturbed()
		if isLost && !t.mayLose(s.Node, s.Opened, s.Ended) {
			t.find(brokenConnection, t.phaseAt(s.Ended), "a connection to %s is %s at %.1f s", s.Node, s.Fate, s.Ended.Seconds())
		}
	}
	for _, m := range t.moves() {
		isNeeded := t.hasReasonToMove(m.at)
		if t.cell.service().oneActive {
			isNeeded = t.mayLose(m.from, m.since, m.at)
		}
		if !isNeeded {
			t.find(needlessMove, t.phaseAt(m.at), "clients of %s are with %s at %.1f s", m.from, m.to, m.at.Seconds())
		}
	}
}

// A clientMove is a client's first answer from another node.
type clientMove struct {
	from, to string
	// since is when the former node began to serve the client.
	since, at time.Duration
}

func (t *trial) moves() (all []clientMove) {
	served := slices.DeleteFunc(slices.Clone(t.Attempts), attempt.failed)
	slices.SortFunc(served, func(a, b attempt) int { return cmp.Compare(a.At+a.Took, b.At+b.Took) })
	latest := map[int]clientMove{}
	for _, a := range served {
		former := latest[a.Client]
		if former.to == a.Node {
			continue
		}
		m := clientMove{from: former.to, to: a.Node, since: former.at, at: a.At + a.Took}
		latest[a.Client] = m
		if m.from != "" {
			all = append(all, m)
		}
	}
	return all
}

// hasReasonToMove is for equal peers. There a move breaks nothing, and a share returns long after its fault.
func (t *trial) hasReasonToMove(at time.Duration) bool {
	for i := range t.phaseAt(at) + 1 {
		if t.worlds[i].isDisturbed() || isCommand(t.steps[i].kind) {
			return true
		}
	}
	return t.cell.event().delaysClients && t.count(0, at, attempt.isLate) > 0
}

// mayLose reports whether I3 lets a node lose its connections, or its role, between two times.
func (t *trial) mayLose(node string, from, to time.Duration) bool {
	for i := t.phaseAt(from); i <= t.phaseAt(to); i++ {
		e := t.worlds[i].effectOn(node)
		if e.has(losesSockets) || e.has(serverFails) || e.any(cutOff) && t.outlastsGrace(i, node, to) {
			return true
		}
		if t.cell.service().oneActive && t.mayLoseRole(i, node, from, to) {
			return true
		}
	}
	return false
}

// mayLoseRole has the further reasons of an active node, whose connections end with each move.
func (t *trial) mayLoseRole(i int, node string, from, to time.Duration) bool {
	e := t.worlds[i].effectOn(node)
	switch {
	case isCommand(t.steps[i].kind) && !t.Phases[i].isRefused(), t.isPinnedBack(i, node):
		return true
	case e.has(checkFails), t.awaitsCheck(i, node, from):
		return true
	}
	// Without a grace, one lost lease moves the role.
	return e.has(impaired) && (t.cell.service().grace == 0 || t.cell.Target != allNodes && t.outlastsGrace(i, node, to))
}

// outlastsGrace reports that a node's fault has lasted for the grace by some time. A grace does not run while all nodes
// have the same fault.
func (t *trial) outlastsGrace(i int, node string, by time.Duration) bool {
	w := t.worlds[i]
	if i+1 < len(t.Phases) { // the fault lasts until its repair is complete
		by = min(by, t.Phases[i+1].Changed)
	}
	isAlone := t.cell.Target != allNodes || w.someoneMayServe(node)
	return isAlone && by-w.since[node] >= t.cell.service().grace
}

// awaitsCheck reports that a node's server has been repaired so shortly before a time that its check may still fail.
func (t *trial) awaitsCheck(i int, node string, at time.Duration) bool {
	return t.steps[i].kind == ends && t.worlds[i-1].effectOn(node).has(checkFails) && at < t.Phases[i].Changed+t.cell.bound()
}

// isPinnedBack reports that the pinned node is back from its boot, and may take the role from another one.
func (t *trial) isPinnedBack(i int, node string) bool {
	const boot = 2
	return t.cell.Course == atBoot && t.cell.Role == active && i >= boot && t.Phases[boot].Nodes[0] != node
}
