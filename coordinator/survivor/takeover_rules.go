package survivor

import "time"

// A takeoverRules is all in which the claim of a last node differs from that of one of two: whom the node listens to, and how
// it speaks. claim.go does the rest for both.
type takeoverRules interface {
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

// protocols is the claim's way to twoNodes and lastNode. The Survivor implements it.
type protocols interface {
	// takeoverRules returns the protocol that is in force.
	rules() takeoverRules
	sendBeacon()
	// noteClaiming tells both protocols that a claim is about to be announced, or has ended.
	noteClaiming(claims bool)
	// listenAnew forgets the silence so far.
	listenAnew()
}

func (s *Survivor) rules() takeoverRules {
	if s.node.view.Load().mayBeLast {
		return s.lastNode
	}
	return s.twoNodes
}

// sendBeacon sends a beacon to the clients' network. Both protocols learn of it, because the log may bring the other one
// into force.
func (s *Survivor) sendBeacon() {
	silent := s.twoNodes.beforeBeacon()
	if silent {
		return
	}
	err := s.rules().transmit()
	s.lastNode.afterBeacon(err)
	s.twoNodes.afterBeacon(err)
}

func (s *Survivor) noteClaiming(claims bool) {
	s.lastNode.noteClaiming(claims)
	s.twoNodes.forgetKernelReply()
}

func (s *Survivor) listenAnew() { s.twoNodes.listenAnew() }
