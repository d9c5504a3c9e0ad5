package survivor

import (
	"time"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// This file has the methods by which other parts of the agent query the Survivor.

// MayBegin reports whether a node without a lease may take one, or declare its peer dead. It may not while a peer
// claims, or could begin to claim before the new lease ends (S9, L5). The method reads the beacons first.
func (s *Survivor) MayBegin() bool {
	unclaimed := s.lastNode.noLastNode()
	if !unclaimed {
		return false
	}
	st := s.Store.State()
	if !st.OfTwo(s.Node) {
		return true
	}
	return s.twoNodes.mayBegin(st.Other(s.Node).ServerID)
}

// Serves returns the cluster's state as if this node's claim were committed, and the time since which the claim serves.
// The state is nil while no claim serves.
func (s *Survivor) Serves() (st *cluster.State, since time.Time) { return s.claim.serves() }

// Known returns the state by which this node would take over, and its virtual IPs. Without a leader that state may be
// newer than the applied one. It is nil unless a service lets this node claim.
func (s *Survivor) Known() (*cluster.State, []spec.Address) {
	if v := s.node.view.Load(); v.ofTwo || v.mayBeLast {
		return v.state, v.addresses
	}
	return nil, nil
}

// Alone reports that a service lets this node claim, and that its peers have been silent for long enough to count as
// gone.
func (s *Survivor) Alone() bool {
	if v := s.node.view.Load(); !v.ofTwo {
		return v.mayBeLast && s.lastNode.isLast.Load()
	}
	return s.twoNodes.alone()
}

// HeardClaim reports whether a peer's claim was heard lately, also one that has ended since. After a stall, the node
// reads the beginning and the end of a claim at once.
func (s *Survivor) HeardClaim() bool {
	if s.lastNode.heardClaim() {
		return true
	}
	return s.twoNodes.heardClaim()
}

// MayMissClaim reports that one of two nodes has just started, and has not heard its peer. The peer's agent may have
// ended during a claim, and its kernel then serves for the rest of a lease without a beacon (K4).
func (s *Survivor) MayMissClaim() bool { return s.twoNodes.mayMissClaim() }

// Reclaims reports whether this node's claim has expired, and the peer has given no sign of life since.
func (s *Survivor) Reclaims() bool {
	if s.node.view.Load().mayBeLast && !s.lastNode.isLast.Load() {
		return false
	}
	return s.twoNodes.reclaims()
}

// HearsNobody reports that this node claims, and has heard no client since it lost its peers.
func (s *Survivor) HearsNobody() bool {
	last, reached := s.lastNode.ownClaim()
	return s.twoNodes.hearsNobody(last, reached)
}

// CountsAsIn reports that this node goes by an `earshot in` that the log lacks (S24). It does not block.
func (s *Survivor) CountsAsIn() bool { return s.node.view.Load().pendingIn }

// ClaimsByPendingIn reports that this node claims, or holds a claimed role, by an `earshot in` that the log lacks. It
// then asks for no lease: the leader would commit the claim, and give no bucket to a node that is out (S24).
func (s *Survivor) ClaimsByPendingIn() bool {
	return s.CountsAsIn() && (s.claim.claims() || s.node.holdsRoles())
}

// Claimant names the one of two nodes that claims, or to which this node gives way (S18). It is empty for none.
func (s *Survivor) Claimant() string { return s.twoNodes.claimant() }

// FailingClaimant names the peer if it claims, and its beacons say that it is unfit (S21). Otherwise it is empty.
func (s *Survivor) FailingClaimant() string { return s.twoNodes.failingClaimant() }

// OtherWouldClaim reports whether beacons come through, so that the peer would take over from this node (S7). The armed
// flag on disk is not enough: it changes only while the node has a lease and can write.
func (s *Survivor) OtherWouldClaim() bool { return s.twoNodes.otherWouldClaim() }

// Owed returns the state from before this node declared its peer dead, while the peer is to get its buckets back (S19).
// Otherwise it returns nil.
func (s *Survivor) Owed() *cluster.State { return s.twoNodes.owedState() }

// Problem returns the text of a warning if neither of two nodes would take over from the other, because no beacons pass
// (S7). Otherwise it returns "".
func (s *Survivor) Problem() string { return s.twoNodes.problem() }

// LastNode names the peer that claims as the last node; empty for none.
func (s *Survivor) LastNode() string { return s.lastNode.claimant() }

// ServesAsLastNode reports whether this node claims as the last node, and has served clients by that claim. Only then a
// leader commits the claim (L6).
func (s *Survivor) ServesAsLastNode() bool {
	_, reached := s.lastNode.ownClaim()
	return reached
}

// HoldsBack reports whether the node has just left a lease unused, because a last node claims or might claim (L5).
func (s *Survivor) HoldsBack() bool { return s.lastNode.holdsBack() }

// HasClaimed reports whether a peer has served clients as the last node since its last ordinary lease.
func (s *Survivor) HasClaimed(server string) bool { return s.lastNode.hasClaimed(server) }

// Isolated reports that this node hears no peer serve, but that the clients' traffic shows that some do (L2).
func (s *Survivor) Isolated() bool { return s.lastNode.isolated() }

// IsIdle reports that a peer's last beacon showed neither a lease, nor a claim, nor a quorum. That beacon may be old.
func (s *Survivor) IsIdle(server string) bool { return s.lastNode.isIdle(server) }

// UnarmedWarnings warns if this node would not take over as the last one, because it has not heard some peers of the
// state for 20 leases (S7). That time counts from the first call that finds such a peer. The method does not block.
func (s *Survivor) UnarmedWarnings(st *cluster.State) []warning.Warning {
	return s.lastNode.unarmed.warnings(time.Now(), s.Timing.Lease, s.lastNode.awaitedPeers(st))
}

// LinkWarnings warns if one of two nodes has taken over from a peer whose beacons are mostly lost, and neither link is
// shown to be clean (S22).
func (s *Survivor) LinkWarnings() []warning.Warning { return s.twoNodes.linkWarnings() }
