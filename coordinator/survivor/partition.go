package survivor

import (
	"time"

	"earshot/coordinator/protocol"
)

// A node that has lost the other one cannot tell which of them is cut off. Its switch port may have link and
// forward nothing, for half a minute. When that port opens, the node hears the clients of the other one before
// it hears a beacon. So it acts on no client before it has heard clients, and no peer, for a while (rule S17).
// And when the two meet, the one that has reached clients goes on (rule S18).

// clientContact is how far a node has reached clients since it lost the other one. The numbers are in beacons.
type clientContact uint8

const (
	contactUnreported clientContact = iota // it is not alone, has clients but could not take over, or is of release 0.3.0 or before
	contactNever                           // no client, and it is on guard
	contactEarlier                         // none lately, and it is on guard
	contactNow
)

// outranks reports whether a node of this reach goes on when it meets one of the other.
func (r clientContact) outranks(other clientContact) bool {
	return other != contactUnreported && r > other
}

// partition is the time in which this node has no contact with the other one, and the meeting that ends it.
type partition struct {
	since         time.Time // the last contact; zero: the node is not alone
	clientContact clientContact
	firstClient   time.Time // clients have been heard since then, and have not counted yet
	lastClient    time.Time // when one was last heard
	healedAt      time.Time // when the contact came back
	// outdone: the other node has told since then that it reaches clients, and has not heard this one.
	peerServesSince time.Time
	// even: this node leads, and neither had reached a client when they met (rule S19).
	tied bool
	// gaveWay: this node has let the other one have all buckets.
	gaveWay bool
	// commits: this node leads and gave way, and the log does not have its death yet.
	awaitsOwnDeath bool
}

// givingWay returns the next solitude, and whether the node lets its peer have all buckets. oneHasAll: one of the two has
// taken over. That counts on when the log has the peer back.
func (part partition) givingWay(outranked, oneHasAll bool) (next partition, gives bool) {
	if !outranked {
		return part, part.awaitsOwnDeath
	}
	part.gaveWay = part.gaveWay || oneHasAll
	return part, part.gaveWay
}

// The times of these rules, in beacon intervals.
const (
	// partitionedAfter is longer than a beacon's way there and back, so that no client from before the fault counts.
	partitionedAfter = 3.5
	// guardAfter is about when the voter takes over. With clients, a node has reached them before.
	guardAfter = 6
	// passAfter is the time for the other node to answer a beacon. Then the voter lets new flows pass.
	passAfter = 0.5
	// confirmAfter is the time for two of its beacons. Then segments of unknown connections get their reset.
	confirmAfter = 2
	// oneWayAfter is confirmAfter for a node that hears the other one, and is not heard. That one tells its reach first.
	oneWayAfter = 5
	// oneWayMinimum is how long that node is alone at least. With a unicast MAC, the other one hears no client before
	// it has taken over.
	oneWayMinimum = 15
	// clientsIdleAfter is how long clients may pause until the node is on guard again.
	clientsIdleAfter = 100
	// healTimeout is how long a meeting may wait for the log.
	healTimeout = 20
)

func (p *peerMonitor) beacons(n float64) time.Duration { return time.Duration(n * float64(p.interval)) }

// lastPeerContact is when the nodes last reached each other in both directions. A link may carry only one.
func (p *peerMonitor) lastPeerContact() time.Time {
	return protocol.Latest(p.lastAcked, protocol.Latest(p.lastTCPExchange, p.begun))
}

// confirm has the words by TCP count as contact, up to that time.
func (p *peerMonitor) confirmTCP(until time.Time) {
	if p.lastTCP.Before(until) {
		until = p.lastTCP
	}
	p.lastTCPExchange = protocol.Latest(p.lastTCPExchange, until)
}

// partitioned reports whether the node has no contact now.
func (p *peerMonitor) partitioned(now time.Time) bool {
	return now.Sub(p.lastPeerContact()) >= p.beacons(partitionedAfter)
}

// hearClientContact takes in the reach of a beacon that counts.
func (p *peerMonitor) hearClientContact(now time.Time, m beaconID, r clientContact) {
	p.peerContactBeacon = m
	if r != contactUnreported {
		p.peerContact, p.peerContactAt = r, now
	}
}

// peerClientContact is what the other node has told lately.
func (p *peerMonitor) peerClientContact(now time.Time) clientContact {
	if now.Sub(p.peerContactAt) >= p.maxBeaconGap() {
		return contactUnreported
	}
	return p.peerContact
}

// outranked reports whether the other node goes on, and not this one with its own reach. One that serves clients
// need not have heard this one.
func (p *peerMonitor) outranked(now time.Time, own clientContact) bool {
	other := p.peerClientContact(now)
	return other.outranks(own) && (other == contactNow || !p.partitioned(now))
}

// updatePartition takes in whether a client was heard since the last step.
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
	case p.peerClientContact(now) == contactNow: // it serves them, and nothing leaves this node
		part.firstClient = time.Time{}
	case part.firstClient.IsZero(), part.firstClient.Before(p.listeningSince): // a node that was stopped has heard no beacon meanwhile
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

func (p *peerMonitor) confirmationTime(now time.Time) time.Duration {
	if now.Sub(p.lastReceived) < p.maxBeaconGap() {
		return max(p.beacons(oneWayAfter), p.partition.since.Add(p.beacons(oneWayMinimum)).Sub(p.partition.firstClient))
	}
	return p.beacons(confirmAfter)
}

// peerCannotHear reports whether nothing leaves this node. The other one hears clients, and none of the beacons that this
// one has sent since it knows that. When a partition heals, it hears the first.
func (p *peerMonitor) peerCannotHear(now time.Time) bool {
	since := p.partition.peerServesSince
	peerServesOn := !since.IsZero() && p.peerContactAt.Sub(since) >= p.beacons(confirmAfter)
	return peerServesOn && now.Sub(p.lastPeerContact()) >= p.claimTimeout()
}

// mayBeCutOff reports whether the node has been alone for so long that the other one may have its clients, and has
// reached none.
func (p *peerMonitor) mayBeCutOff(now time.Time) bool {
	part := p.partition
	return !part.since.IsZero() && part.clientContact != contactNow && now.Sub(part.since) >= p.beacons(guardAfter)
}

// guards reports whether the kernel is to be on guard. was says that it is.
func (p *peerMonitor) guards(now time.Time, was, claims, peerRestarts bool) bool {
	// The kernel of an agent that restarts serves its own clients alone, and answers before any claim (rule S15).
	peerMayHaveClients := claims || !peerRestarts
	stillHealing := was && !p.partition.healedAt.IsZero()
	return p.mayBeCutOff(now) && (peerMayHaveClients || stillHealing)
}

// noteHealing takes in what the log must record before a meeting ends. own is the reach that this node tells.
func (p *peerMonitor) noteHealing(now time.Time, own clientContact, leads, loggedDead bool) {
	part := &p.partition
	other := p.peerClientContact(now)
	healed := !part.healedAt.IsZero()
	neitherReached := own == contactNever && other == contactNever
	part.tied = healed && (part.tied || leads && neitherReached)
	// The peer tells its reach only until it has a lease, and this node's grants may take longer to expire.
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

// passes reports whether a node in doubt may accept new flows.
func (p *peerMonitor) passes(now time.Time) bool {
	return !p.partition.firstClient.IsZero() && now.Sub(p.partition.firstClient) >= p.beacons(passAfter)
}

// nextJudgement is the time until one of these times is over; 0 if none runs.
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
