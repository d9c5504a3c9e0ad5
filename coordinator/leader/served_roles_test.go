package leader

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
		assert.Equal(s.t, "", s.parts.cut, "cut while the claim may still yield")
		for !s.history.State.Nodes["a"].Failed {
			c, _ := plan.EnterClaim(s.history.State, "b", sceneTerm)
			s.history.Must(c)
		}
		tell("a")
		assert.Equal(s.t, "", s.parts.cut, "cut for its own claim")
		tell("b")
		assert.Equal(s.t, "db", s.parts.cut, "cut")
	})
}
