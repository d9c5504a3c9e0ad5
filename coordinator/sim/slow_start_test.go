package sim

import (
	"testing"
	"time"

	"earshot/coordinator/api"
)

// The node says that it is starting for as long as its hook runs. `earshot move` waits by that.
func TestAServerMayTakeTwelveSecondsToStartR7(t *testing.T) {
	withActiveNode(t, threeWithHook, func(sim *simCluster, _, _ *node) {
		const start = 12 * time.Second
		sim.makeActive(sim.all()[0])
		next := sim.all()[1]
		sim.writers.change(next, func(me *writerState) { me.slow = start })
		sim.checker.setBound("a slow start", 0)
		if _, err := tell[struct{}](next, "/v1/move", api.MoveRequest{Service: "db", Buckets: "0", Node: next.name}); err != nil {
			sim.checker.fail("the move: %v", err)
		}
		for began := time.Now(); time.Since(began) < start-time.Second; {
			time.Sleep(time.Second / 2)
			if role := sim.roleOf(next); role != api.RoleStarting {
				sim.checker.fail("R7: %s is %q while its server starts", next.name, role)
			}
		}
		sim.within(2*time.Second, "it is active", func() bool { return sim.roleOf(next) == api.RoleActive })
		sim.awaitActive(next)
		sim.awaitHealthy()
	})
}

// roleOf is a node's role in db, as its status shows it.
func (sim *simCluster) roleOf(n *node) string {
	s, _ := tell[api.Status](n, "/v1/status", nil)
	for _, v := range s.Services {
		for _, share := range v.Nodes {
			if v.Name == "db" && share.Name == n.name {
				return share.Role
			}
		}
	}
	return ""
}
