package survivor

import (
	"fmt"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

func TestAClaimedRoleIsAnnouncedAsAClaimO12(t *testing.T) {
	renews := func(a *fakeAgent) { a.note("BeforeRenewal", fmt.Sprint("BeforeRenewal = ", a.s.BeforeRenewal())) }
	g := newGoldenTest(t, "beacon contents", "BeforeRenewal", "Claimant")
	g.run("a lease", asFollower, renews)
	g.run("a claim", asClaimant, renews)
	g.run("a role", hasRole, wait(10*ms), renews)
	g.run("the peer claims, too", hasRole, peerSends(flags{claims: true}), wait(50*ms), renews)
	g.run("it watches no peer", serviceIs("web", fenced), wait(10*ms), renews, hasRole, wait(10*ms), renews)
}

func TestOnlyAYieldEndsAClaimedRoleO12S13(t *testing.T) {
	yieldedBefore := do(asClaimant, peerSends(leading), wait(100*ms), leaderDies, wait(1000*ms), assertClaim, restartClock)
	g := newGoldenTest(t, "claim")
	g.run("the claim expires", asClaimant, hasRole, stalls(300*ms), wait(400*ms), assertRevoked)
	g.run("after an earlier yield", yieldedBefore, hasRole, stalls(300*ms), wait(400*ms), assertRevoked)
	g.run("the claim does not begin", hasRole, takes(writeRules, 210*ms), wait(550*ms), peerSendsRequest, wait(300*ms), assertRevoked)
	g.run("the peer serves", asClaimant, hasRole, peerSends(leading), wait(100*ms), assertRevoked)
	g.run("the pair has ended", asClaimant, hasRole, pairEnds, wait(100*ms), assertRevoked)
	g.run("there are no roles", minimalConfig, asClaimant, peerSends(leading), wait(100*ms), assertRevoked)
	g.run("no claim, a silent peer", hasRole, wait(400*ms))
	g.run("no claim, and the peer serves", hasRole, wait(100*ms), peerSends(leading), wait(100*ms))
	g.run("no claim, and the peer's kernel serves", hasRole, kernelAnswers, wait(400*ms))
	g.run("no claim, and a claimant's kernel serves",
		hasRole, kernelAnswers, peerSends(flags{claims: true}), wait(50*ms), beaconsStop, wait(400*ms), kernelStops, wait(200*ms))
}

func TestAClaimBeginsAgainIfThePeerOnlyWaitsO12(t *testing.T) {
	waits := peerSends(flags{})
	peerRestarts := func(a *fakeAgent) { a.peer.beacon = beacon{process: 10} }
	interrupted := func(by action, d time.Duration) action {
		return do(hasRole, waits, wait(300*ms), by, wait(d), waits, wait(800*ms))
	}
	g := newGoldenTest(t, "claim")
	g.run("the peer has waited for T", hasRole, waits, wait(700*ms), assertClaimAt(B+T))
	g.run("the peer waits, and this node's check fails", hasRole, checkFails("web"), waits, wait(700*ms), assertClaim)
	g.run("this node leads", hasRole, leads, waits, wait(700*ms))
	g.run("the peer claims", hasRole, peerSends(flags{claims: true}), wait(700*ms))
	g.run("a beacon cannot leave", hasRole, waits, wait(300*ms), fails(sendBeacon), wait(50*ms), works(sendBeacon), wait(700*ms),
		assertClaim)
	g.run("this node has no role", waits, wait(700*ms))
	g.run("the peer has served", peerSends(following), wait(300*ms), waits, wait(100*ms), hasRole, wait(700*ms), assertClaim)
	g.run("the peer claims in between", interrupted(peerSends(flags{claims: true}), 50*ms), assertClaim)
	g.run("the peer's new agent hears nothing", interrupted(do(peerRestarts, peerIsDeaf), 50*ms), assertClaim)
	g.run("beacons are lost in between", interrupted(beaconsStop, 150*ms), assertClaim)
	g.run("beacons are lost at the end", hasRole, checkFails("web"), waits, wait(350*ms), beaconsStop, wait(700*ms))
	g.run("this node stalls", interrupted(stalls(110*ms), 100*ms), assertClaim)
}

func TestReclaimsAfterClaimExpiresO12(t *testing.T) {
	expires := do(asClaimant, stalls(300*ms), wait(400*ms))
	g := newGoldenTest(t, "Reclaims")
	g.run("it serves again", expires, wait(600*ms), assertClaim)
	g.run("the peer is back", expires, peerSendsRequest, wait(100*ms))
}

func TestAVoterAwaitsAPeerThatMayHaveItsRoleO12(t *testing.T) {
	ownedBy := func(node string) func(*cluster.Service) {
		return func(v *cluster.Service) { v.Map = coordtest.MapOf(cluster.Slot{Owner: node}) }
	}
	grace := func(d time.Duration) func(*cluster.Service) { return func(v *cluster.Service) { v.Grace = d } }
	starts := do(leads, hasService("db", surviving, oneActive, ownedBy("a"), grace(time.Second)))
	hears := func(f flags) action { return do(wait(50*ms), peerSends(f), wait(50*ms), beaconsStop) }
	g := newGoldenTest(t, "MayBegin")
	g.run("it has never heard the peer", starts, wait(1700*ms), assertAt(mayBegin, T+time.Second))
	g.run("the peer was last heard with a claim", starts, hears(flags{claims: true}), wait(1700*ms),
		assertAt(mayBegin, 100*ms+T+time.Second))
	g.run("the peer was last heard without a claim", starts, hears(flags{}), wait(1700*ms), assertAt(mayBegin, 100*ms, 100*ms+T))
	g.run("the log has the peer dead", starts, loggedDead("b"), wait(600*ms), assertAt(mayBegin, T))
	g.run("a long grace", starts, serviceIs("db", grace(time.Hour)), wait(10600*ms), assertAt(mayBegin, T+10*time.Second))
	g.run("the peer has the role", starts, serviceIs("db", ownedBy("b")), wait(600*ms), assertAt(mayBegin, T))
	g.run("all nodes are active", starts, serviceIs("db", func(v *cluster.Service) { v.Active = "" }), wait(600*ms), assertAt(mayBegin, T))
	g.run("only another service survives", starts, serviceIs("db", fenced), wait(600*ms), assertAt(mayBegin, T))
}
