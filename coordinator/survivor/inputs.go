package survivor

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
)

// BeforeRenewal sends a beacon, unless one was sent just before: the lease that the node asks for
// must end before the other node may claim (rule S4). It reports whether this node claims.
func (s *Survivor) BeforeRenewal() (claims bool) {
	if !s.node.view.Load().ofTwo {
		return s.node.holdsRoles()
	}
	s.twoNodes.beforeRequest()
	return s.claim.claims() || s.node.holdsRoles()
}

// Hear says that the other node's agent has sent something.
func (s *Survivor) Hear() { s.twoNodes.hear() }

// Answered says that the other node's agent has answered what this one asked at that time.
func (s *Survivor) Answered(asked time.Time) { s.twoNodes.answered(asked) }

// Answer answers a beacon that came from the other node's agent, and not by the clients' network.
func (s *Survivor) Answer(_ context.Context, b protocol.Beacon) (protocol.Beacon, error) {
	if err := s.twoNodes.hearCall(b); err != nil {
		return b, err
	}
	return protocol.Beacon{Message: s.twoNodes.beacon()}, nil
}

// Standing returns the part for a beacon of this node. It does not block.
func (s *Survivor) Standing(leased bool) []byte { return s.lastNode.standing(leased) }

// HearStanding takes in that part of a peer's beacon. It does not block.
func (s *Survivor) HearStanding(server string, part []byte) { s.lastNode.hearStanding(server, part) }

// Wake says that the node's lease may soon end.
func (s *Survivor) Wake() { s.lastNode.wake() }

// Leave takes the kernel off guard for good, because only an agent lets new flows pass there.
func (s *Survivor) Leave() { s.node.agentEnds.Store(true) }
