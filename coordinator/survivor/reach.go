package survivor

import (
	"time"

	"earshot/coordinator/protocol"
)

// A node that has lost the other one cannot tell which of them is cut off. Its switch port may have link and
// forward nothing, for half a minute. When that port opens, the node hears the clients of the other one before
// it hears a beacon. So it acts on no client before it has heard clients, and no peer, for a while (rule S17).
// And when the two meet, the one that has reached clients goes on (rule S18).

// reach is how far a node has reached clients since it lost the other one. The numbers are in beacons.
type reach uint8

const (
	reachUntold  reach = iota // it is not alone, has clients but could not take over, or is of release 0.3.0 or before
	reachNone                 // no client, and it is on guard
	reachEarlier              // none lately, and it is on guard
	reachNow
)

// outranks reports whether a node of this reach goes on when it meets one of the other.
func (r reach) outranks(other reach) bool { return other != reachUntold && r > other }

// solitude is the time in which this node has no contact with the other one, and the meeting that ends it.
type solitude struct {
	lost  time.Time // the last contact; zero: the node is not alone
	reach reach
	first time.Time // clients have been heard since then, and have not counted yet
	last  time.Time // when one was last heard
	met   time.Time // when the contact came back
	// outdone: the other node has told since then that it reaches clients, and has not heard this one.
	outdone time.Time
	// even: this node leads, and neither had reached a client when they met (rule S19).
	even bool
	// gaveWay: this node has let the other one have all buckets.
	gaveWay bool
	// commits: this node leads and gave way, and the log does not have its death yet.
	commits bool
}

// givingWay returns the next solitude, and whether the node lets its peer have all buckets. oneHasAll: one of the two has
// taken over. That counts on when the log has the peer back.
func (a solitude) givingWay(outranked, oneHasAll bool) (next solitude, gives bool) {
	if !outranked {
		return a, a.commits
	}
	a.gaveWay = a.gaveWay || oneHasAll
	return a, a.gaveWay
}

// The times of these rules, in beacon intervals.
const (
	// aloneAfter is longer than a beacon's way there and back, so that no client from before the fault counts.
	aloneAfter = 3.5
	// guardAfter is about when the voter takes over. With clients, a node has reached them before.
	guardAfter = 6
	// passAfter is the time for the other node to answer a beacon. Then the voter lets new flows pass.
	passAfter = 0.5
	// reachAfter is the time for two of its beacons. Then segments of unknown connections get their reset.
	reachAfter = 2
	// oneWayAfter is reachAfter for a node that hears the other one, and is not heard. That one tells its reach first.
	oneWayAfter = 5
	// oneWayAlone is how long that node is alone at least. With a unicast MAC, the other one hears no client before
	// it has taken over.
	oneWayAlone = 15
	// reachLasts is how long clients may pause until the node is on guard again.
	reachLasts = 100
	// meetingLasts is how long a meeting may wait for the log.
	meetingLasts = 20
)

func (e *peerMonitor) beacons(n float64) time.Duration { return time.Duration(n * float64(e.interval)) }

// contact is when the nodes last reached each other in both directions. A link may carry only one.
func (e *peerMonitor) contact() time.Time {
	return protocol.Latest(e.lastAcked, protocol.Latest(e.lastTCPExchange, e.begun))
}

// confirm has the words by TCP count as contact, up to that time.
func (e *peerMonitor) confirm(until time.Time) {
	if e.lastTCP.Before(until) {
		until = e.lastTCP
	}
	e.lastTCPExchange = protocol.Latest(e.lastTCPExchange, until)
}

// apart reports whether the node has no contact now.
func (e *peerMonitor) apart(now time.Time) bool { return now.Sub(e.contact()) >= e.beacons(aloneAfter) }

// hearReach takes in the reach of a beacon that counts.
func (e *peerMonitor) hearReach(now time.Time, m mark, r reach) {
	e.reachBeacon = m
	if r != reachUntold {
		e.reach, e.reachHeard = r, now
	}
}

// otherReach is what the other node has told lately.
func (e *peerMonitor) otherReach(now time.Time) reach {
	if now.Sub(e.reachHeard) >= e.maxBeaconGap() {
		return reachUntold
	}
	return e.reach
}

// outranked reports whether the other node goes on, and not this one with its own reach. One that serves clients
// need not have heard this one.
func (e *peerMonitor) outranked(now time.Time, own reach) bool {
	other := e.otherReach(now)
	return other.outranks(own) && (other == reachNow || !e.apart(now))
}

