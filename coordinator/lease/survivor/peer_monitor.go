package survivor

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/incarnation"
)

// peerMonitor judges what one of two nodes hears of its peer. It has no goroutine and reads no clock.
//
// Each beacon acknowledges the newest beacon that its sender has read. That shows that both directions work, and that
// the beacon is no replay (S5). The package comment derives the times.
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

	// How long this node has listened. Silence counts only for that time (S6).
	begun          time.Time // when it first listened for this peer
	lastStep       time.Time // when it last read the network
	listeningSince time.Time // the end of its last stall or send failure

	// What has come from the peer.
	read            beaconID  // its newest beacon
	lastSignOfLife  time.Time // by a beacon or by TCP
	lastReceived    time.Time // when its newest beacon came
	lastAcked       time.Time // when this node sent the newest beacon that the peer has acknowledged
	lastAckedOnWire time.Time // when an acknowledgement last came on the clients' network
	firstUnacked    time.Time // since when its beacons acknowledge nothing; zero while they do
	lastTCP         time.Time // its last sign of life by TCP
	lastTCPExchange time.Time // when TCP last worked in both directions
	loss            beaconLoss
	kernelProbes

	// What the peer's newest beacon says. A time is when the beacon came, or zero if the beacon denies the fact.
	peerClaimsAt time.Time
	peerServesAt time.Time // by a leader's lease
	bothLeadAt   time.Time // the peer leads, although it knows that this node does
	peerFit      bool      // it could take over all clients
	peerSays     flags     // also if the beacon acknowledges none

	// Which node has reached clients while the two were apart (S18).
	peerContact       clientContact // as the peer last reported it
	peerContactAt     time.Time     // when that report came
	peerContactBeacon beaconID      // the newest beacon whose report counts
	partition         partition

	// Whether the peer may have taken a role from this node (O11, O12).
	leaseEnd    time.Time // when this node's last lease ends, or has ended
	peerDecided time.Time // when the peer last served as leader or claimant
	claimHeard  time.Time // when the peer last claimed, also if that claim has ended
	waitsSince  time.Time // see peerWaits

	wasUnplugged bool // see noteLink
}

// A sentBeacon is a beacon that the peer may acknowledge. It has the process number, too, because that may change.
type sentBeacon struct {
	beaconID
	at time.Time
}

// claimTimeout is T = L + 4 B. After so long a silence, any lease of the peer has ended, also if its last beacons were
// lost (S8).
func (p *peerMonitor) claimTimeout() time.Duration { return p.lease + 4*p.interval }

// maxBeaconGap is for how long a network that works may lose all beacons.
func (p *peerMonitor) maxBeaconGap() time.Duration { return 3 * p.interval }

// listenAnew has the silence count from now.
func (p *peerMonitor) listenAnew(now time.Time) { p.listeningSince, p.lastStep = now, now }

// wake notes that the loop runs. After a stall the silence counts from now, because the node has not listened (S6).
func (p *peerMonitor) wake(now time.Time) {
	if now.Sub(p.lastStep) > 2*p.interval {
		p.listeningSince = now
	}
	p.lastStep = now
}

// next numbers and returns the beacon to send now.
func (p *peerMonitor) next(now time.Time, f flags) beacon {
	p.number++
	process := uint64(p.process.Load())
	p.sent[p.number%uint32(len(p.sent))] = sentBeacon{beaconID{process, p.number}, now}
	return beacon{process: process, number: p.number, heard: p.read, flags: f}
}

// fastBeaconsFor is how long a node sends fast beacons. They cost CPU time, and a peer that is away for longer is most
// likely off.
const fastBeaconsFor = time.Minute

// beaconInterval is the time between two beacons. It is short while the peer is silent: both nodes may serve then, and
// when the partition heals they do so until the next beacon (S4).
func (p *peerMonitor) beaconInterval(now time.Time) time.Duration {
	if late := p.silence(now) - p.claimTimeout(); late >= 0 && late < fastBeaconsFor {
		return p.fastInterval()
	}
	return p.interval
}

func (p *peerMonitor) fastInterval() time.Duration { return p.interval / 10 }

