package leader

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
)

func TestAVoterCutsTheRolesThatACommittedClaimHasServedO11(t *testing.T) {
	withLeader(t, "b claims", func(f *leaderFixture) {
		tell := func(node string) {
			r := f.request(node)
			r.Claims, r.Roles = true, map[string]protocol.Role{"db": {ServedByClaim: true}, "mail": {}}
			_ = f.renew(r)
		}
		tell("b")
		assert.Equal(f.t, "", f.parts.cut, "cut while the claim may still yield")
		for !f.history.State.Nodes["a"].Failed {
			c, _ := plan.EnterClaim(f.history.State, "b", fixtureTerm)
			f.history.Must(c)
		}
		tell("a")
		assert.Equal(f.t, "", f.parts.cut, "cut for its own claim")
		tell("b")
		assert.Equal(f.t, "db", f.parts.cut, "cut")
	})
}
