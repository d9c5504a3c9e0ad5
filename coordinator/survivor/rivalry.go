package survivor

import "time"

// A rivalry is all in which the claim of a last node differs from that of one of two: whom the node listens to, and how
// it speaks. claim.go does the rest for both.
type rivalry interface {
	// allowsClaim reports that no other node serves, or is about to.
	allowsClaim(now time.Time) bool
	// judgeClaim completes the facts of a claim. granted: a lease of the leader waits.
	judgeClaim(now time.Time, c claimant, granted bool) claimant
	transmit() error
	// beforeRenewal makes sure that a beacon precedes each lease of a claim.
	beforeRenewal()
	// stayAwake is a step without decisions: it listens, probes and sends a beacon.
	stayAwake()
	// hearNews reads the beacons that come between two such steps.
	hearNews()
}

func (s *Survivor) rivalry() rivalry {
	if s.seen.Load().last {
		return ofMany{s}
	}
	return ofTwo{s}
}

// ofTwo goes by the peerMonitor.
type ofTwo struct{ *Survivor }

// allowsClaim is rules S8, S15, S18 and O12. The pair may have got a third node, of which this one knows nothing.
func (s ofTwo) allowsClaim(now time.Time) bool {
	return !s.pairEnded() && s.asCandidate(now).mayClaim() && s.noLastNode()
}

func (s ofTwo) asCandidate(now time.Time) candidate {
	c := candidate{canServe: s.canServe(), holdsRoles: s.holdsRoles()}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.agentSilent = s.monitor.silence(now) >= s.monitor.claimTimeout()
	c.kernelSilent = s.monitor.kernelSilent(now)
	c.peerWaits = s.monitor.peerWaits(now)
	c.outranked = s.monitor.outranked(now, s.reach())
	return c
}

func (s ofTwo) pairEnded() bool { return s.PairEnded != nil && s.PairEnded(s.seen.Load().state) }

func (s ofTwo) judgeClaim(now time.Time, c claimant, _ bool) claimant {
	ended := s.pairEnded()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.explainKernelReply(now, s.reach())
	c.mustYield = ended || s.monitor.yields(now, s.reach()) || s.standsAside(now)
	return c
}

func (s ofTwo) transmit() error { return s.Wire.SendBeacon(s.seen.Load().addresses, s.beacon()) }

func (s ofTwo) beforeRenewal() { s.sendBeacon() }

func (s ofTwo) stayAwake() {
	now := s.wakeAndListen()
	s.askKernel(now)
	s.sendBeacon()
}

// hearNews replies at once: a voter on guard soon takes silence for a death (rule S17).
func (s ofTwo) hearNews() {
	s.wakeAndListen()
	s.mu.Lock()
	due := s.monitor.beaconDue
	s.mu.Unlock()
	if due {
		s.sendBeacon()
	}
}

// ofMany goes by the minority.
type ofMany struct{ *Survivor }

func (s ofMany) allowsClaim(now time.Time) bool {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return s.minority.asCandidate(now).mayClaim()
}

func (s ofMany) judgeClaim(now time.Time, c claimant, granted bool) claimant {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return s.minority.asClaimant(now, c, granted)
}

func (s ofMany) transmit() error { return s.Neighbours.SendStanding(s.seen.Load().addresses) }

// beforeRenewal has nothing to do: each step begins with a beacon.
func (ofMany) beforeRenewal() {}

// hearNews leaves them to the next step: no node waits for a reply.
func (ofMany) hearNews() {}

func (s ofMany) stayAwake() {
	now := s.hearOthers()
	s.judgeMinority(now)
	s.sendBeacon()
	s.probeAsLastNode(now)
}
