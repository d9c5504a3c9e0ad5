package survivor

import (
	"context"
	"sync"
	"time"

	"earshot/raftstore/cluster"
)

// twoNodes is the protocol of one of two nodes. It goes by the peerMonitor.
type twoNodes struct {
	*localNode
	claim      *claim
	sendBeacon func()
	lastNodes  lastNodes
	calling    chan struct{}

	mu             sync.Mutex // guards what follows; whoever has it calls no other part but the wire and the claim's getters
	monitor        peerMonitor
	couldTakeOver  bool           // the node could have taken over when it was last alone
	guarded        bool           // its kernel is on guard, or about to be
	beforeTakeover *cluster.State // the state from before the other node failed, while this one is alone
	owed           *cluster.State // see Owed

	fit, clientsFailed bool // see judgeFitness
	stoodAside         time.Time
}

// lastNodes is what a pair needs of lastNode: a third node may claim as the last one.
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

// resetPeer has the monitor know nothing of the other node. The clock of the one before may have been ahead, and
// its beacons would count as newer.
func (t *twoNodes) resetPeer() {
	t.listenAnew()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.read = beaconID{}
	t.monitor.begun = time.Now()
	t.endPartition()
}

// listenAnew has the monitor listen anew.
func (t *twoNodes) listenAnew() {
	other := t.view.Load().state.Other(t.Node)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.listenAnew(time.Now())
	t.monitor.second = other.Name < t.Node
}

// step reads, judges and speaks. It returns when the next step is due.
func (t *twoNodes) step(ctx context.Context) time.Duration {
	now := t.wakeAndListen()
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
	if calls { // a peer with a lease does not call, and both would go on (rule S13)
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

// wakeAndListen reads all beacons, and returns a time from before that.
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
		t.Log.Warn("this node was cut off, and its peer has served the clients: it stops serving, so that their connections go on")
		t.stopServing()
	case endSplitBrain:
		t.Log.Warn("split brain: another node is leader, too; this node stops serving")
		t.stopServing()
	case stopCutOff:
		t.Log.Warn("this node reaches neither clients nor its peer: it stops serving, so that the peer can take over")
		t.stopServing()
	case callPeer:
		t.call(ctx)
	case setArmed:
		t.arm(hears)
	case carryOn:
	}
}

func (t *twoNodes) stopServing() { t.note("cannot end the lease", t.Lease.Revoke()) }

// asMember also reports whether beacons come through in both directions.
func (t *twoNodes) asMember(now time.Time) (m member, hears bool) {
	elected := t.elected()
	leads := !elected.IsZero()
	m.leased = t.Lease.Left(now) > 0
	m.serves = t.Lease.Answers(now)
	t.mu.Lock()
	defer t.mu.Unlock()
	hears = t.monitor.beaconsPass(now)
	m.mayStartServing = t.monitor.mayStartServing(now, elected)
	m.cutOff = t.monitor.cutOff(now)
	m.givesWay = t.givesWay(now)
	m.standsAside = t.standsAside(now)
	// A restart lease outlasts a leader that has died, so it does not show that only the beacons are lost.
	m.judgesBeacons = hears || leads || now.Sub(t.monitor.lastSignOfLife) < t.Timing.Lease
	// A rival without a lease takes none (rule S9), and may be about to give its history up.
	otherLeaderServes := t.monitor.within(now, t.monitor.bothLeadAt) && !t.monitor.peerServesAt.IsZero()
	m.secondLeader = leads && t.monitor.second && otherLeaderServes
	return m, hears
}

// arm remembers whether the other node is heard on the clients' network.
func (t *twoNodes) arm(hears bool) {
	if !hears && t.bothVote() {
		return
	}
	other := t.view.Load().state.Other(t.Node).Name
	message := other + " is reachable on the clients' network: this node takes over if it fails"
	if !hears {
		message = other + " is unreachable on the clients' network: this node will not take over from it"
	}
	t.saveArmed(hears, message)
}

// bothVote reports whether a vote is just being handed over. Then this node may need its claim,
// whatever happens to the other one.
func (t *twoNodes) bothVote() bool { return len(cluster.Voters(t.Store.Servers())) > 1 }
