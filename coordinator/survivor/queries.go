package survivor

import (
	"time"

	"earshot/internal/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// MayBegin reports whether this node may begin to answer, or judge the other one while it answers
// nobody (rules S9 and L5).
func (s *Survivor) MayBegin() bool {
	unclaimed := s.lastNode.noLastNode()
	if !unclaimed {
		return false
	}
	if !s.Store.State().OfTwo(s.Node) {
		return true
	}
	return s.twoNodes.mayBegin()
}

// Serves is the cluster's state as if this node's claim were entered, and since when the node answers
// for all. The state is nil while it does not.
func (s *Survivor) Serves() (st *cluster.State, since time.Time) { return s.claim.serves() }

// Known is the state by which this node would take over, and its virtual IPs. Without a leader it is newer
// than the applied one. It is nil unless this node may claim.
func (s *Survivor) Known() (*cluster.State, []spec.Address) {
	if v := s.node.view.Load(); v.ofTwo || v.mayBeLast {
		return v.state, v.addresses
	}
	return nil, nil
}

// Alone reports whether this node may claim, and its peers have been silent for so long that they do not run.
func (s *Survivor) Alone() bool {
	if v := s.node.view.Load(); !v.ofTwo {
		return v.mayBeLast && s.lastNode.isLast.Load()
	}
	return s.twoNodes.alone()
}

// HeardClaim reports whether a claim of the peer was read in the last T. After a stall, its beginning and its end are read at once.
func (s *Survivor) HeardClaim() bool {
	if s.lastNode.heardClaim() {
		return true
	}
	return s.twoNodes.heardClaim()
}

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

// CountsAsIn reports that this node goes by an `earshot in` that the log lacks. It does not block.
func (s *Survivor) CountsAsIn() bool { return s.node.view.Load().pendingIn }

// ClaimsByPendingIn reports that its claim does so. It then asks for no lease: the leader would commit the claim, and
// give no bucket to a node that is out (rule S24).
func (s *Survivor) ClaimsByPendingIn() bool {
	return s.CountsAsIn() && (s.claim.claims() || s.node.holdsRoles())
}

// Claimant names the node that answers for all, without a leader; empty for none.
func (s *Survivor) Claimant() string { return s.twoNodes.claimant() }

// OtherWouldClaim reports whether beacons come through, so that the other node would take over (rule S7). This node's
// disk learns that only with a lease, and while it can write.
func (s *Survivor) OtherWouldClaim() bool { return s.twoNodes.otherWouldClaim() }

// Owed is the state from before this node declared the other one dead, while that one is to get its buckets
// back (rule S19). Otherwise it is nil.
func (s *Survivor) Owed() *cluster.State { return s.twoNodes.owedState() }

// Problem says in words why neither node would answer for the other one; empty if it would.
func (s *Survivor) Problem() string { return s.twoNodes.problem() }

// LastNode names the peer that claims as the last node; empty for none.
func (s *Survivor) LastNode() string { return s.lastNode.claimant() }

// ServesAsLastNode reports whether this node has such a claim, and has served clients by it. So the log is to get it.
func (s *Survivor) ServesAsLastNode() bool {
	_, reached := s.lastNode.ownClaim()
	return reached
}

// HoldsBack reports whether the node has just left a lease unused for that reason.
func (s *Survivor) HoldsBack() bool { return s.lastNode.holdsBack() }

// HasClaimed reports whether a peer has served clients as the last node since its last ordinary lease.
func (s *Survivor) HasClaimed(server string) bool { return s.lastNode.hasClaimed(server) }

// Isolated reports that only clients show that other nodes serve (rule L2).
func (s *Survivor) Isolated() bool { return s.lastNode.isolated() }

// UnarmedWarnings warns if this node would not take over as the last one, because it has not heard some peers of the
// state for 20 leases (S7). That time counts from the first call that finds such a peer. The method does not block.
func (s *Survivor) UnarmedWarnings(st *cluster.State) []warning.Warning {
	return s.lastNode.unarmed.warnings(time.Now(), s.Timing.Lease, s.lastNode.awaitedPeers(st))
}
