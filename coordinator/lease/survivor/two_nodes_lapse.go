package survivor

import "time"

// While this node has no lease, its peer may become the active node of a service with `active: one`. Normally the log
// reports that. But if the peer falls silent first, this node goes on by its old map, and must not go on with its old
// connections (O11). This file measures such a lapse, and reports it to the owner of the roles.

// noteLease keeps the end of this node's lease. left is 0 for a lease of the previous process, whose end is not known
// here.
func (p *peerMonitor) noteLease(now time.Time, serves bool, left time.Duration) {
	switch {
	case serves:
		p.leaseEnd = now.Add(left)
	case p.leaseEnd.After(now): // it was revoked
		p.leaseEnd = now
	}
}

// unloggedLapse returns for how long this node had been without a lease when its silent peer could last have taken a
// role. It is 0 while the peer is heard, and if the peer fell silent before this node's lease ended.
func (p *peerMonitor) unloggedLapse(now time.Time) time.Duration {
	if p.peerDecided.IsZero() || p.silence(now) < p.maxBeaconGap() {
		return 0
	}
	lastChance := p.peerDecided.Add(p.interval) // the peer may have lived until its next beacon was due
	return max(lastChance.Sub(p.leaseEnd), 0)
}

// returnedClaim returns the same time for a peer that is still heard, and has ended its claim.
func (p *peerMonitor) returnedClaim() time.Duration {
	hasEnded := p.peerClaimsAt.IsZero() && !p.claimHeard.IsZero() && p.claimHeard.Equal(p.peerDecided)
	if !hasEnded {
		return 0
	}
	return max(p.claimHeard.Add(p.interval).Sub(p.leaseEnd), 0)
}

// noteLink returns for how long this node has had neither link nor lease. It cannot hear meanwhile whether its peer
// serves, or has lost its link, too. The time is 0 once the node has an ordinary lease beside its peer, because then
// the log has what happened. isNews says that the time is to be reported.
func (p *peerMonitor) noteLink(now time.Time, serves, claims bool) (unplugged time.Duration, isNews bool) {
	if p.cutOff(now) && !serves {
		p.wasUnplugged = true
		return now.Add(p.interval).Sub(p.leaseEnd), true
	}
	rejoined := serves && !claims && now.Sub(p.lastSignOfLife) < p.maxBeaconGap()
	isNews = p.wasUnplugged && rejoined
	p.wasUnplugged = p.wasUnplugged && !rejoined
	return 0, isNews
}

// judgeLapse reports a lapse once, and the time without a link. A lapse is reported more than a lease before the peer's
// silence lets this node serve.
func (t *twoNodes) judgeLapse(now time.Time) {
	serves, left := t.Lease.HasLease(now), t.Lease.Left(now)
	t.mu.Lock()
	t.monitor.noteLease(now, serves, left)
	unplugged, isNews := t.monitor.noteLink(now, serves, t.claim.claims())
	lapse := t.monitor.unloggedLapse(now)
	if !t.stoodAside.IsZero() { // TCP is blocked, so no renewal names the roles that the peer has served
		lapse = max(lapse, t.monitor.returnedClaim())
	}
	if lapse > 0 {
		t.monitor.peerDecided = time.Time{}
	}
	t.mu.Unlock()
	if lapse > 0 && t.Lapsed != nil {
		t.Lapsed(lapse)
	}
	if isNews && t.Unplugged != nil {
		t.Unplugged(unplugged)
	}
}
