package segment

import (
	"slices"
	"time"

	"earshot/nft/spec"
)

// An observation is what one node sees of a path, with times by this node's clock.
type observation struct {
	PathReport
	name string
	// Several client frames came after traffic, and none after quiet. Zero: not known.
	traffic, quiet time.Time
}

// observationOf converts a report that was made after asked. It errs towards proving less: the traffic is
// taken as early, and the quiet as late, as they can be.
func observationOf(name string, r PathReport, asked, now time.Time) observation {
	s := observation{PathReport: r, name: name}
	if r.Traffic > 0 {
		s.traffic = asked.Add(-r.Traffic)
	}
	if r.Quiet > 0 {
		s.quiet = now.Add(-r.Quiet)
	}
	return s
}

func (s observation) misses(other observation) bool { return slices.Contains(s.Misses, other.name) }

// getsMoreThan reports whether client frames came to s that did not come to the other node. All nodes should get all
// client frames.
func (s observation) getsMoreThan(other observation) bool {
	return !s.traffic.IsZero() && !other.quiet.IsZero() && other.quiet.Before(s.traffic)
}

// heardByOneOf reports whether the node and one of the others hear each other.
func (s observation) heardByOneOf(others []observation) bool {
	return slices.ContainsFunc(others, func(o observation) bool { return s.hears(o.name) && o.hears(s.name) })
}

// A verdict says why a peer is better off than this node.
type verdict int

const (
	fine      verdict = iota
	noClients         // client traffic reaches only the peer
	noGateway         // the gateway replies only to the peer
	deaf              // this node hears no node
	mute              // no node hears this node
	noRelay           // relayed frames are lost between the two
	routeLost         // the peer has a better default route
)

// judge compares this node with one peer, first by clients and gateway (N2), then by who hears whom (N3). peers are all
// that have sent a report. The conditions exclude each other for the two nodes, so they never yield to each other.
func judge(self, peer observation, peers []observation) verdict {
	if !self.misses(peer) && !peer.misses(self) {
		return fine
	}
	gatewayAnswers := func(s observation) bool { return s.Gateway == spec.GatewayAnswers }
	switch {
	// Clients and gateway count first. A majority of nodes can be behind a dead uplink.
	case peer.getsMoreThan(self):
		return noClients
	case self.getsMoreThan(peer):
		return fine
	case self.Gateway == spec.GatewaySilent && gatewayAnswers(peer):
		return noGateway
	case gatewayAnswers(self) && peer.Gateway == spec.GatewaySilent:
		return fine
	case self.Gateway == spec.GatewayPending || peer.Gateway == spec.GatewayPending:
		return fine // better evidence is under way
	case len(self.Hears) == 0 && self.misses(peer) && !self.Clients:
		// A peer that hears this node and can send has a working port. Where neither hears the
		// other, the switch may isolate a port that works, and then the gateway answers.
		sends := peer.heardByOneOf(peers) || gatewayAnswers(peer)
		if peer.hears(self.name) && sends || !gatewayAnswers(self) && peer.heardByOneOf(peers) {
			return deaf
		}
	case self.hears(peer.name) && !gatewayAnswers(self) && peer.heardByOneOf(peers):
		if !slices.ContainsFunc(peers, func(o observation) bool { return !o.misses(self) }) {
			return mute
		}
	}
	return fine
}
