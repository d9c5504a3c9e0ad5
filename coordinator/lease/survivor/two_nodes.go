package survivor

import (
	"context"
	"sync"
	"time"

	"earshot/raftstore/cluster"
)

// twoNodes is the protocol for a cluster of two nodes, or a pair. It reads the network and the other parts of the
// agent, has its peerMonitor judge what it hears, and acts on the result.
type twoNodes struct {
	*localNode
	claim       *claim
	sendBeacon  func()
	lastNodes   lastNodes
	calling     chan struct{}  // is full while a call to the peer is open
	undelivered numberedBeacon // of the last call, if it has failed; only the open call uses it

	// mu guards what follows. Its holder calls no other part but the wire, and may read the claim's state.
	mu             sync.Mutex
	monitor        peerMonitor
	peerID         string         // the server that the monitor is about
	couldTakeOver  bool           // the node could have taken over when it was last apart from its peer
	guarded        bool           // the kernel is on guard, or about to be
	beforeTakeover *cluster.State // during a partition, the state from before the peer was declared dead
	owed           *cluster.State // see [Survivor.Owed]

	fit           bool      // beacons say that this node could take over all clients
	failsAll      bool      // it has all clients and no TCP from its peer, and cannot serve
	clientsFailed bool      // its clients failed when it last stood aside
	stoodAside    time.Time // when it last began to stand aside

	link       linkVerdict
	cleanLink  bool // beacons say that this node could take over, and has the better link
	avoidsLink bool // it stands aside for its link
}

// lastNodes is what a pair needs of lastNode, because a third node of the cluster may claim as the last one.
type lastNodes interface {
	readBeacons() time.Time
	noLastNode() bool
}

func newTwoNodes(node *localNode, claim *claim, sendBeacon func(), lastNodes lastNodes) *twoNodes {
	return &twoNodes{
		localNode: node, claim: claim, sendBeacon: sendBeacon, lastNodes: lastNodes, calling: make(chan struct{}, 1),
		monitor: peerMonitor{lease: node.Timing.Lease, interval: node.Timing.Renew, process: node.Process},
	}
}

// resetPeer starts afresh with a new peer. The former peer's beacons may have had higher numbers, so that the new
// peer's would count as old. And its acknowledgements do not show that the new peer hears this node (S9).
func (t *twoNodes) resetPeer() {
	t.listenAnew()
	t.mu.Lock()
	defer t.mu.Unlock()
	if id := t.view.Load().state.Other(t.Node).ServerID; id != t.peerID {
		t.peerID = id
		t.monitor.lastAcked, t.monitor.lastAckedOnWire = time.Time{}, time.Time{}
	}
	t.monitor.read = beaconID{}
	t.monitor.begun = time.Now()
	t.endPartition()
}

// retire ends a partition when the node stops being one of two. No further step would end it, and the leader plans no
// move while it owes the peer its buckets.
func (t *twoNodes) retire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endPartition()
}

// listenAnew has the peer's silence count from now.
func (t *twoNodes) listenAnew() {
	other := t.view.Load().state.Other(t.Node)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.listenAnew(time.Now())
	t.monitor.second = other.Name < t.Node
}

// step reads the network, decides, and sends the probes and beacons that are due. It returns the time until the next
// step.
func (t *twoNodes) step(ctx context.Context) time.Duration {
	now := t.wakeAndListen()
	t.judgeLink(now)
	t.judgeFitness(now)
	t.judgeLapse(now)
	t.updateGuard(now)
	t.judgeRoles(now)
	claimedBefore := t.claim.claims()
	worked := t.claim.advance(ctx, now)
	if !worked {
		t.stepWithoutClaim(ctx, now)
	}
	if t.claim.claims() && !claimedBefore { // the next step begins the claim
		return 0
	}
	t.probeIfDue(now)
	t.mu.Lock()
	every := t.monitor.beaconInterval(now)
	due := every - time.Since(t.monitor.lastSent)
	reply := t.monitor.beaconDue
	judged := t.monitor.nextJudgement(now)
	calls := t.claim.claims() && t.monitor.onlyTCPPasses(now)
	t.mu.Unlock()
	// A peer with a lease makes no call, so without this call both nodes would go on serving (S13).
	if calls {
		t.call(ctx)
	}
	if reply || due <= 0 {
		t.sendBeacon()
		due = every
	}
	for _, next := range []time.Duration{t.untilProbe(), judged} {
		if next > 0 {
			due = min(due, next)
		}
	}
	return max(due, time.Millisecond)
}

