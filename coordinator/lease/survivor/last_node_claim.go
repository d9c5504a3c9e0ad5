package survivor

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
)

// This file has the takeoverRules of the last node, and its side of the Survivor's inputs and queries.

func (l *lastNode) allowsClaim(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.monitor.asCandidate(now).mayClaim()
}

func (l *lastNode) judgeClaim(now time.Time, c claimant, granted bool) claimant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.monitor.asClaimant(now, c, granted)
}

func (l *lastNode) transmit() error { return l.Neighbours.SendStanding(l.view.Load().addresses) }

// beforeRenewal has nothing to do: each step begins with a beacon.
func (*lastNode) beforeRenewal() {}

// hearNews leaves the beacons to the next step: no node waits for a reply.
func (*lastNode) hearNews() {}

func (l *lastNode) stayAwake() {
	now := l.readBeacons()
	l.collectFacts(now)
	l.sendBeacon()
	l.probeIfDue(now)
}

// noteClaiming begins or ends the claim in this node's standing. A claim as one of two does not show there.
func (l *lastNode) noteClaiming(claims bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.monitor.announce(time.Now(), claims && l.view.Load().mayBeLast)
}

func (l *lastNode) afterBeacon(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.monitor.noteSent(time.Now(), err == nil)
}

// standing implements [Survivor.Standing].
func (l *lastNode) standing(leased bool) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if leased && !l.monitor.own.claims {
		return nil
	}
	own := l.monitor.own
	own.hasQuorum = l.monitor.hasQuorum(time.Now())
	if !leased { // the agent may have stalled, and the next claimant must not yield to a claim that has expired
		own.begun, own.reached = false, false
	}
	return own.encode()
}

// hearStanding implements [Survivor.HearStanding]. It wakes Run if the peer's claim has begun or ended, or if this node
// claims and hears that peer for the first time.
func (l *lastNode) hearStanding(server string, part []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.monitor.peers[server]
	l.monitor.hear(time.Now(), server, part)
	firstHeard := l.monitor.own.claims && was.heard.IsZero()
	if firstHeard || l.monitor.peers[server].claims != was.claims {
		protocol.Signal(l.woken)
	}
}

// ownClaim reports whether this node claims as the last node, and whether that claim has served clients.
func (l *lastNode) ownClaim() (claims, reached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.monitor.own.claims, l.monitor.own.reached
}

// noLastNode reads the beacons, and reports that no last node claims, or can begin to before a new lease ends (L5).
// Call it only when this node could have a lease: its beacons then report a quorum.
func (l *lastNode) noLastNode() bool {
	if l.Neighbours == nil {
		return true
	}
	now := l.readBeacons()
	others := l.possibleClaimants()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.monitor.noteQuorum(now)
	may := l.monitor.mayStartServing(now, others)
	l.heldBackAt = when(!may, now)
	return may
}

// possibleClaimants returns the server ids of the peers that could claim as the last node. The nodes outside a pair are
// among them, because they may not know of the pair.
func (l *lastNode) possibleClaimants() (servers []string) {
	st := l.Store.Newest()
	if !st.HasLastNode() {
		return nil
	}
	for name, n := range st.Nodes {
		if name != l.Node && !n.Witness {
			servers = append(servers, n.ServerID)
		}
	}
	return servers
}

func (l *lastNode) holdsBack() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.heldBackAt) < l.Timing.Lease
}

// claimant implements [Survivor.LastNode].
func (l *lastNode) claimant() string {
	st := l.view.Load().state
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range st.NodeNames() {
		peer := l.monitor.peers[st.Nodes[name].ServerID]
		if peer.begun && time.Since(peer.heard) < l.monitor.claimMemory() {
			return name
		}
	}
	return ""
}

func (l *lastNode) hasClaimed(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.monitor.claimants, server)
}

func (l *lastNode) isolated() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.monitor.isolated
}

// heardClaim reports whether a peer has lately served clients as the last node.
func (l *lastNode) heardClaim() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.monitor.claimHeard) < l.monitor.claimMemory()
}

func (l *lastNode) isIdle(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	peer, heard := l.monitor.peers[server]
	return heard && !peer.serves && !peer.claims && !peer.hasQuorum
}