// noteSent notes that a beacon goes to the clients' network. A beacon by TCP does not count, because it proves nothing
// about that network.
func (p *peerMonitor) noteSent(now time.Time) { p.lastSent, p.beaconDue = now, false }

// noteSendFailure notes that a beacon could not be sent. Meanwhile the peer's silence says nothing (S6).
func (p *peerMonitor) noteSendFailure(now time.Time) {
	p.listeningSince = now
	p.beaconDue = true
	if p.sendFailsSince.IsZero() {
		p.sendFailsSince = now
	}
}

// cutOff reports whether this node has neither sent nor heard anything for so long that its peer may soon claim (S16).
func (p *peerMonitor) cutOff(now time.Time) bool {
	cannotSend := !p.sendFailsSince.IsZero() && now.Sub(p.sendFailsSince) >= p.maxBeaconGap()
	return cannotSend && now.Sub(p.lastSignOfLife) >= p.maxBeaconGap()
}

// sentAt returns when this node sent a beacon, or zero if that was longer than T ago or by another process.
func (p *peerMonitor) sentAt(now time.Time, m beaconID) time.Time {
	sent := p.sent[m.number%uint32(len(p.sent))]
	if sent.beaconID != m || now.Sub(sent.at) > p.claimTimeout() {
		return time.Time{}
	}
	return sent.at
}

// hear takes in a beacon of the peer. wire says that it came by the clients' network. elected is when this node began
// to lead, or zero if it does not lead.
func (p *peerMonitor) hear(now time.Time, b beacon, wire bool, elected time.Time) {
	// The peer may remember a higher number of this node, and ignore its beacons. Even an old beacon shows that (V1).
	p.process.Remembered(b.heard.process, b.heard.number, p.number)
	m := beaconID{b.process, b.number}
	ackedAt := p.sentAt(now, b.heard)
	acks := !ackedAt.IsZero()
	isNewest := m.newer(p.read)
	// A beacon that a later one by TCP has overtaken still shows that the clients' network works.
	ofLivingProcess := isNewest || m.process == p.read.process
	if wire && acks && ofLivingProcess {
		p.lastAckedOnWire = now
	}
	if !isNewest { // an old beacon must not take back what a newer one has said
		return
	}
	p.noteLoss(now, b)
	p.read = m
	p.noteWaiting(now, acks && !b.serves && !b.claims)
	// Over a link that carries one direction, no beacon acknowledges ours, but its contact with clients matters (S17).
	// Each such beacon counts only once, so a replay comes to an end.
	if m.process == p.peerContactBeacon.process && m.newer(p.peerContactBeacon) {
		p.hearClientContact(now, m, b.clientContact)
	}
	p.noteAck(now, ackedAt)
	// A replayed beacon cannot acknowledge a recent one of ours. Nor can a peer that has just started, so it gets T.
	mayBeReplay := !acks && now.Sub(p.firstUnacked) > p.claimTimeout()
	if mayBeReplay {
		return
	}
	p.hearClientContact(now, m, b.clientContact)
	knowsOfElection := !elected.IsZero() && !ackedAt.Before(elected)
	p.believe(now, b.flags, knowsOfElection)
}

// noteAck takes in the acknowledgement of a new beacon. ackedAt is when this node sent the acknowledged beacon, or zero
// if there is none.
func (p *peerMonitor) noteAck(now, ackedAt time.Time) {
	afterSilence := now.Sub(p.lastReceived) > p.claimTimeout()
	// A peer on guard waits only half an interval for the reply (S17).
	afterGap := now.Sub(p.lastReceived) > p.maxBeaconGap()
	p.beaconDue = p.beaconDue || afterGap
	p.lastReceived = now
	if !ackedAt.IsZero() {
		p.firstUnacked = time.Time{}
		p.lastAcked = protocol.Latest(p.lastAcked, ackedAt)
		return
	}
	if p.firstUnacked.IsZero() || afterSilence {
		p.firstUnacked = now
	}
	p.beaconDue = true // so the peer has one to acknowledge
}

