package survivor

import (
	"time"

	"earshot/raftstore/cluster"
)

// This file has the takeoverRules of two nodes, and their side of the Survivor's queries.

// allowsClaim reports whether the peer is gone (S8), and no third node can serve. A pair may have ended while this node
// was away (S23), and a node outside the pair may claim as the last one (L5).
func (t *twoNodes) allowsClaim(now time.Time) bool {
	return !t.pairEnded() && t.asCandidate(now).mayClaim() && t.lastNodes.noLastNode()
}

func (t *twoNodes) asCandidate(now time.Time) candidate {
	c := candidate{canServe: t.canServe(), holdsRoles: t.holdsRoles()}
	t.mu.Lock()
	defer t.mu.Unlock()
	c.agentSilent = t.monitor.silence(now) >= t.monitor.claimTimeout()
	c.kernelSilent = t.monitor.kernelSilent(now)
	c.peerWaits = t.monitor.peerWaits(now)
	c.outranked = t.monitor.outranked(now, t.ownContact())
	c.badLink = t.avoidsLink
	return c
}

func (t *twoNodes) pairEnded() bool { return t.PairEnded != nil && t.PairEnded(t.view.Load().state) }

func (t *twoNodes) judgeClaim(now time.Time, c claimant, _ bool) claimant {
	ended := t.pairEnded()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.explainKernelReply(now, t.ownContact())
	c.mustYield = ended || t.monitor.yields(now, t.ownContact()) || t.standsAside(now)
	return c
}

func (t *twoNodes) transmit() error { return t.Wire.SendBeacon(t.view.Load().addresses, t.beacon()) }

func (t *twoNodes) beforeRenewal() { t.sendBeacon() }

func (t *twoNodes) stayAwake() {
	now := t.wakeAndListen()
	t.probeIfDue(now)
	t.sendBeacon()
}

// hearNews replies to a beacon at once, because a voter on guard waits only half an interval for the reply (S17).
func (t *twoNodes) hearNews() {
	t.wakeAndListen()
	t.mu.Lock()
	due := t.monitor.beaconDue
	t.mu.Unlock()
	if due {
		t.sendBeacon()
	}
}

// forgetKernelReply drops an old reply to a probe, so that it does not make the next claim yield.
func (t *twoNodes) forgetKernelReply() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.monitor.kernelRepliedAt = time.Time{}
}

// mayBegin reports whether one of two nodes may take a lease after it has had none (S9). The loop may not have noticed yet
// that the state has another peer.
func (t *twoNodes) mayBegin(peerID string) bool {
	t.listen()
	elected := t.elected()
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	holdsBack := t.claim.claims() || t.awaitsSurvivor(now) || t.standsAside(now) || t.givesWay(now)
	return peerID == t.peerID && !holdsBack && t.monitor.mayStartServing(now, elected)
}

// alone reports whether the peer has been silent for long enough to allow a claim.
func (t *twoNodes) alone() bool {
	t.listen()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.silence(time.Now()) >= t.monitor.claimTimeout()
}

func (t *twoNodes) otherWouldClaim() bool {
	armed := t.Store.Armed()
	t.mu.Lock()
	defer t.mu.Unlock()
	return armed || t.monitor.beaconsPass(time.Now())
}

func (t *twoNodes) heardClaim() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.within(time.Now(), t.monitor.claimHeard)
}

// mayMissClaim implements [Survivor.MayMissClaim].
func (t *twoNodes) mayMissClaim() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.lastSignOfLife.IsZero() && time.Since(t.monitor.begun) < t.Timing.Lease
}

// claimant implements [Survivor.Claimant].
func (t *twoNodes) claimant() string {
	v := t.view.Load()
	if !v.ofTwo {
		return ""
	}
	t.listen()
	holdsRoles := t.holdsRoles()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.claim.claims() {
		return t.Node
	}
	peerGoesOn := t.monitor.peerClaims(time.Now()) || t.givesWay(time.Now())
	switch {
	case peerGoesOn:
		return v.state.Other(t.Node).Name
	case holdsRoles:
		return t.Node
	}
	return ""
}

func (t *twoNodes) reclaims() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.claim.expiredSince(t.monitor.lastSignOfLife)
}

// hearsNobody reports that a claim serves, and has reached no client. If last says that the claim is a last node's,
// reached has that protocol's verdict.
func (t *twoNodes) hearsNobody(last, reached bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !last {
		reached = t.monitor.partition.clientContact != contactNever
	}
	served, _ := t.claim.serves()
	return served != nil && !reached
}

// problem implements [Survivor.Problem].
func (t *twoNodes) problem() string {
	v := t.view.Load()
	now := time.Now()
	other := v.state.Other(t.Node)
	away := other.Failed || other.Restarting() || cluster.AbsenceReason(other) != ""
	if !v.ofTwo || away || now.Sub(v.peerReturnedAt) < settleLeases*t.Timing.Lease {
		return ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	peerLives := t.monitor.within(now, t.monitor.lastSignOfLife)
	tooEarly := now.Sub(t.monitor.listeningSince) < settleLeases*t.Timing.Lease
	if t.monitor.beaconsPass(now) || !peerLives || tooEarly {
		return ""
	}
	return "heartbeats do not pass between it and " + other.Name + " on the clients' network, so neither takes over from the other: allow IP protocol 253, and run `earshot check`"
}

// settleLeases is how many leases the nodes may take to hear each other before the status warns.
const settleLeases = 20