// judgeReach takes in whether a client was heard since the last step.
func (e *peerMonitor) judgeReach(now time.Time, clients bool) {
	a := &e.alone
	if !e.apart(now) {
		a.first, a.outdone = time.Time{}, time.Time{}
		if !a.lost.IsZero() && a.met.IsZero() {
			a.met = now
		}
		return
	}
	if a.lost.IsZero() {
		*a = solitude{lost: e.contact(), reach: reachNone}
	}
	a.met = time.Time{}
	if clients {
		a.last = now
	}
	if outdone := e.otherReach(now) == reachNow; !outdone || a.outdone.Before(e.listeningSince) {
		a.outdone = when(outdone, now)
	}
	switch {
	case e.unheard(now):
		a.reach, a.first = reachNone, time.Time{}
	case a.reach == reachNow:
		if now.Sub(a.last) >= e.beacons(reachLasts) {
			a.reach = reachEarlier
		}
	case e.otherReach(now) == reachNow: // it serves them, and nothing leaves this node
		a.first = time.Time{}
	case a.first.IsZero(), a.first.Before(e.listeningSince): // a node that was stopped has heard no beacon meanwhile
		a.first = time.Time{}
		if clients {
			a.first, e.beaconDue = now, true
		}
	case now.Sub(a.first) >= e.reachAfter(now):
		a.reach, a.first = reachNow, time.Time{}
		e.beaconDue = true
	}
}

func (e *peerMonitor) reachAfter(now time.Time) time.Duration {
	if now.Sub(e.lastReceived) < e.maxBeaconGap() {
		return max(e.beacons(oneWayAfter), e.alone.lost.Add(e.beacons(oneWayAlone)).Sub(e.alone.first))
	}
	return e.beacons(reachAfter)
}

// unheard reports whether nothing leaves this node. The other one hears clients, and none of the beacons that this
// one has sent since it knows that. When a partition heals, it hears the first.
func (e *peerMonitor) unheard(now time.Time) bool {
	since := e.alone.outdone
	return !since.IsZero() && e.reachHeard.Sub(since) >= e.beacons(reachAfter) && now.Sub(e.contact()) >= e.claimTimeout()
}

// doubts reports whether the node has been alone for so long that the other one may have its clients, and has
// reached none.
func (e *peerMonitor) doubts(now time.Time) bool {
	a := e.alone
	return !a.lost.IsZero() && a.reach != reachNow && now.Sub(a.lost) >= e.beacons(guardAfter)
}

// guards reports whether the kernel is to be on guard. was says that it is.
func (e *peerMonitor) guards(now time.Time, was, claims, peerRestarts bool) bool {
	// The kernel of an agent that restarts serves its own clients alone, and answers before any claim (rule S15).
	peerMayHaveClients := claims || !peerRestarts
	stillMeeting := was && !e.alone.met.IsZero()
	return e.doubts(now) && (peerMayHaveClients || stillMeeting)
}

// noteMeeting takes in what the log must record before a meeting ends. own is the reach that this node tells.
func (e *peerMonitor) noteMeeting(now time.Time, own reach, leads, loggedDead bool) {
	a, other := &e.alone, e.otherReach(now)
	met := !a.met.IsZero()
	neitherReached := own == reachNone && other == reachNone
	a.even = met && (a.even || leads && neitherReached)
	// The peer tells its reach only until it has a lease, and this node's grants may take longer to expire.
	wasOutranked := a.commits || other.outranks(own)
	owesDeath := leads && a.gaveWay && !loggedDead
	a.commits = met && owesDeath && wasOutranked
}

// meetingUnsettled reports that it is still open which node goes on.
func (e *peerMonitor) meetingUnsettled(now time.Time) bool {
	metOnlyByTCP := e.lastAcked.Before(e.alone.met.Add(-e.maxBeaconGap()))
	// Until the peer has a lease again, it may yet be declared dead.
	awaitsLog := e.alone.commits || e.alone.even && e.peerServesAt.IsZero()
	return metOnlyByTCP || e.otherClaims(now) || awaitsLog
}

// passes reports whether a node in doubt may accept new flows.
func (e *peerMonitor) passes(now time.Time) bool {
	return !e.alone.first.IsZero() && now.Sub(e.alone.first) >= e.beacons(passAfter)
}

// nextJudgement is the time until one of these times is over; 0 if none runs.
func (e *peerMonitor) nextJudgement(now time.Time) (next time.Duration) {
	soonest := func(from time.Time, after time.Duration) {
		if left := from.Add(after).Sub(now); !from.IsZero() && left > 0 && (next == 0 || left < next) {
			next = left
		}
	}
	soonest(e.contact(), e.beacons(aloneAfter))
	soonest(e.kernelRepliedAt, e.interval/4) // see yields
	if a := e.alone; a.reach != reachNow {
		soonest(a.lost, e.beacons(aloneAfter+passAfter/2)) // the first look for clients
		soonest(a.lost, e.beacons(guardAfter))
		soonest(a.first, e.beacons(passAfter))
		soonest(a.first, e.reachAfter(now))
	}
	return next
}
