package survivor

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
)

// peerMonitor judges what a node hears of its peer. It has no goroutine and reads no clock.
//
// Each beacon acknowledges the newest one that its sender has read. That shows that both directions work, and that the
// beacon is no replay. Rules S4 to S15 of docs/internals/protocol.md derive the times.
type peerMonitor struct {
	lease    time.Duration       // L
	interval time.Duration       // B: between two beacons
	process  *incarnation.Number // of this node's agent
	second   bool                // this node is the second of the two by name, and loses a tie

	// What this node has sent.
	number         uint32 // of its newest beacon, by the clients' network or by TCP
	sent           [256]sentBeacon
	lastSent       time.Time // when it last sent a beacon on the clients' network
	sendFailsSince time.Time // zero while beacons leave
	beaconDue      bool      // the next step sends a beacon, whatever the interval

	// How long this node has listened. Silence counts only for that time (rule S6).
	begun          time.Time // when it first listened for this peer
	lastStep       time.Time // when it last read the network
	listeningSince time.Time // the end of its last stall or send failure

	// What has come from the peer.
	read            mark      // its newest beacon
	lastSignOfLife  time.Time // by a beacon or by TCP
	lastReceived    time.Time // when its newest beacon came
	lastAcked       time.Time // when this node sent the newest beacon that the peer has acknowledged (rule S5)
	lastAckedOnWire time.Time // when an acknowledgement last came on the clients' network
	firstUnacked    time.Time // since when its beacons acknowledge nothing; zero while they do
	lastTCP         time.Time // its last sign of life by TCP
	lastTCPExchange time.Time // when TCP last worked in both directions
	kernelProbes

	// What the peer's newest beacon says. A time is that of the beacon, or zero if the beacon denies it.
	peerClaimsAt time.Time
	peerServesAt time.Time // by a leader's lease
	bothLeadAt   time.Time // the peer leads, although it knows that this node does
	peerFit      bool      // it could take over all clients

	// Which of the two has reached clients while they were apart (rule S18).
	reach       reach     // as the peer last told it
	reachHeard  time.Time // when the peer last told its reach
	reachBeacon mark      // the newest beacon whose reach counts
	alone       solitude

	// Whether the peer may have taken a role from this node (rules O11 and O12).
	leaseEnd    time.Time // when this node's last lease ends, or has ended
	peerDecided time.Time // when the peer last served as leader or claimant
	claimHeard  time.Time // when the peer last claimed, also if that claim has ended
	waitsSince  time.Time // see peerWaits

	wasUnplugged bool // see noteLink
}

// A sentBeacon has its whole mark, because the process may take another number.
type sentBeacon struct {
	mark
	at time.Time
}

// claimTimeout is T = L + 4 B. After so long a silence, any lease of the peer has ended, also if its last beacons were lost.
func (e *peerMonitor) claimTimeout() time.Duration { return e.lease + 4*e.interval }

// maxBeaconGap is for how long a network that works may lose all beacons.
func (e *peerMonitor) maxBeaconGap() time.Duration { return 3 * e.interval }

// begin has the monitor listen anew: what was not heard before now says nothing.
func (e *peerMonitor) begin(now time.Time) { e.listeningSince, e.lastStep = now, now }

// wake notes that the loop runs. It judges silence only if it has run all the time.
func (e *peerMonitor) wake(now time.Time) {
	if now.Sub(e.lastStep) > 2*e.interval {
		e.listeningSince = now
	}
	e.lastStep = now
}

// next is the beacon to send now.
func (e *peerMonitor) next(now time.Time, f flags) beacon {
	e.number++
	process := uint64(e.process.Load())
	e.sent[e.number%uint32(len(e.sent))] = sentBeacon{mark{process, e.number}, now}
	return beacon{process: process, number: e.number, heard: e.read, flags: f}
}

// hurriesFor is how long a node sends fast beacons. They cost CPU time, and a peer that is away for longer is mostly off.
const hurriesFor = time.Minute