// believe takes in what the peer says of itself. knowsOfElection says that the peer has heard this node since it leads.
func (p *peerMonitor) believe(now time.Time, f flags, knowsOfElection bool) {
	p.lastSignOfLife = now
	p.peerFit = f.fit
	p.peerClaimsAt = when(f.claims, now)
	p.peerServesAt = when(f.serves, now)
	p.bothLeadAt = when(f.leads && knowsOfElection, now)
	p.claimHeard = protocol.Latest(p.claimHeard, p.peerClaimsAt)
	mayTakeRoles := f.claims || f.serves && f.leads
	if mayTakeRoles {
		p.peerDecided = now
	}
}

// when returns the time if the fact holds, and zero otherwise.
func when(is bool, now time.Time) time.Time {
	if is {
		return now
	}
	return time.Time{}
}

// noteSignOfLife takes in a sign by TCP that the peer's agent ran at that time.
func (p *peerMonitor) noteSignOfLife(at time.Time) {
	// The sign ends the fast beacons, but only a beacon ends a split brain. So send one more at once (S4).
	p.beaconDue = p.beaconDue || p.silence(at) >= p.claimTimeout()
	p.lastSignOfLife = protocol.Latest(p.lastSignOfLife, at)
	p.lastTCP = protocol.Latest(p.lastTCP, at)
}

// silence returns for how long the peer has been silent while this node listened.
func (p *peerMonitor) silence(now time.Time) time.Duration {
	if now.Sub(p.lastStep) > 2*p.interval {
		return 0
	}
	since := p.listeningSince
	if p.lastSignOfLife.After(since) {
		since = p.lastSignOfLife
	}
	return now.Sub(since)
}

// within reports whether something was heard in the last T.
func (p *peerMonitor) within(now, at time.Time) bool {
	return !at.IsZero() && now.Sub(at) < p.claimTimeout()
}

// peerClaims reports whether the peer's newest beacon announces a claim, and is recent.
func (p *peerMonitor) peerClaims(now time.Time) bool { return p.within(now, p.peerClaimsAt) }

// beaconsPass reports whether beacons cross the clients' network in both directions (S7).
func (p *peerMonitor) beaconsPass(now time.Time) bool { return p.within(now, p.lastAckedOnWire) }

// onlyTCPPasses reports that the peer's agent is heard, but beacons on the clients' network settle nothing.
func (p *peerMonitor) onlyTCPPasses(now time.Time) bool {
	return p.within(now, p.lastTCP) && !p.beaconsPass(now)
}

// mayStartServing reports whether this node may take a lease after none, or declare its peer dead (S9). Either the peer
// has heard this node so lately that it cannot claim before a new lease ends. Or the peer has been silent for so long
// that it would have claimed already, if it could.
func (p *peerMonitor) mayStartServing(now, elected time.Time) bool {
	if p.silence(now) >= p.claimTimeout() {
		return true
	}
	peerMayLead := p.within(now, p.bothLeadAt) || p.lastAcked.Before(elected)
	if !elected.IsZero() && peerMayLead {
		return false
	}
	heardInTime := now.Sub(p.lastAcked) <= p.claimTimeout()-p.lease
	return heardInTime && !p.peerClaims(now)
}

// yields reports whether this node must give up its claim. own is the contact with clients that this node reports. That
// contact decides first (S18). Then the node yields to a peer that serves, or as the second of two claimants (S13).
func (p *peerMonitor) yields(now time.Time, own clientContact) bool {
	outranked := p.outranked(now, own)
	if outranked || own.outranks(p.peerClientContact(now)) {
		return outranked
	}
	if p.peerClaims(now) {
		return p.second
	}
	// A claimant's kernel replies to probes, too. So a reply counts only when a beacon has had time to explain it.
	kernelServes := !p.kernelRepliedAt.IsZero() && now.Sub(p.kernelRepliedAt) >= p.interval/4
	saysItServes := now.Sub(p.peerServesAt) < p.interval
	return kernelServes || saysItServes
}

// explainKernelReply forgets a kernel's reply while the peer's beacons decide who yields. The reply must not count
// later, when the peer has yielded.
func (p *peerMonitor) explainKernelReply(now time.Time, own clientContact) {
	contactDecides := p.outranked(now, own) || own.outranks(p.peerClientContact(now))
	if contactDecides || p.peerClaims(now) {
		p.kernelRepliedAt = time.Time{}
	}
}
