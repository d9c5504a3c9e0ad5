package survivor

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/grid"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// lastNode is the protocol for `quorum_loss: last_node`, by which any node of a larger cluster may claim. It reads the
// network and the other parts of the agent, has its lastNodeMonitor judge what it hears, and acts on the result.
type lastNode struct {
	*localNode
	claim      *claim
	sendBeacon func()

	mu         sync.Mutex // guards the next two fields; its holder calls no other part
	monitor    lastNodeMonitor
	heldBackAt time.Time // when noLastNode last refused a lease; zero if it has allowed one since

	unarmed unarmedTimer

	woken   chan struct{} // has Run take a step at once
	resting atomic.Bool   // the next step is far off
	isLast  atomic.Bool   // no node has given a sign of service for a while

	// Only Run uses these.
	leaselessAt time.Time // when the node last had no ordinary lease
	allHeardAt  time.Time // when it last heard all its peers
	probedAt    time.Time
}

func newLastNode(node *localNode, claim *claim, sendBeacon func()) *lastNode {
	return &lastNode{
		localNode: node, claim: claim, sendBeacon: sendBeacon, woken: make(chan struct{}, 1),
		monitor: lastNodeMonitor{lease: node.Timing.Lease, interval: node.Timing.Renew, peers: map[string]peerStatus{}},
	}
}

// step reads the network, sends a beacon, and advances the claim. It returns the time until the next step.
func (l *lastNode) step(ctx context.Context) time.Duration {
	now := l.readBeacons()
	if !l.claim.claims() && l.Lease.Left(now) > 0 {
		return l.stepWithLease(now)
	}
	l.collectFacts(now)
	l.sendBeacon()
	l.updateGuard(now)
	l.claim.advance(ctx, now)
	l.updateGuard(now) // the claim may have begun or ended
	l.probeIfDue(now)
	return l.Timing.Renew
}

// maySplit reports that this node claims, or that a node that counts as failed may claim. Then the next beacon can end
// a split brain, and must be read at once (L7).
func (l *lastNode) maySplit() bool {
	failed := func(n cluster.Node) bool { return n.Failed }
	return l.claim.claims() || slices.ContainsFunc(l.view.Load().state.Rivals(l.Node), failed)
}

// stepWithLease is the step of a node with an ordinary lease. While a peer claims, the node sends beacons, which make
// that peer yield (L7). It also does so after it got the lease, for a claim that it may have missed (L4). Otherwise it
// rests.
func (l *lastNode) stepWithLease(now time.Time) time.Duration {
	l.isLast.Store(false)
	l.watchClients(false)
	l.Kernel.Guard(false, false, false)
	l.arm(now)
	l.mu.Lock()
	contested := l.monitor.anyPeer(func(_ string, peer peerStatus) bool { return peer.claims })
	justBegun := now.Sub(l.leaselessAt) < l.monitor.noticePeriod()
	l.mu.Unlock()
	// A claimant whose link only sends draws the clients of a unicast address to itself. Win them back.
	if contested && now.Sub(l.addressesAnnouncedAt) >= l.Timing.Lease && l.hasUnicast() {
		l.addressesAnnouncedAt = now
		l.Kernel.AnnounceAgain()
	}
	if contested || justBegun {
		l.sendBeacon()
		return l.Timing.Renew
	}
	if l.Lease.Left(now) < l.Timing.Lease*3/5 {
		return l.Timing.Renew
	}
	l.resting.Store(true)
	return grid.Near(time.Second)
}

// wake ends the rest of a node with a lease.
func (l *lastNode) wake() {
	if !l.view.Load().mayBeLast {
		return
	}
	wasResting := l.resting.Swap(false)
	if wasResting {
		protocol.Signal(l.woken)
	}
}

// readBeacons reads all beacons. It returns the time from before the reading, for which the silence is certain.
func (l *lastNode) readBeacons() (now time.Time) {
	now = time.Now()
	leaseEnd := l.Neighbours.OrdinaryLeaseEnd()
	l.mu.Lock()
	l.monitor.wake(now, leaseEnd)
	l.mu.Unlock()
	l.Neighbours.Poll()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.monitor.noteRead(time.Now())
	return now
}

// collectFacts gives the monitor the facts of a node without an ordinary lease, and has it judge them.
func (l *lastNode) collectFacts(now time.Time) {
	l.leaselessAt = now
	leaderHeard := protocol.Latest(l.Store.LeaderHeard(), when(l.Store.Leadership().Self, now))
	answered := l.Wire.KernelAnswered()
	served, repeated := l.Neighbours.Overheard()
	able := l.ability(now)
	// Only a claimant watches for clients: the watch opens sockets, which an ordinary failover must not wait for.
	clients := l.watchClients(l.claim.claims())
	select {
	case <-l.Kernel.Held():
		clients = true
	default:
	}
	voters := cluster.Voters(l.Store.Servers())

	l.mu.Lock()
	defer l.mu.Unlock()
	m := &l.monitor
	m.self = l.Neighbours.ServerID()
	m.own.ability = able
	m.own.index = l.view.Load().state.Index
	m.noteQuorum(leaderHeard)
	if answered {
		m.hearKernel(now)
	}
	m.overhear(served, repeated)
	m.hearClients(now, clients)
	m.judge(now, voters)
	// A stall of this node starts the quiet period again, but brings no peer back.
	stillLast := l.isLast.Load() && now.Sub(m.lastService()) >= m.quietPeriod()
	l.isLast.Store(m.isQuiet(now) || stillLast)
}

// ability returns which services this node could take over as the last one (L3).
func (l *lastNode) ability(now time.Time) ability {
	if !l.Store.Armed() || !l.canServe() {
		return unable
	}
	if l.claim.claims() && l.Failing != nil && l.Failing() {
		l.claim.failedAt = now
	}
	// Only another claim could show that the fault is over, so the node ranks lower for a hold-down (H5).
	if now.Sub(l.claim.failedAt) < cause.Handshakes.Row().HoldDown.First {
		return servesSome
	}
	st := l.view.Load().state
	notReady, _ := l.Ready.NotReady()
	for name := range notReady {
		if st.ClaimableBy(l.Node, st.Services[name]) {
			return servesSome
		}
	}
	return servesAll
}

// updateGuard has the kernel reset no connection until the claim has reached clients. A node that hears nobody may be
// the one that is cut off (S17).
func (l *lastNode) updateGuard(now time.Time) {
	served, _ := l.claim.serves()
	begun := served != nil
	agentEnds := l.agentEnds.Load()
	l.mu.Lock()
	l.monitor.noteClaim(now, begun)
	guarded := l.monitor.guards(now)
	l.mu.Unlock()
	l.Kernel.Guard(guarded && !agentEnds, true, false)
}

// probeIfDue probes whether any kernel still has a lease (S15). Only the node that is about to claim does so, because
// switches limit the rate of the replies. It probes in each step while it has just begun to hear clients: its port may
// have opened.
func (l *lastNode) probeIfDue(now time.Time) {
	l.mu.Lock()
	m := &l.monitor
	wanted := m.own.claims || m.own.ability > unable && now.Sub(m.quietSince) >= m.lease
	hurries := m.own.claims && !m.firstClient.IsZero() && !m.reachesClients(now)
	l.mu.Unlock()
	due := hurries || now.Sub(l.probedAt) >= slowProbeInterval
	if wanted && due {
		l.probedAt = now
		l.probe(true)
	}
}