// beaconInterval is the time between two beacons. While the other node is silent, both may serve, and after a partition
// they do until the next beacon (rule S4).
func (e *peerMonitor) beaconInterval(now time.Time) time.Duration {
	if late := e.silence(now) - e.claimTimeout(); late >= 0 && late < hurriesFor {
		return e.interval / 10
	}
	return e.interval
}

// noteSent notes that a beacon goes to the clients' network. A call replaces none: it proves nothing about
// that network.
func (e *peerMonitor) noteSent(now time.Time) { e.lastSent, e.beaconDue = now, false }

// noteSendFailure notes that no beacon leaves. Meanwhile the silence of the other node says nothing (rule S6).
func (e *peerMonitor) noteSendFailure(now time.Time) {
	e.listeningSince, e.beaconDue = now, true
	if e.sendFailsSince.IsZero() {
		e.sendFailsSince = now
	}
}

// cutOff reports whether this node can reach nobody for so long that the other one may soon claim.
func (e *peerMonitor) cutOff(now time.Time) bool {
	return !e.sendFailsSince.IsZero() && now.Sub(e.sendFailsSince) >= e.maxBeaconGap() && now.Sub(e.lastSignOfLife) >= e.maxBeaconGap()
}

// sentAt is when a beacon was sent; zero if that was longer than T ago, or by another process.
func (e *peerMonitor) sentAt(now time.Time, m mark) time.Time {
	sent := e.sent[m.number%uint32(len(e.sent))]
	if sent.mark != m || now.Sub(sent.at) > e.claimTimeout() {
		return time.Time{}
	}
	return sent.at
}

// hear takes in a beacon. wire: it came by the clients' network. elected is when this node began to
// lead; zero: it does not.
func (e *peerMonitor) hear(now time.Time, b beacon, wire bool, elected time.Time) {
	// Also by an old beacon: the two nodes may ignore each other (rule V1).
	e.process.Remembered(b.heard.process, b.heard.number, e.number)
	m := mark{b.process, b.number}
	ackedAt := e.sentAt(now, b.heard)
	acks := !ackedAt.IsZero()
	isNewest := m.newer(e.read)
	// A later beacon by TCP may have overtaken this one, which still shows that the clients' network works.
	ofLivingProcess := isNewest || m.process == e.read.process
	if wire && acks && ofLivingProcess {
		e.lastAckedOnWire = now
	}
	if !isNewest { // it must not take back what a newer one has said
		return
	}
	e.read = m
	e.noteWaiting(now, acks && !b.answers && !b.claims)
	// Over a link that carries one direction, no beacon acknowledges ours. Each counts once, so a replay ends.
	if m.process == e.reachBeacon.process && m.newer(e.reachBeacon) {
		e.hearReach(now, m, b.reach)
	}
	e.noteAck(now, ackedAt)
	// A replayed beacon cannot acknowledge a recent one of ours. Nor can a peer that has just started, so it gets T.
	mayBeReplay := !acks && now.Sub(e.firstUnacked) > e.claimTimeout()
	if mayBeReplay {
		return
	}
	e.hearReach(now, m, b.reach)
	knowsOfElection := !elected.IsZero() && !ackedAt.Before(elected)
	e.believe(now, b.flags, knowsOfElection)
}

// noteAck takes in when this node sent the beacon that a new one acknowledges; zero if it acknowledges none.
func (e *peerMonitor) noteAck(now, ackedAt time.Time) {
	afterSilence := now.Sub(e.lastReceived) > e.claimTimeout()
	// A peer on guard waits only half an interval for the reply (rule S17).
	afterGap := now.Sub(e.lastReceived) > e.maxBeaconGap()
	e.beaconDue = e.beaconDue || afterGap
	e.lastReceived = now
	if !ackedAt.IsZero() {
		e.firstUnacked = time.Time{}
		e.lastAcked = protocol.Latest(e.lastAcked, ackedAt)
		return
	}
	if e.firstUnacked.IsZero() || afterSilence {
		e.firstUnacked = now
	}
	e.beaconDue = true // so the peer has one to acknowledge
}

