package survivor

import (
	"cmp"
	"time"

	"earshot/coordinator/status/warning"
)

// A bad cable loses many beacons, so each of the two nodes takes the other for dead every few seconds. And the node with
// that cable may end up with all clients. So each node asks its gateway whose link it is, and that node stands aside for
// as long as the loss lasts (S22).

// beaconLoss is what a node knows of the beacons that its peer has sent in vain.
type beaconLoss struct {
	average float64   // of how many are lost between two that arrive
	since   time.Time // when the link became lossy; zero if it is not
	last    time.Time // when the average was last above lossEnds
}

const (
	// A link becomes lossy at an average of lossBegins. A loss of 50 % reaches that by chance within seconds, and one of
	// 30 % does not: TCP between the nodes comes and goes then, and would keep the peer from claiming. The link stays
	// lossy until nearly all beacons pass, because each change of the verdict may cost a grace.
	lossBegins, lossEnds = 1.2, 0.1
	// lossSamples is the weight of the past. longestGap limits one sample, so that a partition is no loss.
	lossSamples, longestGap = 16, 8
)

// The times of this rule, in units of T.
const (
	// cleanAfter is how long the gateway must reply beside the loss. A lossy link misses its replies sooner.
	cleanAfter = 4
	// lossEndsAfter outlasts the pauses of a loose plug. Fast beacons lower the average within T/2.
	lossEndsAfter = 4
	// lossySilence ends the record of a loss, so that it outlasts a burst.
	// It has 80 slow beacons, which a link with 85 % loss all loses once in 400,000 times.
	lossySilence = 8
)

func (l beaconLoss) with(now time.Time, lost uint32, claimTimeout time.Duration) beaconLoss {
	l.average += (float64(min(lost, longestGap)) - l.average) / lossSamples
	switch {
	case l.average >= lossBegins:
		l.since, l.last = cmp.Or(l.since, now), now
	case l.average >= lossEnds:
		l.last = now
	case now.Sub(l.last) >= lossEndsAfter*claimTimeout:
		return beaconLoss{average: l.average}
	}
	return l
}

// noteLoss takes in a beacon that is newer than the last one. It needs no acknowledgement, because those are lost, too.
func (p *peerMonitor) noteLoss(now time.Time, b beacon) {
	if b.process == p.read.process && p.hearsAtAll(now) {
		p.loss = p.loss.with(now, b.number-p.read.number-1, p.claimTimeout())
	} else {
		p.loss = beaconLoss{}
	}
	p.peerSays = b.flags
}

func (p *peerMonitor) hearsAtAll(now time.Time) bool {
	return now.Sub(p.lastReceived) < lossySilence*p.claimTimeout()
}

func (p *peerMonitor) isLossy(now time.Time) bool { return !p.loss.since.IsZero() && p.hearsAtAll(now) }

// A linkVerdict says whether this node's link loses the beacons.
type linkVerdict int

const (
	linkUnknown linkVerdict = iota
	linkClean
	linkBad
)

// judgeLink decides whether the node stands aside for its link.
func (t *twoNodes) judgeLink(now time.Time) {
	verdict := t.askGateway(now)
	leads := t.Store.Leadership().Self
	loggedDead := t.view.Load().state.Nodes[t.Node].Failed
	t.mu.Lock()
	defer t.mu.Unlock()
	peer := t.monitor.peerSays
	// A peer with a lease, as by a management network, makes no claim. So nobody would take the leader's clients.
	peerCannotClaim := leads && peer.serves && !loggedDead
	peerLives := t.monitor.within(now, t.monitor.lastReceived) // see linkDuties
	avoids := verdict == linkBad && peer.cleanLink && peerLives && !peerCannotClaim
	if avoids && !t.avoidsLink {
		t.Log.Warn(t.Node + " lets " + t.peerName() + " take over: its link loses many frames")
	}
	t.link, t.avoidsLink = verdict, avoids
}

// linkDuties says what the loop does between two steps. A node that reports a clean link sends further beacons. Then
// enough of them pass the peer's bad link, so that a silence of T still shows this node's death. That peer has no lease
// and makes no claim, so its next step is soon enough to read them. A step for each would cost several times the CPU time.
func (t *twoNodes) linkDuties() (sendsMore, readsLater bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cleanLink && !t.standsAside(time.Now()), t.avoidsLink
}

// askGateway judges the link while beacons are lost. The gateway may be behind the peer's link, as a guest on that
// hypervisor. So its silence counts only if this node's clients need it, or fail. A node that stands aside has no
// clients, so that verdict stays.
func (t *twoNodes) askGateway(now time.Time) linkVerdict {
	t.mu.Lock()
	since, was := t.monitor.loss.since, t.link
	isLossy := t.monitor.isLossy(now)
	hasLasted := now.Sub(since) >= cleanAfter*t.monitor.claimTimeout()
	t.mu.Unlock()
	if !isLossy || t.ProbeGateway == nil {
		return linkUnknown
	}
	replied, silent, needed := t.ProbeGateway(since)
	switch {
	case replied && !silent && hasLasted:
		return linkClean
	case t.isIndispensable(): // a lossy link serves some clients
		return linkUnknown
	case was == linkBad, silent && (needed || t.Failing != nil && t.Failing()):
		return linkBad
	}
	return linkUnknown
}

// linkWarnings implements [Survivor.LinkWarnings].
func (t *twoNodes) linkWarnings() []warning.Warning {
	v := t.view.Load()
	if !v.ofTwo {
		return nil
	}
	peer := v.state.Other(t.Node)
	t.mu.Lock()
	defer t.mu.Unlock()
	claimed, _ := t.claim.serves()
	isAlone := peer.Failed || claimed != nil
	cleanNodeServes := t.link == linkClean || t.avoidsLink
	if !isAlone || !t.monitor.isLossy(time.Now()) || cleanNodeServes {
		return nil
	}
	return []warning.Warning{warning.LinkLossy.New(
		"%s runs, but many of its frames are lost, so those of clients may be, too: check the cables and switch ports of both nodes", peer.Name)}
}

// isIndispensable reports that the node runs a service that would stop without it.
func (t *twoNodes) isIndispensable() bool {
	faults, _ := t.Ready.Faults()
	lacksQuorum := !t.Store.Leadership().Self // as a claimant does, so it runs no service with fence
	_, _, indispensable := fitnessBy(t.view.Load().state, faults, lacksQuorum)
	return indispensable || t.holdsPrimary()
}
