package survivor

import (
	"sync/atomic"
	"testing"

	"earshot/coordinator/coordtest"
)

// isOutAnd has the node out by the log. The story gets actions for the operator's `earshot in`, and for an entry that settles it.
func isOutAnd(story func(comesIn, settled action) action) action {
	var pending atomic.Bool
	set := func(to bool) action {
		return func(a *fakeAgent) {
			pending.Store(to)
			commits(func(*coordtest.History) {})(a)
		}
	}
	return do(configured(func(c *Config) { c.PendingIn = pending.Load }), nodeIs("a", out), story(set(true), set(false)))
}

func TestANodeThatIsOutClaimsByAPendingInS24(t *testing.T) {
	alone := do(wait(1000), restartClock)
	stories{
		"no command": {isOutAnd(func(_, _ action) action { return do(alone, wait(500)) }), ``},
		"in": {
			isOutAnd(func(comesIn, _ action) action { return do(alone, comesIn, wait(500)) }),
			`0 begin, open, serve; 10 CountsAsIn true, ClaimsByPendingIn true`,
		},
		"the log settles it": {
			isOutAnd(func(comesIn, settled action) action {
				return do(alone, comesIn, wait(500), restartClock, settled, wait(20))
			}),
			`10 CountsAsIn false, ClaimsByPendingIn false`,
		},
		"its peer serves": {
			isOutAnd(func(comesIn, _ action) action { return do(peerSends(leading), alone, comesIn, wait(500)) }),
			`10 CountsAsIn true`,
		},
		"it has a role, and no claim yet": {
			isOutAnd(func(comesIn, _ action) action { return do(hasRole, wait(10), restartClock, comesIn, wait(100)) }),
			`10 CountsAsIn true, ClaimsByPendingIn true`,
		},
		"an ordinary claim": {wait(600), `10 CountsAsIn false, ClaimsByPendingIn false; 500 begin, open, serve`},
	}.check(t, "claim", "CountsAsIn", "ClaimsByPendingIn")
}
