package survivor

import (
	"testing"

	"earshot/coordinator/coordtest"
)

func TestANodeThatIsOutClaimsByAPendingInS24(t *testing.T) {
	reportsPendingIn := func(a *fakeAgent) {
		a.adapt = func(c *Config) { c.PendingIn = func() bool { return read(a, &a.pendingIn) } }
	}
	pending := func(is bool) action {
		return do(func(a *fakeAgent) { a.pendingIn = is }, commits(func(*coordtest.History) {}))
	}
	operatorRunsIn, logSettlesIn := pending(true), pending(false)
	isOut := do(reportsPendingIn, nodeIs("a", out))
	waits := do(wait(1000*ms), restartClock)
	g := newGoldenTest(t, "claim", "CountsAsIn", "ClaimsByPendingIn")
	g.run("no command", isOut, waits, wait(500*ms))
	g.run("in", isOut, waits, operatorRunsIn, wait(500*ms), assertClaim)
	g.run("the log settles it", isOut, waits, operatorRunsIn, wait(500*ms), assertClaim, restartClock, logSettlesIn, wait(20*ms))
	g.run("its peer serves", isOut, peerSends(leading), waits, operatorRunsIn, wait(500*ms))
	g.run("it has a role, and no claim yet", isOut, hasRole, wait(10*ms), restartClock, operatorRunsIn, wait(100*ms))
	g.run("an ordinary claim", wait(600*ms), assertClaimAt(T))
}