// wakeAndListen reads all beacons. It returns the time from before the reading, for which the silence is certain.
func (t *twoNodes) wakeAndListen() (now time.Time) {
	now = time.Now()
	t.mu.Lock()
	t.monitor.wake(now)
	t.mu.Unlock()
	t.listen()
	if t.Neighbours != nil && t.view.Load().state.HasLastNode() { // a pair listens for a third node
		t.lastNodes.readBeacons()
	}
	return now
}

// stepWithoutClaim is the step of a node that does not claim.
func (t *twoNodes) stepWithoutClaim(ctx context.Context, now time.Time) {
	m, hears := t.asMember(now)
	switch m.next() {
	case standAside:
		t.stopServing()
	case giveWay:
		t.Log.Warn(t.Node + " stops serving: it was cut off, and " + t.peerName() + " has taken over its clients")
		t.stopServing()
	case endSplitBrain:
		t.Log.Warn(t.Node + " stops serving to end a split brain: " + t.peerName() + " is the leader, too")
		t.stopServing()
	case stopCutOff:
		t.Log.Warn(t.Node + " stops serving: it reaches neither clients nor " + t.peerName())
		t.stopServing()
	case callPeer:
		t.call(ctx)
	case setArmed:
		t.arm(hears)
	case carryOn:
	}
}

func (t *twoNodes) stopServing() { t.note("cannot stop serving", t.Lease.Revoke()) }

// asMember collects the facts of a node without a claim. hears reports whether beacons pass in both directions.
func (t *twoNodes) asMember(now time.Time) (m member, hears bool) {
	elected := t.elected()
	leads := !elected.IsZero()
	m.leased = t.Lease.Left(now) > 0
	m.serves = t.Lease.HasLease(now)
	t.mu.Lock()
	defer t.mu.Unlock()
	hears = t.monitor.beaconsPass(now)
	m.mayStartServing = t.monitor.mayStartServing(now, elected)
	m.cutOff = t.monitor.cutOff(now)
	m.givesWay = t.givesWay(now)
	m.standsAside = t.standsAside(now)
	// A lease alone does not show that the peer lives: a restart lease outlasts a leader that has died.
	m.judgesBeacons = hears || leads || now.Sub(t.monitor.lastSignOfLife) < t.Timing.Lease
	// A second leader without a lease does no harm. It takes none (S9), and may be about to give up its history.
	otherLeaderServes := t.monitor.within(now, t.monitor.bothLeadAt) && !t.monitor.peerServesAt.IsZero()
	m.secondLeader = leads && t.monitor.second && otherLeaderServes
	return m, hears
}

// arm saves whether beacons pass between the two nodes. Only then this node may claim later (S7).
func (t *twoNodes) arm(hears bool) {
	if !hears && t.bothVote() {
		return
	}
	other := t.peerName()
	message := other + " is reachable on the clients' network: this node takes over if it fails"
	if !hears {
		message = other + " is unreachable on the clients' network: this node will not take over from it"
	}
	t.saveArmed(hears, message)
}

func (t *twoNodes) peerName() string { return t.view.Load().state.Other(t.Node).Name }

// bothVote reports whether the vote is being handed over. Then this node must stay armed: if the peer goes meanwhile,
// no quorum is left, and only a claim can serve.
func (t *twoNodes) bothVote() bool { return len(cluster.Voters(t.Store.Servers())) > 1 }
