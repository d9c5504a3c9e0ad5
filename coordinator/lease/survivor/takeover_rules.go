package survivor

import "time"

// takeoverRules is all in which the claim of a last node differs from the claim of one of two: the evidence about the
// peers, and the beacons. twoNodes and lastNode implement it.
type takeoverRules interface {
	// allowsClaim reports that this node can serve, and that no other node serves or is about to.
	allowsClaim(now time.Time) bool
	// judgeClaim completes the facts of a claim. granted says that a leader's grant waits.
	judgeClaim(now time.Time, c claimant, granted bool) claimant
	// transmit puts one beacon on the clients' network.
	transmit() error
	// beforeRenewal makes sure that a beacon precedes each lease of a claim.
	beforeRenewal()
	// stayAwake replaces a step while the kernel takes new rules. It listens, probes and sends a beacon, but does not
	// advance the claim.
	stayAwake()
	// hearNews handles the beacons that come between two calls of stayAwake.
	hearNews()
}

// protocols is how the claim reaches twoNodes and lastNode. Survivor implements it.
type protocols interface {
	// rules returns the protocol that is in force.
	rules() takeoverRules
	sendBeacon()
	// noteClaiming informs both protocols that a claim is about to be announced, or has ended.
	noteClaiming(claims bool)
	// listenAnew has the peer's silence count from now.
	listenAnew()
}

func (s *Survivor) rules() takeoverRules {
	if s.node.view.Load().mayBeLast {
		return s.lastNode
	}
	return s.twoNodes
}

// sendBeacon sends a beacon of the protocol in force. Both protocols note it, because the next log entry may switch
// between them.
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
