package leader

import (
	"testing"

	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
)

func TestAVoterCutsTheRolesThatACommittedClaimHasServedO11(t *testing.T) {
	inScene(t, "b claims", func(s *scene) {
		tell := func(node string) {
			r := s.request(node)
			r.Claims, r.Roles = true, map[string]protocol.Role{"db": {ServedByClaim: true}, "mail": {}}
			_ = s.renew(r)
		}
		tell("b")
		s.want("cut while the claim may still yield", s.parts.cut, "")
		for !s.history.State.Nodes["a"].Failed {
			c, _ := plan.EnterClaim(s.history.State, "b", sceneTerm)
			s.history.Must(c)
		}
		tell("a")
		s.want("cut for its own claim", s.parts.cut, "")
		tell("b")
		s.want("cut", s.parts.cut, "db")
	})
}
