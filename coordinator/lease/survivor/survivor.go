package survivor

import (
	"context"
	"time"

	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// A Survivor takes over all clients when the peers of its node are gone. The state of the cluster decides which of its
// two protocols is in force, if any.
type Survivor struct {
	Config
	node     *localNode
	claim    *claim
	twoNodes *twoNodes
	lastNode *lastNode

	lookedUpAt time.Time // when the virtual IPs were last looked up; used by Run alone
}

// New returns the Survivor of a node. Nothing runs before Run.
func New(c Config) *Survivor {
	if c.Process == nil {
		c.Process = incarnation.New(c.Store.Process())
	}
	s := &Survivor{Config: c}
	s.node = &localNode{Config: &s.Config, arming: make(chan struct{}, 1)}
	s.node.view.Store(&view{state: cluster.NewState()})
	s.claim = &claim{localNode: s.node, protocols: s}
	s.lastNode = newLastNode(s.node, s.claim, s.sendBeacon)
	s.twoNodes = newTwoNodes(s.node, s.claim, s.sendBeacon, s.lastNode)
	return s
}

// Run takes the steps of the protocol in force until ctx ends. While no service wants a claim, it only waits for a
// change of the state.
func (s *Survivor) Run(ctx context.Context) error {
	changed, cancel := s.Store.Changed()
	defer cancel()
	timer := time.NewTimer(0)
	defer timer.Stop()
	fast := time.NewTicker(s.twoNodes.monitor.fastInterval())
	defer fast.Stop()
	for {
		news, held := s.Wire.News(), s.Kernel.Held()
		var standings <-chan struct{}
		var moreBeacons <-chan time.Time
		wasOfTwo, ofTwo := s.updateView()
		if ofTwo && !wasOfTwo {
			s.twoNodes.resetPeer()
		}
		if !ofTwo && !s.claim.claims() {
			s.twoNodes.retire()
		}
		mayBeLast := s.node.view.Load().mayBeLast
		claimsAsLast, _ := s.lastNode.ownClaim()
		// A claim cannot go on under another protocol than it began with.
		protocolChanged := s.claim.claims() && claimsAsLast != mayBeLast
		switch {
		case protocolChanged:
			s.claim.withdraw(ctx)
			timer.Reset(s.Timing.Renew)
		case mayBeLast:
			news, held = nil, nil
			timer.Reset(s.lastNode.step(ctx))
			if s.lastNode.maySplit() {
				standings = s.Wire.News()
			}
		case ofTwo:
			timer.Reset(s.twoNodes.step(ctx))
			part := s.twoNodes.currentPartition()
			atRest := s.Lease.Left(time.Now()) > 0 && !s.claim.claims() && part.since.IsZero()
			sendsMore, readsLater := s.twoNodes.linkDuties()
			if atRest || readsLater {
				news = nil // the next step is soon enough, and an idle node wakes up half as often
			}
			if sendsMore {
				moreBeacons = fast.C
			}
			if !part.firstClient.IsZero() {
				held = nil // a client has been heard, and further queued packets are no news
			}
		case s.claim.claims(): // no service wants the claim any more
			s.claim.withdraw(ctx)
			timer.Reset(s.Timing.Renew)
		default:
			news = nil
			s.node.watchClients(false)
			s.Kernel.Guard(false, false, false)
		}
		for waits := true; waits; {
			waits = false
			select {
			case <-ctx.Done():
				return nil
			case <-timer.C:
			case <-news:
			// Only read the beacons: a step would reply to each. HearStanding wakes the loop for those that matter.
			case <-standings:
				s.Neighbours.Poll()
				waits = true
			case <-moreBeacons:
				_ = s.twoNodes.transmit() // the beacons of the steps show a failure
				waits = true
			case <-s.lastNode.woken:
			case <-held:
				s.node.packetQueued = true
			case <-changed:
			}
		}
	}
}

// updateView brings the view up to date. With a leader, it goes by the applied state. Without a leader, and during a
// claim, it goes by the end of the log: a process that has just started may have applied nothing, and a claim must not
// end because of that.
//
// ofTwo reports that this node is one of two, and wasOfTwo that it was so before, with the same peer.
func (s *Survivor) updateView() (wasOfTwo, ofTwo bool) {
	// Read this before the state. If the command is settled, the state then has the entry that settles it.
	pendingIn := s.PendingIn != nil && s.PendingIn()
	before := s.node.view.Load()
	st := s.Store.State()
	lead := s.Store.Leadership()
	leaderless := !lead.Self && lead.Addr == ""
	if s.claim.claims() || leaderless {
		st = s.Store.Newest()
	}
	watched := before.ofTwo || before.mayBeLast
	lost := watched && s.lostAddresses()
	if st == before.logged && pendingIn == before.pendingIn && !lost {
		return before.ofTwo, before.ofTwo
	}
	next := &view{
		logged: st, pendingIn: pendingIn,
		addresses: before.addresses, peerReturnedAt: before.peerReturnedAt, withPeer: before.withPeer,
	}
	if pendingIn {
		st = st.WithIn(s.Node)
	}
	next.state = st
	if !st.Other(s.Node).Failed {
		next.withPeer = st
	}
	peerBefore, peer := before.state.Other(s.Node), st.Other(s.Node)
	if peerBefore.Changed != peer.Changed || peerBefore.Restarting() != peer.Restarting() {
		next.peerReturnedAt = time.Now()
	}
	next.ofTwo = st.OfTwo(s.Node)
	isMember := s.Neighbours != nil && st.Nodes[s.Node].ServerID == s.Neighbours.ServerID()
	next.mayBeLast = !next.ofTwo && isMember && st.HasLastNode()
	outdated := st.Epoch != before.state.Epoch || !watched || lost
	looksUp := (next.ofTwo || next.mayBeLast) && outdated
	if looksUp {
		next.addresses = s.Kernel.Addresses(st)
		s.lookedUpAt = time.Now()
	}
	s.node.view.Store(next)
	if looksUp && s.Learned != nil {
		s.Learned()
	}
	samePeer := peerBefore.ServerID == peer.ServerID
	return before.ofTwo && samePeer, next.ofTwo
}

// lookupInterval is the time between two look-ups of the virtual IPs while no beacon can be sent.
const lookupInterval = time.Second

// lostAddresses reports whether the addresses are to be looked up again. At boot, the interface towards the
// clients may come after the agent.
func (s *Survivor) lostAddresses() bool {
	return s.twoNodes.sendFails() && time.Since(s.lookedUpAt) >= lookupInterval
}
