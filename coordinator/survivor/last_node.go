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

	mu       sync.Mutex // guards what follows; whoever has it calls no other part
	minority minority
	heldBack time.Time // see HoldsBack

	unarmed unarmedTimer

	woken   chan struct{}
	resting atomic.Bool // the next step is far off
	isLast  atomic.Bool // no node has given a sign of service for a while

	// All below is used by Run alone.
	leaseless time.Time // when the node last had no ordinary lease
	allHeard  time.Time // and when it last heard all its peers
	probed    time.Time
}

func newLastNode(node *localNode, claim *claim, sendBeacon func()) *lastNode {
	return &lastNode{
		localNode: node, claim: claim, sendBeacon: sendBeacon, woken: make(chan struct{}, 1),
		minority: minority{lease: node.Timing.Lease, interval: node.Timing.Renew, rivals: map[string]rival{}},
	}
}

// stepAsLastNode is step for a node that is not one of two.
func (l *lastNode) stepAsLastNode(ctx context.Context) time.Duration {
	now := l.hearOthers()
	if !l.claim.claims() && l.Lease.Left(now) > 0 {
		return l.stepWithLease(now)
	}
	l.judgeMinority(now)
	l.sendBeacon()
	l.guardAsLastNode(now)
	l.claim.advanceClaim(ctx, now)
	l.guardAsLastNode(now) // the claim may have begun or ended
	l.probeAsLastNode(now)
	return l.Timing.Renew
}

// maySplit reports that this node claims, or that a failed one may. Then the next beacon can end a split brain (rule L7).
func (l *lastNode) maySplit() bool {
	failed := func(n cluster.Node) bool { return n.Failed }
	return l.claim.claims() || slices.ContainsFunc(l.seen.Load().state.Rivals(l.Node), failed)
}

// stepWithLease answers claims, and is rare without one.
func (l *lastNode) stepWithLease(now time.Time) time.Duration {
	l.isLast.Store(false)
	l.watchClients(false)
	l.Kernel.Guard(false, false, false)
	l.armAsLastNode(now)
	l.mu.Lock()
	contested := l.minority.anyRival(func(_ string, r rival) bool { return r.claims })
	justBegun := now.Sub(l.leaseless) < l.minority.notice()
	l.mu.Unlock()
	// A node whose link only sends draws the clients of a unicast address to itself.
	if contested && now.Sub(l.announced) >= l.Timing.Lease && l.hasUnicast() {
		l.announced = now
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
	if l.seen.Load().last && l.resting.Swap(false) {
		protocol.Signal(l.woken)
	}
}

// hearOthers reads all beacons, and returns a time from before that.
func (l *lastNode) hearOthers() (now time.Time) {
	now = time.Now()
	leaseEnd := l.Neighbours.OrdinaryLeaseEnd()
	l.mu.Lock()
	l.minority.wake(now, leaseEnd)
	l.mu.Unlock()
	l.Neighbours.Poll()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.minority.noteRead(time.Now())
	return now
}

// judgeMinority collects the facts of a node without an ordinary lease.
func (l *lastNode) judgeMinority(now time.Time) {
	l.leaseless = now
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
	m := &l.minority
	m.self, m.own.ability, m.own.index = l.Neighbours.ServerID(), able, l.seen.Load().state.Index
	m.noteQuorum(leaderHeard)
	if answered {
		m.hearKernel(now)
	}
	m.overhear(served, repeated)
	m.hearClients(now, clients)
	m.judge(now, voters)
	stillLast := l.isLast.Load() && now.Sub(m.lastService()) >= m.quiet() // a stall of its own changes nothing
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
	st := l.seen.Load().state
	notReady, _ := l.Ready.NotReady()
	for name := range notReady {
		if st.ClaimableBy(l.Node, st.Services[name]) {
			return servesSome
		}
	}
	return servesAll
}

// guardAsLastNode is rule S17: a node that hears nobody may be the one that is cut off.
func (l *lastNode) guardAsLastNode(now time.Time) {
	served, _ := l.claim.serves()
	begun, ends := served != nil, l.ends.Load()
	l.mu.Lock()
	l.minority.noteClaim(now, begun)
	guarded := l.minority.guards(now)
	l.mu.Unlock()
	l.Kernel.Guard(guarded && !ends, true, false)
}

// probeAsLastNode is rule S15. Only the node whose turn it is asks, because switches limit the rate of the answers.
func (l *lastNode) probeAsLastNode(now time.Time) {
	l.mu.Lock()
	m := &l.minority
	wanted := m.own.claims || m.own.ability > unable && now.Sub(m.quietSince) >= m.lease
	hurries := m.own.claims && !m.firstClient.IsZero() && !m.reachesClients(now)
	l.mu.Unlock()
	due := hurries || now.Sub(l.probed) >= lastingQuestions
	if wanted && due {
		l.probed = now
		l.probe(true)
	}
}
