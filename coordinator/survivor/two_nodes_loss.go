package survivor

import (
	"cmp"
	"time"
)

// A bad cable loses many beacons, so each of the two nodes takes the other for dead every few seconds. And the node with
// that cable may end up with all clients. So each node asks its gateway whose link it is, and that node stands aside for
// as long as the loss lasts (S22).

// beaconLoss is what a node knows of the beacons that its peer has sent in vain.
type beaconLoss struct {
	average float64   // of how many are lost between two that arrive
	since   time.Time // when the link became lossy; zero if it is not
}

const (
	// A link becomes lossy at an average of lossBegins, which a loss of 50 % soon reaches and one of 30 % does not. Below
	// that, TCP between the nodes comes and goes, and keeps the peer from claiming. The link stays lossy until nearly all
	// beacons pass, because each change of the verdict may cost a grace.
	lossBegins, lossEnds = 1.2, 0.1
	// lossSamples is the weight of the past. longestGap limits one sample, so that a partition is no loss.
	lossSamples, longestGap = 16, 8
)

// The times of this rule, in units of T.
const (
	// cleanAfter is how long the gateway must reply beside the loss. A lossy link misses its replies sooner.
	cleanAfter = 4
	// lossySilence shows that the peer is dead. It has 80 beacons, which a link with 85 % loss all loses once in 400,000 times.
	lossySilence = 8
)

func (l beaconLoss) with(now time.Time, lost uint32) beaconLoss {
	l.average += (float64(min(lost, longestGap)) - l.average) / lossSamples
	switch {
	case l.average >= lossBegins:
		l.since = cmp.Or(l.since, now)
	case l.average < lossEnds:
		l.since = time.Time{}
	}
	return l
}

// noteLoss takes in a beacon that is newer than the last one. It needs no acknowledgement, because those are lost, too.
func (p *peerMonitor) noteLoss(now time.Time, b beacon) {
	if b.process == p.read.process && p.hearsAtAll(now) {
		p.loss = p.loss.with(now, b.number-p.read.number-1)
	} else {
		p.loss = beaconLoss{}
	}
	p.peerSays = b.flags
}

func (p *peerMonitor) hearsAtAll(now time.Time) bool {
	return now.Sub(p.lastReceived) < lossySilence*p.claimTimeout()
}

// A linkVerdict says whether this node's link loses the beacons.
type linkVerdict int

const (
	linkUnknown linkVerdict = iota
	linkClean
	linkBad
)

// judgeLink asks the gateway while beacons are lost. It may be behind the peer's link, as a guest on that hypervisor. So
// its silence counts only if this node's clients need it, or fail. A node that stands aside has no clients, so the
// verdict stays.
func (t *twoNodes) judgeLink(now time.Time) {
	t.mu.Lock()
	since, was := t.monitor.loss.since, t.link
	isLossy := !since.IsZero() && t.monitor.hearsAtAll(now)
	hasLasted := now.Sub(since) >= cleanAfter*t.monitor.claimTimeout()
	t.mu.Unlock()
	verdict := linkUnknown
	if isLossy && t.Gateway != nil {
		replied, silent, needed := t.Gateway(since)
		switch {
		case !silent && hasLasted && replied:
			verdict = linkClean
		case t.isIndispensable(): // a lossy link serves some clients
		case was == linkBad, silent && (needed || t.Failing != nil && t.Failing()):
			verdict = linkBad
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.link = verdict
	avoids := t.avoidsBadLink()
	if avoids && !t.avoided {
		t.Log.Warn(t.Node + " lets " + t.peerName() + " take over: its link loses many frames")
	}
	t.avoided = avoids
}

// isIndispensable reports that the node runs a service that would stop without it. Only a voter's peer lacks the quorum
// for those with fence.
func (t *twoNodes) isIndispensable() bool {
	faults, _ := t.Ready.Faults()
	_, _, indispensable := fitnessBy(t.view.Load().state, faults, !t.Store.Leadership().Self)
	return indispensable || t.holdsPrimary()
}

// avoidsBadLink reports that the node stands aside for its link. The caller holds the lock.
func (t *twoNodes) avoidsBadLink() bool { return t.link == linkBad && t.monitor.peerSays.cleanLink }
