package sim

import (
	"testing"
	"time"

	"earshot/coordinator/api"
)

// The node says that it is starting for as long as its hook runs. `earshot move` waits by that.
func TestAServerMayTakeTwelveSecondsToStartR7(t *testing.T) {
	withActiveNode(t, threeWithHook, func(w *world, _, _ *node) {
		const start = 12 * time.Second
		w.makeActive(w.all()[0])
		next := w.all()[1]
		w.writers.change(next, func(me *writer) { me.slow = start })
		w.checker.expect("a slow start", 0)
		if _, err := tell[struct{}](next, "/v1/move", api.MoveRequest{Service: "db", Buckets: "0", Node: next.name}); err != nil {
			w.checker.fail("the move: %v", err)
		}
		for began := time.Now(); time.Since(began) < start-time.Second; {
			time.Sleep(time.Second / 2)
			if role := w.roleOf(next); role != api.RoleStarting {
				w.checker.fail("R7: %s is %q while its server starts", next.name, role)
			}
		}
		w.within(2*time.Second, "it is active", func() bool { return w.roleOf(next) == api.RoleActive })
		w.awaitActive(next)
		w.awaitHealthy()
	})
}

// roleOf is a node's role in db, as its status shows it.
func (w *world) roleOf(n *node) string {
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
