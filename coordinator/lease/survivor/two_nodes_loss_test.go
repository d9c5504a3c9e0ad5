package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func peerLoses(beacons uint32) action { return func(a *fakeAgent) { a.peer.lost = beacons } }
func gatewayIs(g fakeGateway) action  { return func(a *fakeAgent) { a.gateway = g } }

var (
	gatewayReplies   = gatewayIs(fakeGateway{replied: true})
	gatewayIsSilent  = gatewayIs(fakeGateway{replied: true, silent: true})
	routerIsSilent   = gatewayIs(fakeGateway{replied: true, silent: true, needed: true})
	peerHasCleanLink = peerSends(flags{cleanLink: true})
	heavyLoss        = peerLoses(5)
)

func TestWhoStandsAsideForItsLinkS22(t *testing.T) {
	badLink, later := do(heavyLoss, routerIsSilent), wait(500*ms)
	stays := do(later, assertNever(revokeLease))
	g := newGoldenTest(t, "claim")
	g.run("a voter", asLoneVoter, badLink, peerHasCleanLink, later, assertRevoked)
	g.run("a claimant", asClaimant, badLink, peerHasCleanLink, later, assertRevoked)
	g.run("its local clients fail", asLoneVoter, heavyLoss, gatewayIsSilent, clientsFail, peerHasCleanLink, later, assertRevoked)

	g.run("its local clients need no gateway", asLoneVoter, heavyLoss, gatewayIsSilent, peerHasCleanLink, stays)
	g.run("the gateway replies", asLoneVoter, heavyLoss, gatewayReplies, clientsFail, peerHasCleanLink, stays)
	g.run("no beacon is lost", asLoneVoter, routerIsSilent, peerHasCleanLink, stays)
	g.run("the peer is no better", asLoneVoter, badLink, peerCouldServe, stays)
	g.run("the peer has a lease", asVoter, badLink, peerSends(flags{serves: true, cleanLink: true}), stays)
	g.run("only it can serve another service", hasService("db"), asLoneVoter, badLink, peerHasCleanLink, stays)
	g.run("it is a primary", hasService("db", surviving, database), asLoneVoter, badLink, peerHasCleanLink, stays)
	g.run("its claim does not include the other service", hasService("db"), asClaimant, badLink, peerHasCleanLink, later, assertRevoked)
	g.run("with the role of a primary", hasService("db", database), asClaimant, hasRole, badLink, peerHasCleanLink, stays)
}

func TestANodeStandsAsideWhileItsLinkIsBadS22(t *testing.T) {
	aside := do(asLoneVoter, heavyLoss, routerIsSilent, peerHasCleanLink, wait(500*ms), restartClock)
	staysAside, returns := assertAnswer(mayNotBegin), assertAnswer(mayBegin)
	peerServes := do(loggedBack("b"), loggedDead("a"), peerSends(flags{serves: true, cleanLink: true}))
	g := newGoldenTest(t, "MayBegin")
	g.run("the evidence goes with the clients", aside, gatewayIsSilent, wait(2000*ms), staysAside)
	g.run("the log has the peer's claim", aside, peerServes, wait(2000*ms), staysAside)
	g.run("the peer dies", aside, beaconsStop, wait(T-B), staysAside, wait(2*B), returns)
	g.run("the loss has hidden the peer", aside, gatewayIsSilent, beaconsStop, wait(7*T), peerHasCleanLink, wait(2*B), staysAside)
	burst := do(beaconsStop, wait(2*T), peerHasCleanLink, wait(T), restartClock)
	g.run("the link has bursts", aside, burst, burst, staysAside)
	g.run("the peer dies after a burst", aside, burst, beaconsStop, wait(T-B), staysAside, wait(2*B), returns)
	g.run("the loss pauses", aside, peerServes, peerLoses(0), wait(3500*ms), heavyLoss, wait(T), staysAside)
	g.run("the peer cannot serve", aside, peerSends(flags{}), wait(2*T), returns)
	g.run("the cable is repaired", aside, peerServes, peerLoses(0), wait(6000*ms), returns)
}

