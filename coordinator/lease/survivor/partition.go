package survivor

import (
	"time"

	"earshot/coordinator/protocol"
)

// A node that has lost its peer cannot tell which of the two is cut off. Its own switch port may have link and forward
// nothing, for half a minute. When that port opens, the node hears its peer's clients before it hears a beacon, and
// would reset their connections. So it stays on guard until it has heard clients, and no peer, for a while (S17). When
// the two meet again, the node that has reached clients goes on (S18).
//
// This file is the part of the peerMonitor that decides these things. two_nodes_guard.go acts on them.

// clientContact says whether a node has reached clients since it lost its peer. Beacons carry these numbers.
type clientContact uint8

const (
	// contactUnreported: the node is not apart from its peer, or has clients but could not take over.
	contactUnreported clientContact = iota
	// contactNever: the node has heard no client, and is on guard.
	contactNever
	// contactEarlier: the node has heard no client lately, and is on guard again.
	contactEarlier
	// contactNow: the node serves clients.
	contactNow
)

// outranks reports whether a node with this contact goes on when it meets a node with the other contact.
func (r clientContact) outranks(other clientContact) bool {
	return other != contactUnreported && r > other
}

// A partition is a time without two-way contact between the nodes. It lasts beyond the healing, until it is settled
// which node goes on.
type partition struct {
	since         time.Time // the last contact with the peer; zero if there is no partition
	clientContact clientContact
	firstClient   time.Time // clients have been heard since then, but not yet for long enough
	lastClient    time.Time // when a client was last heard
	healedAt      time.Time // when the contact with the peer came back
	// peerServesSince: the peer has reported since then that it reaches clients, and has not heard this node.
	peerServesSince time.Time
	// tied: this node leads, and neither node had reached a client when they met (S19).
	tied bool
	// gaveWay: this node has let its peer have all buckets.
	gaveWay bool
	// awaitsOwnDeath: this node leads and gave way, and the log does not have its death yet.
	awaitsOwnDeath bool
}

// givingWay reports whether the node lets its peer have all buckets, and returns the partition that remembers it.
// oneHasAll says that one of the two has taken over. Once that was so, it also counts when the log has the peer back.
func (part partition) givingWay(outranked, oneHasAll bool) (next partition, gives bool) {
	if !outranked {
		return part, part.awaitsOwnDeath
	}
	part.gaveWay = part.gaveWay || oneHasAll
	return part, part.gaveWay
}

// The times of these rules, in beacon intervals.
const (
	// partitionedAfter is longer than a beacon's round trip, so that no client from before the fault counts.
	partitionedAfter = 3.5
	// guardAfter is about when the voter takes over. A node with busy clients has reached them before that.
	guardAfter = 6
	// passAfter is the time for the peer to reply to a beacon. Then the voter lets new flows pass.
	passAfter = 0.5
	// confirmAfter is the time for two beacons of the peer. Then the node leaves the guard, and resets unknown
	// connections.
	confirmAfter = 2
	// oneWayAfter is confirmAfter for a node that hears its peer, and is not heard. It lets the peer report first.
	oneWayAfter = 5
	// oneWayMinimum is how long such a node waits at least, from the last contact. With a unicast MAC, the peer hears
	// no client before it has taken over.
	oneWayMinimum = 15
	// clientsIdleAfter is how long clients may pause until the node is on guard again.
	clientsIdleAfter = 100
	// healTimeout is how long a healed partition may wait for the log.
	healTimeout = 20
)

// beacons returns the length of n beacon intervals.
func (p *peerMonitor) beacons(n float64) time.Duration { return time.Duration(n * float64(p.interval)) }

// lastPeerContact is when the nodes last reached each other in both directions. A link may carry only one.
func (p *peerMonitor) lastPeerContact() time.Time {
	return protocol.Latest(p.lastAcked, protocol.Latest(p.lastTCPExchange, p.begun))
}

// confirmTCP has the peer's messages by TCP count as two-way contact, up to the given time.
func (p *peerMonitor) confirmTCP(until time.Time) {
	if p.lastTCP.Before(until) {
		until = p.lastTCP
	}
	p.lastTCPExchange = protocol.Latest(p.lastTCPExchange, until)
}

// partitioned reports whether the node has no two-way contact with its peer.
func (p *peerMonitor) partitioned(now time.Time) bool {
	return now.Sub(p.lastPeerContact()) >= p.beacons(partitionedAfter)
}

// hearClientContact takes in the peer's contact with clients, from a beacon that is no replay.
func (p *peerMonitor) hearClientContact(now time.Time, m beaconID, r clientContact) {
	p.peerContactBeacon = m
	if r != contactUnreported {
		p.peerContact, p.peerContactAt = r, now
	}
}

// peerClientContact returns the contact with clients that the peer has reported lately.
func (p *peerMonitor) peerClientContact(now time.Time) clientContact {
	if now.Sub(p.peerContactAt) >= p.maxBeaconGap() {
		return contactUnreported
	}
	return p.peerContact
}

// outranked reports whether the peer goes on, and not this node, whose contact with clients is own. A peer that serves
// clients goes on even if it has not heard this node.
func (p *peerMonitor) outranked(now time.Time, own clientContact) bool {
	other := p.peerClientContact(now)
	return other.outranks(own) && (other == contactNow || !p.partitioned(now))
}

