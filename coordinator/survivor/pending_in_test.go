package survivor

import (
	"sync/atomic"
	"testing"

	"earshot/coordinator/coordtest"
)

// isOutAnd has the node out by the log. The scenario gets actions for the operator's `earshot in`, and for an entry that settles it.
func isOutAnd(scenario func(comesIn, settled action) action) action {
	var pending atomic.Bool
	set := func(to bool) action {
		return func(a *fakeAgent) {
			pending.Store(to)
			commits(func(*coordtest.History) {})(a)
		}
	}
	return do(configured(func(c *Config) { c.PendingIn = pending.Load }), nodeIs("a", out), scenario(set(true), set(false)))
}

func TestANodeThatIsOutClaimsByAPendingInS24(t *testing.T) {
	alone := do(wait(1000*ms), restartClock)
	g := newGoldenTest(t, "claim", "CountsAsIn", "ClaimsByPendingIn")
	g.run("no command", isOutAnd(func(_, _ action) action { return do(alone, wait(500*ms)) }))
	g.run("in", isOutAnd(func(comesIn, _ action) action { return do(alone, comesIn, wait(500*ms)) }))
	g.run("the log settles it", isOutAnd(func(comesIn, settled action) action {
		return do(alone, comesIn, wait(500*ms), restartClock, settled, wait(20*ms))
	}))
	g.run("its peer serves", isOutAnd(func(comesIn, _ action) action { return do(peerSends(leading), alone, comesIn, wait(500*ms)) }))
	g.run("it has a role, and no claim yet", isOutAnd(func(comesIn, _ action) action { return do(hasRole, wait(10*ms), restartClock, comesIn, wait(100*ms)) }))
	g.run("an ordinary claim", wait(600*ms))
}
