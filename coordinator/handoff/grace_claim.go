package handoff

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A claimant cannot write to the log. So it keeps its peer's grace by itself, and has the log follow later (rule G6).

// setClaim says that the node claims by a state, or with nil that it follows the map again.
func (g *graces) setClaim(claim *cluster.State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch peer := g.Store.State().Other(g.Node); {
	case claim != nil:
		g.silent, g.over = map[string]silence{claim.Other(g.Node).Name: {since: time.Now()}}, map[string]bool{}
	case g.claim == nil:
	case peer.Failed: // the claim is committed, and its clock goes on
		g.silent[peer.Name] = silence{peer.Changed, g.silent[peer.Name].since}
	default:
		g.over = nil
	}
	g.claim = claim
	protocol.Signal(g.wake)
}

func (g *graces) claims() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.claim != nil
}

// lookInClaim ends the graces that are over, and reports whether one still runs. The caller holds the lock.
func (g *graces) lookInClaim(sure bool) (waits bool) {
	for name, v := range g.claim.Services {
		switch {
		case v.Grace <= 0 || !g.claim.Claimable(v) || g.over[name]:
		case sure && g.expired(v, g.claim.Other(g.Node)):
			g.over[name] = true
			protocol.Signal(g.rewrite)
		default:
			waits = true
		}
	}
	return waits
}

// spares reports whether the peer's grace still runs in a claim.
func (g *graces) spares(service string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.over[service]
}

// accepted says that the kernel accepts connections by a claim, or has done so.
func (g *graces) accepted() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unlogged = true
	protocol.Signal(g.wake)
}

// beyondMap reports whether the node may have connections of which the log does not know.
func (g *graces) beyondMap() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.claim != nil || g.unlogged
}

// withClaimed is the state as if the log knew of them.
func (g *graces) withClaimed(st *cluster.State) *cluster.State {
	if g.beyondMap() {
		_, st = keepFlows(st, g.Node)
	}
	return st
}

// keepFlows returns the command that tells the log, and the state after it. That is the same one if none is needed.
func keepFlows(st *cluster.State, node string) (cluster.Command, *cluster.State) {
	c := cluster.Command{KeepFlows: &cluster.KeepFlows{Node: node}}
	if next, err := st.Apply(st.Index, 0, c); err == nil && next.Epoch != st.Epoch {
		return c, next
	}
	return c, st
}
