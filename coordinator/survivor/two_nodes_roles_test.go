package survivor

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

func TestAClaimedRoleIsAnnouncedAsAClaimO12(t *testing.T) {
	renews := func(a *fakeAgent) { a.note("renewal", "renewal "+namesOf("claims", a.s.BeforeRenewal())) }
	stories{
		"a lease": {do(asFollower, renews), `0 renewal nothing`},
		"a claim": {do(asClaimant, renews), `0 renewal claims`},
		"a role":  {do(hasRole, wait(10), renews), `0 tells claims fit; 10 Claimant [a], renewal claims`},
		"the peer claims, too": {
			do(hasRole, peerSends(flags{claims: true}), wait(50), renews),
			`0 tells claims fit; 10 Claimant [a]; 50 Claimant [b], renewal claims`,
		},
		"it watches no peer": {
			do(serviceIs("web", fenced), wait(10), renews, hasRole, wait(10), renews),
			`10 Claimant [], renewal nothing; 20 renewal claims`,
		},
	}.check(t, "tells", "renewal", "Claimant")
}

func TestOnlyAYieldEndsAClaimedRoleO12S13(t *testing.T) {
	yieldedBefore := do(asClaimant, peerSends(leading), wait(100), leaderDies, wait(1000), restartClock)
	stories{
		"the claim expires":       {do(asClaimant, hasRole, stalls(300), wait(400)), `300 revoke, close, end`},
		"after an earlier yield":  {do(yieldedBefore, hasRole, stalls(300), wait(400)), `300 revoke, close, end`},
		"it does not begin":       {do(hasRole, takes("open", 210), wait(550), peerSendsRequest, wait(300)), `500 begin; 710 open, revoke, close, end`},
		"the peer serves":         {do(asClaimant, hasRole, peerSends(leading), wait(100)), `50 revoke, close, yield roles, end`},
		"the pair has ended":      {do(asClaimant, hasRole, pairEnds, wait(100)), `5 revoke, close, yield roles, end`},
		"there are no roles":      {do(minimalConfig, asClaimant, peerSends(leading), wait(100)), `50 revoke, close, end`},
		"no claim, a silent peer": {do(hasRole, wait(400)), ``},
		"no claim, and it serves": {do(hasRole, wait(100), peerSends(leading), wait(100)), `150 yield roles`},
		"its kernel serves":       {do(hasRole, kernelAnswers, wait(400)), `162.6 yield roles`},
		"that of a claimant":      {do(hasRole, kernelAnswers, peerSends(flags{claims: true}), wait(50), beaconsStop, wait(400), kernelStops, wait(200)), ``},
	}.check(t, "claim")
}

func TestAClaimBeginsAgainIfThePeerOnlyWaitsO12(t *testing.T) {
	waits := peerSends(flags{})
	peerRestarts := func(a *fakeAgent) { a.peer.beacon = beacon{process: 10} }
	interrupted := func(by action, ms time.Duration) action {
		return do(hasRole, waits, wait(300), by, wait(ms), waits, wait(800))
	}
	stories{
		"it has waited for T":         {do(hasRole, waits, wait(700)), `550 begin, open, serve`},
		"and this node's check fails": {do(hasRole, checkFails("web"), waits, wait(700)), `550 begin, open, serve`},
		"this node leads":             {do(hasRole, leads, waits, wait(700)), ``},
		"the peer claims":             {do(hasRole, peerSends(flags{claims: true}), wait(700)), ``},
		"a beacon cannot leave": {
			do(hasRole, waits, wait(300), fails("beacon"), wait(50), works("beacon"), wait(700)),
			`850 begin, open, serve`,
		},
		"this node has no role":       {do(waits, wait(700)), ``},
		"it has served":               {do(peerSends(following), wait(300), waits, wait(100), hasRole, wait(700)), `850 begin, open, serve`},
		"it claims in between":        {interrupted(peerSends(flags{claims: true}), 50), `900 begin, open, serve`},
		"its new agent hears nothing": {interrupted(do(peerRestarts, peerIsDeaf), 50), `900 begin, open, serve`},
		"beacons are lost in between": {interrupted(beaconsStop, 150), `1000 begin, open, serve`},
		"they are lost at the end":    {do(hasRole, checkFails("web"), waits, wait(350), beaconsStop, wait(700)), ``},
		"this node stands still":      {interrupted(stalls(110), 100), `950 begin, open, serve`},
	}.check(t, "claim")
}

func TestReclaimsAfterClaimExpiresO12(t *testing.T) {
	expires := do(asClaimant, stalls(300), wait(400))
	stories{
		"it serves again":  {do(expires, wait(600)), `300 Reclaims true; 800 Reclaims false`},
		"the peer is back": {do(expires, peerSendsRequest, wait(100)), `300 Reclaims true; 410 Reclaims false`},
	}.check(t, "Reclaims")
}

func TestAVoterAwaitsAPeerThatMayHaveItsRoleO12(t *testing.T) {
	ownedBy := func(node string) func(*cluster.Service) {
		return func(v *cluster.Service) { v.Map = coordtest.MapOf(cluster.Slot{Owner: node}) }
	}
	grace := func(d time.Duration) func(*cluster.Service) { return func(v *cluster.Service) { v.Grace = d } }
	starts := do(leads, hasService("db", surviving, oneActive, ownedBy("a"), grace(time.Second)))
	hears := func(f flags) action { return do(wait(50), peerSends(f), wait(50), beaconsStop) }
	stories{
		"it has never heard the peer": {do(starts, wait(1700)), `10 MayBegin false; 1500 MayBegin true`},
		"last with a claim":           {do(starts, hears(flags{claims: true}), wait(1700)), `10 MayBegin false; 1600 MayBegin true`},
		"last without one": {
			do(starts, hears(flags{}), wait(1700)),
			`10 MayBegin false; 100 MayBegin true; 310 MayBegin false; 600 MayBegin true`,
		},
		"the log has the peer dead": {do(starts, loggedDead("b"), wait(600)), `10 MayBegin false; 500 MayBegin true`},
		"a long grace":              {do(starts, serviceIs("db", grace(time.Hour)), wait(10600)), `10 MayBegin false; 10500 MayBegin true`},
		"the peer has the role":     {do(starts, serviceIs("db", ownedBy("b")), wait(600)), `10 MayBegin false; 500 MayBegin true`},
		"all nodes are active": {
			do(starts, serviceIs("db", func(v *cluster.Service) { v.Active = "" }), wait(600)),
			`10 MayBegin false; 500 MayBegin true`,
		},
		"only another service survives": {do(starts, serviceIs("db", fenced), wait(600)), `10 MayBegin false; 500 MayBegin true`},
	}.check(t, "MayBegin")
}