func TestANodeWithABadLinkDoesNotClaimS22(t *testing.T) {
	g := newGoldenTest(t, "claim")
	g.run("until the peer dies", asFollower, heavyLoss, routerIsSilent, peerHasCleanLink, wait(500*ms), restartClock,
		leaderDies, wait(T-B), assertNever(serveByClaim), wait(3*B), assertClaim)
}

func TestBeaconReportsACleanLinkS22(t *testing.T) {
	reports := func(want bool) action {
		return func(a *fakeAgent) {
			b, err := decode(a.s.twoNodes.beacon(), a.peer.key, a.self)
			assert.NoError(a.t, err)
			assert.Equal(a.t, want, b.cleanLink)
		}
	}
	clean, long := do(heavyLoss, gatewayReplies), wait(5*T)
	for name, scenario := range map[string]action{
		"a follower":                do(asFollower, clean, long, reports(true)),
		"a leader that is unarmed":  do(asVoter, clean, peerIsDeaf, long, reports(true)),
		"too early":                 do(asFollower, clean, wait(3*T), reports(false)),
		"no beacon is lost":         do(asFollower, gatewayReplies, long, reports(false)),
		"there is no gateway":       do(asFollower, heavyLoss, long, reports(false)),
		"its link loses frames too": do(asFollower, heavyLoss, gatewayIsSilent, long, reports(false)),
		"it cannot serve":           do(asFollower, clean, checkFails("web"), long, reports(false)),
	} {
		t.Run(name, func(t *testing.T) { runScenario(t, nil, scenario) })
	}
}

func TestACleanLinkSendsFastBeaconsS22(t *testing.T) {
	counts := func(want int) action {
		return func(a *fakeAgent) {
			before := a.s.twoNodes.monitor.number
			wait(T)(a)
			assert.InDelta(a.t, want, a.s.twoNodes.monitor.number-before, float64(want)/10)
		}
	}
	runScenario(t, nil, do(asFollower, heavyLoss, gatewayReplies, wait(5*T), counts(100), peerLoses(0), wait(12*T), counts(10)))
}

func TestANodeThatTakesOverDuringALossWarnsS22(t *testing.T) {
	warns := func(want bool) action {
		return func(a *fakeAgent) { assert.Equal(a.t, want, a.s.LinkWarnings() != nil) }
	}
	loss := do(heavyLoss, peerCouldServe, wait(5*T))
	claims := do(leaderDies, wait(2*T), assertClaim)
	for name, scenario := range map[string]action{
		"a voter without a gateway":    do(asLoneVoter, loss, warns(true)),
		"a claimant without a gateway": do(asFollower, heavyLoss, wait(5*T), claims, warns(true)),
		"both links are bad":           do(asLoneVoter, routerIsSilent, loss, warns(true)),
		"its link is clean":            do(asLoneVoter, gatewayReplies, loss, warns(false)),
		"it stands aside":              do(asLoneVoter, routerIsSilent, loss, peerHasCleanLink, wait(T), warns(false)),
		"both nodes have a lease":      do(asVoter, loss, warns(false)),
		"no beacon is lost":            do(asLoneVoter, peerCouldServe, wait(5*T), warns(false)),
		"the peer has died":            do(asFollower, claims, warns(false)),
		"the bad cable is pulled":      do(asLoneVoter, loss, beaconsStop, wait(9*T), warns(false)),
	} {
		t.Run(name, func(t *testing.T) { runScenario(t, nil, scenario) })
	}
}

func TestRefusedCallsAreNoLossS22(t *testing.T) {
	usesFewNumbers := func(a *fakeAgent) {
		before := a.s.twoNodes.monitor.number
		wait(30 * B)(a)
		assert.InDelta(a.t, 35, a.s.twoNodes.monitor.number-before, 5, "30 beacons on the wire, and one for the calls of 3 B")
	}
	runScenario(t, nil, do(peerSends(flags{claims: true}), wait(T), usesFewNumbers))
}

func TestAPartitionIsNoLossS22(t *testing.T) {
	assert.Zero(t, beaconLoss{}.with(time.Now(), 10_000, T).since)
}
