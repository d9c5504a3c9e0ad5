package sim

import (
	"strings"
	"time"

	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// This file checks that a UDP flow leaves its node only for a reason that I3 names. The callers hold the lock of traffic.

// forget deletes a flow from a kernel's conntrack. In a draining bucket, that moves the flow. An owner only
// asks about it again, and goes on serving it (rule P24).
func (tm *trafficModel) forget(n *node, f flow) {
	t := tm.table(n)
	drains := t.answers(f.packet) && t.sets[f.service].Draining.Has(f.bucket)
	if drains && f.alive(time.Now()) {
		tm.lose(n, f, n)
	}
	delete(t.flows, f.flow)
}

// excuseForUDP has the reasons that apply to UDP alone.
func (tm *trafficModel) excuseForUDP(n *node, f flow) excuse {
	t, server := tm.table(n), tm.servers.of(n)
	movesUDP := t.state.Services[f.service].OnFail == cluster.OnFailMoveUDP
	closed := server.closed || n.mayActOn(server.closedUntil, f)
	failed := server.failing || n.mayActOn(server.failedUntil, f)
	blamed := n.newestState(t.state).Nodes[n.name].Cause(f.service).Row().Flows == cause.MoveUDP
	byUplink := strings.HasPrefix(n.newestState(t.state).Nodes[n.name].NotReady[f.service], cause.DetourText+bySecondUplink.By)
	away := tm.sim.checker.outageOf(n.i)
	unreachable := away.unmoved().After(f.began.Add(-sameOutage))
	idle := min(t.idle[f.service], time.Since(f.seen))
	yielded := !t.claims && time.Since(t.claimEnded) < tm.sim.timing.Lease
	switch {
	case closed, failed && movesUDP:
		return udpServerFailed
	case movesUDP && blamed && unreachable:
		return udpClientsFailed
	case movesUDP && blamed && byUplink: // see harmless for an uplink that is the only fault
		return udpUnprovenDetour
	case n.shutsDown.Load() && idle >= 5*time.Second:
		return udpIdleAtShutdown
	case tm.sim.isCalm():
		return noExcuse
	case f.claimed && yielded:
		return udpClaimEnded
	case declaredDead(n.newestState(t.state), n, f.index):
		return udpNodeDied
	}
	return noExcuse
}

// mayActOn reports whether the agent may still be giving up a flow for a failure that has ended. It lists the flows first.
func (n *node) mayActOn(ended time.Time, f flow) bool {
	lease := n.sim.timing.Lease
	return ended.After(f.began) && (time.Since(ended) < lease || n.stalls.within(lease))
}

// newestState is the state of the node's agent, which cleans conntrack before its kernel has the map.
func (n *node) newestState(ofKernel *cluster.State) *cluster.State {
	p := n.running()
	if p == nil || p.store.State().Index < ofKernel.Index {
		return ofKernel
	}
	return p.store.State()
}
