package handoff

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// guard keeps a node from resetting its peer's connections (S17). A node that has lost its peer and hears no client may
// be cut off itself, while the peer serves its buckets. Package survivor then turns the guard on.
//
// On guard, the kernel has the node's buckets as if it were taking them over: known flows go on, nothing is reset, and
// new flows are queued. Without a packet queue they are accepted. All other parts of this package go by the ruleset
// without the guard.
type guard struct {
	changed chan struct{} // wakes the applier: the guard, the fence or a removal has changed
	held    chan struct{} // a packet that came while the nodes were apart waits because of the guard

	mu        sync.Mutex
	on, apart bool          // see Node.Guard
	passes    bool          // queued packets may pass although the guard is on
	parted    time.Time     // when the nodes last lost contact
	applied   bool          // the kernel is on guard, or is just changing
	lifted    time.Time     // when the kernel last went off guard
	own       bucketSets    // the buckets of the last ruleset that no other node has flows in
	queue     chan struct{} // wakes the packet queue
}

// Guard turns the guard on or off. apart says that the node has no contact with its peer, and passes that queued
// packets may pass. It implements survivor.Kernel.
func (n *Node) Guard(on, apart, passes bool) {
	g := &n.shared.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if on != g.on {
		protocol.Signal(g.changed)
	}
	if apart != g.apart || passes != g.passes {
		protocol.Signal(g.queue)
	}
	if apart && !g.apart {
		g.parted = time.Now()
	}
	g.on, g.apart, g.passes = on, apart, passes
}

// Held signals when the guard holds a client's packet, which shows that clients reach this node. It implements
// survivor.Kernel.
func (n *Node) Held() <-chan struct{} { return n.shared.guard.held }

// Guarded reports whether the kernel is on guard.
func (n *Node) Guarded() bool { return n.shared.guard.active() }

// active reports whether the guard is wanted, or is still in the kernel.
func (g *guard) active() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.on || g.applied
}

// over returns the ruleset for the kernel. Call done when the kernel has it.
func (g *guard) over(rs spec.Ruleset) (_ spec.Ruleset, done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	on, own := g.on, setsOf(rs, func(s spec.Service) hashmode.Set { return s.Own })
	g.applied = g.applied || on
	done = func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.applied && !on {
			g.lifted = time.Now()
			protocol.Signal(g.queue)
		}
		g.applied, g.own = on, own
	}
	if !on {
		return rs, done
	}
	rs.Services, rs.Guarded = slices.Clone(rs.Services), true
	for i, s := range rs.Services {
		if rs.QueuePackets {
			s.TakingOver = s.TakingOver.Union(s.Own)
		} else { // a failover must not wait for the client's second SYN
			s.TakenOver = s.TakenOver.Union(s.Own)
		}
		s.Own, s.Spared = hashmode.Set{}, hashmode.Set{}
		rs.Services[i] = s
	}
	return rs, done
}

// stepFor decides about a packet that the guard has queued. ok is false if the packet was queued for another reason.
func (g *guard) stepFor(p queuedPacket, leased bool) (next step, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case len(p.others) > 0: // a drain has queued it
		return stepDrop, false
	case !g.own.has(bucketOf(p.QueuedPacket)) || !g.applied && p.came.Sub(g.lifted) > queueRetry:
		// The guard does not cover the bucket, or was off when the packet came.
		return stepDrop, false
	case !leased:
		return stepDrop, true
	case !g.applied || g.passes || p.Leaves:
		return stepPass, true
	case g.on && !g.apart: // the bucket may go to the other node, and is not released while a packet waits
		return stepDrop, true
	}
	// A packet from before the fault does not show that this node reaches clients.
	if !p.came.Before(g.parted) {
		protocol.Signal(g.held)
	}
	return stepWait, true
}