// believe takes in what the peer says of itself.
func (e *peerMonitor) believe(now time.Time, f flags, knowsOfElection bool) {
	e.lastSignOfLife = now
	e.peerFit = f.fit
	e.peerClaimsAt = when(f.claims, now)
	e.peerServesAt = when(f.answers, now)
	e.bothLeadAt = when(f.leads && knowsOfElection, now)
	e.claimHeard = protocol.Latest(e.claimHeard, e.peerClaimsAt)
	mayTakeRoles := f.claims || f.answers && f.leads
	if mayTakeRoles {
		e.peerDecided = now
	}
}

func when(is bool, now time.Time) time.Time {
	if is {
		return now
	}
	return time.Time{}
}

// noteSignOfLife takes in any other sign that the other node's agent ran at that time.
func (e *peerMonitor) noteSignOfLife(at time.Time) {
	// This ends the fast beacons, but only a beacon ends a split brain (rule S4).
	e.beaconDue = e.beaconDue || e.silence(at) >= e.claimTimeout()
	e.lastSignOfLife, e.lastTCP = protocol.Latest(e.lastSignOfLife, at), protocol.Latest(e.lastTCP, at)
}

// silence is for how long the other node has been silent, while this one listened.
func (e *peerMonitor) silence(now time.Time) time.Duration {
	if now.Sub(e.lastStep) > 2*e.interval {
		return 0
	}
	since := e.listeningSince
	if e.lastSignOfLife.After(since) {
		since = e.lastSignOfLife
	}
	return now.Sub(since)
}

// within reports whether something was heard in the last T.
func (e *peerMonitor) within(now, at time.Time) bool {
	return !at.IsZero() && now.Sub(at) < e.claimTimeout()
}

// otherClaims reports whether the other node answers for all.
func (e *peerMonitor) otherClaims(now time.Time) bool { return e.within(now, e.peerClaimsAt) }

// hears reports whether beacons come through in both directions (rule S7).
func (e *peerMonitor) hears(now time.Time) bool { return e.within(now, e.lastAckedOnWire) }

// onlyTCPPasses reports that the peer's agent is heard, but beacons on the clients' network settle nothing.
func (e *peerMonitor) onlyTCPPasses(now time.Time) bool {
	return e.within(now, e.lastTCP) && !e.hears(now)
}

// mayStartServing reports whether this node may begin to answer, and judge the other one (rule S9). It was
// either heard so lately that the other node cannot claim before a lease from now on ends. Or the
// other node has been silent for so long that it would have claimed already, if it could.
func (e *peerMonitor) mayStartServing(now, elected time.Time) bool {
	if e.silence(now) >= e.claimTimeout() {
		return true
	}
	peerMayLead := e.within(now, e.bothLeadAt) || e.lastAcked.Before(elected)
	if !elected.IsZero() && peerMayLead {
		return false
	}
	heardInTime := now.Sub(e.lastAcked) <= e.claimTimeout()-e.lease
	return heardInTime && !e.otherClaims(now)
}

// yields reports whether this node must give up its claim (rule S13). Another claimant's kernel
// answers, too. Its beacon comes about as soon as that answer, so the answer waits for it. own is
// the reach that this node tells (rule S18).
func (e *peerMonitor) yields(now time.Time, own reach) bool {
	outranked := e.outranked(now, own)
	if outranked || own.outranks(e.otherReach(now)) {
		return outranked
	}
	if e.otherClaims(now) {
		return e.second
	}
	kernelServes := !e.kernelRepliedAt.IsZero() && now.Sub(e.kernelRepliedAt) >= e.interval/4
	saysItServes := now.Sub(e.peerServesAt) < e.interval
	return kernelServes || saysItServes
}

// explainKernelReply forgets the answer of a kernel whose beacons decide who yields. It must not count after them.
func (e *peerMonitor) explainKernelReply(now time.Time, own reach) {
	reachDecides := e.outranked(now, own) || own.outranks(e.otherReach(now))
	if reachDecides || e.otherClaims(now) {
		e.kernelRepliedAt = time.Time{}
	}
}