// updatePartition begins a partition or notes its healing, and advances this node's contact with clients. clients says
// whether a client was heard since the last step.
func (p *peerMonitor) updatePartition(now time.Time, clients bool) {
	part := &p.partition
	if !p.partitioned(now) {
		part.firstClient, part.peerServesSince = time.Time{}, time.Time{}
		if !part.since.IsZero() && part.healedAt.IsZero() {
			part.healedAt = now
		}
		return
	}
	if part.since.IsZero() {
		*part = partition{since: p.lastPeerContact(), clientContact: contactNever}
	}
	part.healedAt = time.Time{}
	if clients {
		part.lastClient = now
	}
	peerServes := p.peerClientContact(now) == contactNow
	if !peerServes || part.peerServesSince.Before(p.listeningSince) {
		part.peerServesSince = when(peerServes, now)
	}
	switch {
	case p.peerCannotHear(now):
		part.clientContact, part.firstClient = contactNever, time.Time{}
	case part.clientContact == contactNow:
		if now.Sub(part.lastClient) >= p.beacons(clientsIdleAfter) {
			part.clientContact = contactEarlier
		}
	// The clients that this node hears are the peer's, and nothing leaves this node.
	case p.peerClientContact(now) == contactNow:
		part.firstClient = time.Time{}
	// The wait begins anew after a stall, in which the node could hear no beacon.
	case part.firstClient.IsZero(), part.firstClient.Before(p.listeningSince):
		part.firstClient = time.Time{}
		if clients {
			part.firstClient = now
			p.beaconDue = true
		}
	case now.Sub(part.firstClient) >= p.confirmationTime(now):
		part.clientContact, part.firstClient = contactNow, time.Time{}
		p.beaconDue = true
	}
}

// confirmationTime returns for how long the node must hear clients before they count as its own.
func (p *peerMonitor) confirmationTime(now time.Time) time.Duration {
	if now.Sub(p.lastReceived) < p.maxBeaconGap() {
		return max(p.beacons(oneWayAfter), p.partition.since.Add(p.beacons(oneWayMinimum)).Sub(p.partition.firstClient))
	}
	return p.beacons(confirmAfter)
}

// peerCannotHear reports that nothing leaves this node. The peer goes on reporting clients, and has acknowledged none
// of the beacons that this node has sent since the first report. After a healed partition it would have heard the first
// of them.
func (p *peerMonitor) peerCannotHear(now time.Time) bool {
	since := p.partition.peerServesSince
	peerServesOn := !since.IsZero() && p.peerContactAt.Sub(since) >= p.beacons(confirmAfter)
	return peerServesOn && now.Sub(p.lastPeerContact()) >= p.claimTimeout()
}

// mayBeCutOff reports that the node reaches no client, and has been apart for so long that the peer may have taken
// over.
func (p *peerMonitor) mayBeCutOff(now time.Time) bool {
	part := p.partition
	return !part.since.IsZero() && part.clientContact != contactNow && now.Sub(part.since) >= p.beacons(guardAfter)
}

// guards reports whether the kernel is to be on guard. was says that it is on guard already.
func (p *peerMonitor) guards(now time.Time, was, claims, peerRestarts bool) bool {
	// The kernel of a restarting agent serves only its own clients, and its replies to probes prevent a claim (S15).
	peerMayHaveClients := claims || !peerRestarts
	stillHealing := was && !p.partition.healedAt.IsZero()
	return p.mayBeCutOff(now) && (peerMayHaveClients || stillHealing)
}

// noteHealing notes what the log must record before a healed partition ends: the return of the peer's buckets (S19), or
// this node's death (S18). own is the contact with clients that this node reports.
func (p *peerMonitor) noteHealing(now time.Time, own clientContact, leads, loggedDead bool) {
	part := &p.partition
	other := p.peerClientContact(now)
	healed := !part.healedAt.IsZero()
	neitherReached := own == contactNever && other == contactNever
	part.tied = healed && (part.tied || leads && neitherReached)
	// The peer reports its contact only until it has a lease, and this node's grants may take longer to expire.
	wasOutranked := part.awaitsOwnDeath || other.outranks(own)
	owesDeath := leads && part.gaveWay && !loggedDead
	part.awaitsOwnDeath = healed && owesDeath && wasOutranked
}

// healingUnsettled reports that it is still open which node goes on.
func (p *peerMonitor) healingUnsettled(now time.Time) bool {
	healedOnlyByTCP := p.lastAcked.Before(p.partition.healedAt.Add(-p.maxBeaconGap()))
	// Until the peer has a lease again, it may yet be declared dead.
	awaitsLog := p.partition.awaitsOwnDeath || p.partition.tied && p.peerServesAt.IsZero()
	return healedOnlyByTCP || p.peerClaims(now) || awaitsLog
}

// passes reports whether a node on guard may accept new flows.
func (p *peerMonitor) passes(now time.Time) bool {
	return !p.partition.firstClient.IsZero() && now.Sub(p.partition.firstClient) >= p.beacons(passAfter)
}

// nextJudgement returns the time until the next of the waits in this file is over, or 0 if none runs.
func (p *peerMonitor) nextJudgement(now time.Time) (next time.Duration) {
	soonest := func(from time.Time, after time.Duration) {
		if left := from.Add(after).Sub(now); !from.IsZero() && left > 0 && (next == 0 || left < next) {
			next = left
		}
	}
	soonest(p.lastPeerContact(), p.beacons(partitionedAfter))
	soonest(p.kernelRepliedAt, p.interval/4) // see yields
	if part := p.partition; part.clientContact != contactNow {
		soonest(part.since, p.beacons(partitionedAfter+passAfter/2)) // the first look for clients
		soonest(part.since, p.beacons(guardAfter))
		soonest(part.firstClient, p.beacons(passAfter))
		soonest(part.firstClient, p.confirmationTime(now))
	}
	return next
}
