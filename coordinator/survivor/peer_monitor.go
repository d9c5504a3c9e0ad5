package survivor

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
)

// peerMonitor judges what a node hears of the other one. It has no goroutine and reads no clock. The rules
// S4 to S15 of docs/protocol.md say why each time is as it is.
type peerMonitor struct {
	lease    time.Duration       // L
	interval time.Duration       // B: between two beacons
	process  *incarnation.Number // of this node's agent
	second   bool                // of the two nodes, this one is the second by name

	number         uint32 // of the newest beacon sent, by the clients' network or by a call
	sent           [256]sentBeacon
	lastSent       time.Time // when one was last sent by the clients' network
	sendFailsSince time.Time // none has left since then; zero: they do
	read           mark      // the newest beacon read

	lastStep        time.Time // when the loop last read and judged
	listeningSince  time.Time // it has done so without a break since then (rule S6)
	lastSignOfLife  time.Time // the last sign of life, of any kind
	lastAcked       time.Time // when the newest beacon was sent that the other node has named (rule S5)
	lastAckedOnWire time.Time // when a beacon that named one of ours last came from the clients' network
	lastReceived    time.Time // when any beacon last came
	firstUnacked    time.Time // the first beacon since then that named none of ours
	reply           bool      // such a beacon or the end of a silence is to be answered at once, or none could leave: the next step sends one
	claims          time.Time // when the other node last said that it claims; zero: it does not
	answers         time.Time // when the other node last said that it answers; zero: it does not
	peerFit         bool      // by its last beacon
	bothLead        time.Time // when the other node last said that it leads although it knew that this one does

	begun           time.Time // when the monitor first listened for this other node
	lastTCP         time.Time // the last sign of life by TCP
	lastTCPExchange time.Time // the last of those that shows both directions
	reach           reach     // what the other node last told of its own (rule S18)
	reachHeard      time.Time // when that was
	reachBeacon     mark      // the newest beacon that could tell it
	alone           solitude

	leaseEnd    time.Time // when this node's last lease ends, or has ended
	peerDecided time.Time // when the other node last served as leader or claimant (rule O11)
	claimHeard  time.Time // the last claim, also if it has ended
	waitsSince  time.Time // see peerWaits

	asked      time.Time // the last question to the other kernel (rule S15)
	unanswered time.Time // the first one since its last answer
	enough     time.Time // one that was asked long enough after that
	answered   time.Time // the first answer that is not dealt with
}

// A sentBeacon has its whole mark, because the process may take another number.
type sentBeacon struct {
	mark
	at time.Time
}

// A silence of T = L + 4 B counts.
func (e *peerMonitor) silent() time.Duration { return e.lease + 4*e.interval }

// lost is for how long a network that works may lose all beacons.
func (e *peerMonitor) lost() time.Duration { return 3 * e.interval }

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
	if late := e.silence(now) - e.silent(); late >= 0 && late < hurriesFor {
		return e.interval / 10
	}
	return e.interval
}

// noteSent notes that a beacon goes to the clients' network. A call replaces none: it proves nothing about
// that network.
func (e *peerMonitor) noteSent(now time.Time) { e.lastSent, e.reply = now, false }

// noteSendFailure notes that no beacon leaves. Meanwhile the silence of the other node says nothing (rule S6).
func (e *peerMonitor) noteSendFailure(now time.Time) {
	e.listeningSince, e.reply = now, true
	if e.sendFailsSince.IsZero() {
		e.sendFailsSince = now
	}
}

// cutOff reports whether this node can reach nobody for so long that the other one may soon claim.
func (e *peerMonitor) cutOff(now time.Time) bool {
	return !e.sendFailsSince.IsZero() && now.Sub(e.sendFailsSince) >= e.lost() && now.Sub(e.lastSignOfLife) >= e.lost()
}

