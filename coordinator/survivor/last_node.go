package survivor

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/grid"
	"earshot/raftstore/cluster"
)

// With `quorum_loss: last_node`, any node may claim. This file gives the minority its facts, and claim.go acts on them
// as it does for one of two.

// lastNode is the protocol of a node that is not one of two. It goes by the minority.
type lastNode struct {
	*localNode
	claim      *claim
	sendBeacon func()

	mu         sync.Mutex // guards what follows; whoever has it calls no other part
	monitor    lastNodeMonitor
	heldBackAt time.Time // see HoldsBack

	unarmed unarmedTimer

	woken   chan struct{}
	resting atomic.Bool // the next step is far off
	isLast  atomic.Bool // no node has given a sign of service for a while

	// All below is used by Run alone.
	leaselessAt time.Time // when the node last had no ordinary lease
	allHeardAt  time.Time // and when it last heard all its peers
	probedAt    time.Time
}

func newLastNode(node *localNode, claim *claim, sendBeacon func()) *lastNode {
	return &lastNode{
		localNode: node, claim: claim, sendBeacon: sendBeacon, woken: make(chan struct{}, 1),
		monitor: lastNodeMonitor{lease: node.Timing.Lease, interval: node.Timing.Renew, peers: map[string]peerStatus{}},
	}
}

// step is step for a node that is not one of two.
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

// maySplit reports that this node claims, or that a failed one may. Then the next beacon can end a split brain (rule L7).
func (l *lastNode) maySplit() bool {
	failed := func(n cluster.Node) bool { return n.Failed }
	return l.claim.claims() || slices.ContainsFunc(l.view.Load().state.Rivals(l.Node), failed)
}

// stepWithLease answers claims, and is rare without one.
func (l *lastNode) stepWithLease(now time.Time) time.Duration {
	l.isLast.Store(false)
	l.watchClients(false)
	l.Kernel.Guard(false, false, false)
	l.arm(now)
	l.mu.Lock()
	contested := l.monitor.anyPeer(func(_ string, peer peerStatus) bool { return peer.claims })
	justBegun := now.Sub(l.leaselessAt) < l.monitor.noticePeriod()
	l.mu.Unlock()
	// A node whose link only sends draws the clients of a unicast address to itself.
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

func (l *lastNode) wake() {
	if !l.view.Load().mayBeLast {
		return
	}
	wasResting := l.resting.Swap(false)
	if wasResting {
		protocol.Signal(l.woken)
	}
}

// readBeacons reads all beacons, and returns a time from before that.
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

// collectFacts collects the facts of a node without an ordinary lease.
func (l *lastNode) collectFacts(now time.Time) {
	l.leaselessAt = now
	leaderHeard := protocol.Latest(l.Store.LeaderHeard(), when(l.Store.Leadership().Self, now))
	answered := l.Wire.KernelAnswered()
	served, repeated := l.Neighbours.Overheard()
	able := l.ability(now)
	// The watch opens sockets, which an ordinary failover must not wait for.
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
	stillLast := l.isLast.Load() && now.Sub(m.lastService()) >= m.quietPeriod() // a stall of its own changes nothing
	l.isLast.Store(m.isQuiet(now) || stillLast)
}

// ability is what this node could do as the last one.
func (l *lastNode) ability(now time.Time) ability {
	if !l.Store.Armed() || !l.canServe() {
		return unable
	}
	if l.claim.claims() && l.Failing != nil && l.Failing() {
		l.claim.failedAt = now
	}
	// Only another claim could show that such a fault is over, so the node waits as by rule H5.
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

// updateGuard is rule S17: a node that hears nobody may be the one that is cut off.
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

// probeIfDue is rule S15. Only the node whose turn it is asks, because switches limit the rate of the answers.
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
