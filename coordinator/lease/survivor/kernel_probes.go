package survivor

import "time"

// A silent agent may only be restarting, while its kernel serves on. So a node probes the virtual IP by ARP or
// neighbour discovery before it claims. Only a kernel with a lease replies (S15).

// kernelProbes is the part of the peerMonitor that keeps the times of these probes.
type kernelProbes struct {
	lastProbeAt time.Time
	// unansweredSince is when the first probe after the last reply was sent.
	unansweredSince time.Time
	// finalProbeAt is when the first probe was sent that followed maxBeaconGap without a reply. It is zero until then.
	finalProbeAt time.Time
	// kernelRepliedAt is when the first reply came that no decision has used yet.
	kernelRepliedAt time.Time
}

// noteProbe notes that a probe is sent.
func (p *peerMonitor) noteProbe(now time.Time) {
	p.lastProbeAt = now
	if p.unansweredSince.IsZero() {
		p.unansweredSince = now
	}
	if p.finalProbeAt.IsZero() && now.Sub(p.unansweredSince) > p.maxBeaconGap()+p.maxBeaconGap()/50 {
		p.finalProbeAt = now
	}
}

// hearKernel takes in a reply of the peer's kernel.
func (p *peerMonitor) hearKernel(now time.Time) {
	p.unansweredSince, p.finalProbeAt = time.Time{}, time.Time{}
	if p.kernelRepliedAt.IsZero() {
		p.kernelRepliedAt = now
	}
}

// endProbes forgets the results so far, because the node has stopped probing.
func (p *peerMonitor) endProbes() {
	p.kernelProbes = kernelProbes{lastProbeAt: p.lastProbeAt}
}

// probeInterval returns the time between two probes, or 0 if none is needed.
func (p *peerMonitor) probeInterval(now time.Time, claims, leads bool) time.Duration {
	switch {
	case leads && !claims:
		return 0
	case !claims && p.silence(now) < p.maxBeaconGap():
		return 0
	case p.probesSlowly(now, claims):
		return max(p.interval, slowProbeInterval)
	}
	return p.interval / 2
}

// slowProbeInterval is the least time between two probes in a state that can last. Switches with ARP inspection shut a
// port down at some 15 ARP packets a second.
const slowProbeInterval = 150 * time.Millisecond

// probesSlowly reports that no claim waits for the probes: the node claims already, has probed often enough, or the
// peer's kernel goes on serving without its agent.
func (p *peerMonitor) probesSlowly(now time.Time, claims bool) bool {
	servesWithoutAgent := p.unansweredSince.IsZero() && p.silence(now) >= 2*p.claimTimeout()
	return claims || !p.finalProbeAt.IsZero() || servesWithoutAgent
}

// kernelSilent reports whether the peer's kernel has left enough probes unanswered to count as having no lease.
func (p *peerMonitor) kernelSilent(now time.Time) bool {
	return !p.finalProbeAt.IsZero() && now.Sub(p.finalProbeAt) >= p.interval
}