// sentAt is when a beacon was sent; zero if that was longer than T ago, or by another process.
func (e *peerMonitor) sentAt(now time.Time, m mark) time.Time {
	sent := e.sent[m.number%uint32(len(e.sent))]
	if sent.mark != m || now.Sub(sent.at) > e.silent() {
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
	at := e.sentAt(now, b.heard)
	if !m.newer(e.read) {
		// A late one must not take back what a newer one said. But it came by the clients' network, and
		// a call that was sent after it may be faster.
		if wire && !at.IsZero() && m.process == e.read.process {
			e.lastAckedOnWire = now
		}
		return
	}
	e.read = m
	e.noteWaiting(now, !at.IsZero() && !b.answers && !b.claims)
	// Over a link that carries one direction, beacons name none of ours. Each counts once, so a recording ends.
	if m.process == e.reachBeacon.process && m.newer(e.reachBeacon) {
		e.hearReach(now, m, b.reach)
	}
	if at.IsZero() {
		// The other agent may have just started, or this one was stopped. A recording never names a
		// new beacon, so it counts for T only.
		if e.firstUnacked.IsZero() || now.Sub(e.lastReceived) > e.silent() {
			e.firstUnacked = now
		}
		e.lastReceived, e.reply = now, true
		if now.Sub(e.firstUnacked) > e.silent() {
			return
		}
	} else {
		e.lastReceived, e.firstUnacked = now, time.Time{}
		if at.After(e.lastAcked) {
			e.lastAcked = at
		}
		if wire {
			e.lastAckedOnWire = now
		}
	}
	e.lastSignOfLife, e.peerFit = now, b.fit
	e.hearReach(now, m, b.reach)
	e.claims, e.answers, e.bothLead = when(b.claims, now), when(b.answers, now), time.Time{}
	e.claimHeard = protocol.Latest(e.claimHeard, e.claims)
	mayTakeRoles := b.claims || b.answers && b.leads
	if mayTakeRoles {
		e.peerDecided = now
	}
	if !elected.IsZero() {
		e.bothLead = when(b.leads && !at.IsZero() && !at.Before(elected), now)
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
	e.reply = e.reply || e.silence(at) >= e.silent()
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
func (e *peerMonitor) within(now, at time.Time) bool { return !at.IsZero() && now.Sub(at) < e.silent() }

// otherClaims reports whether the other node answers for all.
func (e *peerMonitor) otherClaims(now time.Time) bool { return e.within(now, e.claims) }

// hears reports whether beacons come through in both directions (rule S7).
func (e *peerMonitor) hears(now time.Time) bool { return e.within(now, e.lastAckedOnWire) }

// sure reports whether this node may begin to answer, and judge the other one (rule S9). It was
// either heard so lately that the other node cannot claim before a lease from now on ends. Or the
// other node has been silent for so long that it would have claimed already, if it could.
func (e *peerMonitor) sure(now, elected time.Time) bool {
	if e.silence(now) >= e.silent() {
		return true
	}
	if !elected.IsZero() && (e.within(now, e.bothLead) || e.lastAcked.Before(elected)) {
		return false
	}
	return !e.lastAcked.IsZero() && now.Sub(e.lastAcked) <= e.silent()-e.lease && !e.otherClaims(now)
}

// ask notes a question to the other kernel (rule S15).
func (e *peerMonitor) ask(now time.Time) {
	e.asked = now
	if e.unanswered.IsZero() {
		e.unanswered = now
	}
	if e.enough.IsZero() && now.Sub(e.unanswered) > e.lost()+e.lost()/50 {
		e.enough = now
	}
}

// hearKernel takes in an answer of the other kernel.
func (e *peerMonitor) hearKernel(now time.Time) {
	e.unanswered, e.enough = time.Time{}, time.Time{}
	if e.answered.IsZero() {
		e.answered = now
	}
}

// rest ends the questions. The next ones count anew.
func (e *peerMonitor) rest() {
	e.unanswered, e.enough, e.answered = time.Time{}, time.Time{}, time.Time{}
}

// asksEvery is the time between two questions to the other kernel; 0: none is needed.
func (e *peerMonitor) asksEvery(now time.Time, claims, leads bool) time.Duration {
	switch {
	case leads:
		return 0
	case !claims && e.silence(now) < e.lost():
		return 0
	case e.lasting(now, claims):
		return max(e.interval, lastingQuestions)
	}
	return e.interval / 2
}

// lastingQuestions is the least time between two questions in a state that can last. Switches with
// ARP inspection shut a port down at some 15 ARP packets a second.
const lastingQuestions = 150 * time.Millisecond

// lasting reports that no claim waits for the questions: the node claims already, has asked often
// enough, or the other kernel goes on answering without its agent.
func (e *peerMonitor) lasting(now time.Time, claims bool) bool {
	return claims || !e.enough.IsZero() || e.unanswered.IsZero() && e.silence(now) >= 2*e.silent()
}

// kernelSilent reports whether the other kernel has left enough questions without an answer.
func (e *peerMonitor) kernelSilent(now time.Time) bool {
	return !e.enough.IsZero() && now.Sub(e.enough) >= e.interval
}

// yields reports whether this node must give up its claim (rule S13). Another claimant's kernel
// answers, too. Its beacon comes about as soon as that answer, so the answer waits for it. own is
// the reach that this node tells (rule S18).
func (e *peerMonitor) yields(now time.Time, own reach) bool {
	if outranked := e.outranked(now, own); outranked || own.outranks(e.otherReach(now)) {
		e.answered = time.Time{}
		return outranked
	}
	if e.otherClaims(now) {
		e.answered = time.Time{}
		return e.second
	}
	kernel := !e.answered.IsZero() && now.Sub(e.answered) >= e.interval/4
	return kernel || !e.answers.IsZero() && now.Sub(e.answers) < e.interval
}
