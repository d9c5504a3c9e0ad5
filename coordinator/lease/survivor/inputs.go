package survivor

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
)

// This file has the methods by which other parts of the agent inform the Survivor.

// BeforeRenewal is called before the node asks for a lease. One of two nodes then sends a beacon, unless it has just
// sent one, so that the lease ends before the peer may claim (S4). The result says whether the node claims as one of
// two, or holds a claimed role.
func (s *Survivor) BeforeRenewal() (claims bool) {
	if !s.node.view.Load().ofTwo {
		return s.node.holdsRoles()
	}
	s.twoNodes.beforeRequest()
	return s.claim.claims() || s.node.holdsRoles()
}

// Hear notes that the peer's agent has sent something by TCP.
func (s *Survivor) Hear() { s.twoNodes.hear() }

// Answered notes that the peer's agent has replied to a request that this node sent at the given time. So TCP worked in
// both directions then.
func (s *Survivor) Answered(asked time.Time) { s.twoNodes.answered(asked) }

// Answer takes in a beacon that the peer has sent by TCP, and replies with this node's beacon.
func (s *Survivor) Answer(_ context.Context, b protocol.Beacon) (protocol.Beacon, error) {
	if err := s.twoNodes.hearCall(b); err != nil {
		return b, err
	}
	return protocol.Beacon{Message: s.twoNodes.beacon()}, nil
}

// Standing returns what the next beacon says for the protocol of the last node. It is nil while the node has an
// ordinary lease. leased says that the kernel has any lease. The method does not block.
func (s *Survivor) Standing(leased bool) []byte { return s.lastNode.standing(leased) }

// HearStanding takes in the standing from a peer's beacon, which is empty if the beacon has none. It does not block.
func (s *Survivor) HearStanding(server string, part []byte) { s.lastNode.hearStanding(server, part) }

// Wake says that the node's lease may soon end. A last node that has a lease takes few steps until then.
func (s *Survivor) Wake() { s.lastNode.wake() }

// Leave says that the agent ends. The kernel then goes off guard for good, because only an agent can accept the packets
// that the guard queues.
func (s *Survivor) Leave() { s.node.agentEnds.Store(true) }
