package survivor

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

func TestANodeWithoutItsPeerIsOnGuardUntilItReachesClientsS17(t *testing.T) {
	cut := do(asVoter, peerDies, wait(400), restartClock)
	stories{
		"no client": {
			do(asVoter, peerDies, wait(1000)),
			`175 watch [1], guard off apart; 300 guard on apart, tells answers leads fit none; 555 tells answers leads none`,
		},
		"clients all the time": {
			do(clientsCome, asVoter, peerDies, wait(1000)),
			`175 watch [1], guard off apart; 200 guard off apart passes; 275 guard off apart, tells answers leads now;
			325 tells answers leads fit now; 580 tells answers leads now`,
		},
		"they come and go": {
			do(cut, clientsCome, wait(200), clientsPause, wait(5100), clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads fit now; 155 tells answers leads now;
			5200 guard on apart, tells answers leads earlier; 5330 guard on apart passes; 5405 guard off apart, tells answers leads now`,
		},
		"a packet is queued": {
			do(cut, wait(10), packetIsQueued, wait(5200)),
			`35 guard on apart passes; 110 guard off apart, tells answers leads fit now; 165 tells answers leads now;
			5010 guard on apart, tells answers leads earlier`,
		},
		"it cannot watch": {
			do(cut, fails("watch"), wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads fit now; 155 tells answers leads now`,
		},
		"a claimant passes none":   {do(asClaimant, clientsCome, wait(200)), `105 guard off apart, tells claims fit now`},
		"it stalls after a client": {do(cut, packetIsQueued, stalls(200), wait(400)), `250 tells answers leads none`},
		"it could not take over": {
			do(checkFails("web"), cut, clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads`,
		},
		"it is not armed": {
			do(unarmed, wait(400), restartClock, clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells nothing`,
		},
		"its agent ends":      {do(cut, agentEnds, wait(100)), `50 guard off apart, tells answers leads fit`},
		"no service wants it": {do(cut, serviceIs("web", fenced), wait(100)), `0 watch [], guard off`},
		"it stands aside": {
			do(clientsCome, asClaimant, clientsFail, peerCouldServe, wait(100), beaconsStop, wait(400)),
			`5 tells claims now; 50 watch [], guard off, tells now; 100 tells nothing; 275 watch [1], guard off apart;
			312.5 guard off apart passes; 387.5 guard off apart`,
		},
		"the log tells of a restart": {do(cut, nodeIs("b", restarting), wait(100)), `0 guard off apart; 50 tells answers leads fit`},
		"a service wants it again": {
			do(cut, serviceIs("web", fenced), wait(100), serviceIs("web", surviving), wait(400)),
			`0 watch [], guard off; 100 tells answers leads fit; 200 tells answers leads; 275 watch [1], guard off apart;
			400 guard on apart, tells answers leads none`,
		},
		"the peer restarts": {
			do(asVoter, nodeIs("b", restarting), peerDies, wait(1000)),
			`175 watch [1], guard off apart; 300 tells answers leads fit; 505 tells answers leads`,
		},
		"and this node claims": {
			do(nodeIs("b", restarting), wait(400), restartClock, wait(200)),
			`100 tells claims fit, guard on apart, tells claims fit none`,
		},
	}.check(t, "guard", "watch", "tells")
}

func TestGuardStaysOffOnlyWithTwoWayContactS17(t *testing.T) {
	answeredLate := func(a *fakeAgent) { a.s.Answered(time.Now().Add(-L)) }
	stories{
		"a follower's leases": {do(asFollower, beaconsStop, wait(1000)), ``},
		"not without TCP":     {do(asFollower, peerDies, wait(1000)), `175 guard off apart; 300 guard on apart`},
		"nor TCP without leases": {
			do(asFollower, beaconsStop, notGranted, takes("call", 5000), wait(1000)),
			`175 guard off apart; 300 guard on apart`,
		},
		"answers to a leader":       {do(asVoter, beaconsStop, wait(1000)), ``},
		"not late ones":             {do(asVoter, peerDies, repeat(1000, answeredLate)), `175 guard off apart; 300 guard on apart`},
		"nor requests":              {do(asVoter, peerDies, repeat(1000, peerSendsRequest)), `175 guard off apart; 300 guard on apart`},
		"also one that leads":       {do(asClaimant, leads, repeat(200, peerSendsRequest)), `55 guard on`},
		"a late answer undoes none": {do(asVoter, beaconsStop, repeat(1000, answeredLate)), ``},
		"but for a claimant":        {do(asClaimant, repeat(200, peerSendsRequest)), `55 guard on`},
		"no deaf peer's beacons":    {do(asVoter, tcpStops, peerIsDeaf, wait(1000)), `175 guard off apart; 300 guard on apart`},
	}.check(t, "guard")
}

func TestALinkThatOnlyReceivesKeepsANodeOnGuardS17(t *testing.T) {
	oneWay := func(r clientContact) action { return do(peerSends(flags{claims: true, clientContact: r}), peerIsDeaf) }
	stories{
		"the peer has the clients": {
			do(clientsCome, asVoter, tcpStops, oneWay(contactNow), wait(1500)),
			`175 guard off apart; 300 guard on apart, revoke`,
		},
		"the peer has none": {
			do(clientsCome, asVoter, tcpStops, oneWay(contactNever), wait(1500)),
			`175 guard off apart; 200 guard off apart passes; 300 guard on apart passes; 750 guard off apart`,
		},
		"and this node gets some": {
			do(asLoneVoter, oneWay(contactNever), wait(100), clientsCome, wait(400)),
			`175 guard on apart passes; 400 guard off apart`,
		},
		"it gets them before T": {
			do(clientsCome, asVoter, peerDies, wait(300), oneWay(contactNow), wait(400)),
			`175 guard off apart; 200 guard off apart passes; 275 guard off apart; 500 guard on apart, revoke`,
		},
		"or right after this node": {do(asLoneVoter, wait(40), packetIsQueued, oneWay(contactNow), wait(10), beaconsStop, wait(500)), `50 revoke`},
		"it gets them later":       {do(clientsCome, asLoneVoter, oneWay(contactNow), wait(500)), `150 guard on apart, revoke`},
		"Raft still hears the peer": {
			do(clientsCome, unarmed, tcpWorks, takes("call", 5000), wait(1000), restartClock, oneWay(contactNow), wait(300)),
			`150 guard on apart`,
		},
		"but this node stalls": {do(clientsCome, asLoneVoter, oneWay(contactNow), wait(100), stalls(200), wait(500)), `400 guard on apart, revoke`},
		"and loses them again": {
			do(asLoneVoter, oneWay(contactNow), wait(300), beaconsStop, clientsCome, wait(500)),
			`50 revoke; 475 guard on apart passes; 550 guard off apart`,
		},
	}.check(t, "guard", "claim")
}

func TestUnicastAddressesAreReannouncedBesideDeafPeerS18(t *testing.T) {
	oneWay := func(r clientContact) action {
		return do(asVoter, tcpStops, peerSends(flags{clientContact: r}), peerIsDeaf, wait(1000))
	}
	stories{
		"unicast":              {do(hasUnicast, oneWay(contactNever)), `175 announce; 500 announce; 800 announce`},
		"a cluster MAC":        {oneWay(contactNever), ``},
		"the peer has clients": {do(hasUnicast, oneWay(contactNow)), ``},
		"the peer hears it":    {do(hasUnicast, asVoter, peerSends(flags{clientContact: contactNever}), wait(1000)), ``},
	}.check(t, "announce")
}

// Renewals may overtake the first beacon that reports the peer's contact with clients.
func TestTheVoterGivesWayToAPeerThatIsBackInTheLogS18(t *testing.T) {
	meets := do(peerSends(flags{clientContact: contactNow}), wait(200))
	stories{
		"it was declared dead":    {do(asLoneVoter, loggedBack("b"), meets), `50 revoke`},
		"before this agent began": {do(loggedDead("b"), leads, granted, wait(1000), restartClock, meets), `50 revoke`},
		"it never was":            {do(asVoter, peerDies, wait(1000), restartClock, meets, peerSends(following), wait(300)), ``},
		"that was long ago":       {do(asLoneVoter, peerSends(following), wait(500), loggedBack("b"), peerDies, wait(1000), restartClock, meets), ``},
	}.check(t, "claim")
}

func TestHealedPartitionLastsUntilSettledS18(t *testing.T) {
	better, worse := peerSends(flags{claims: true, clientContact: contactNow}), peerSends(flags{clientContact: contactNever})
	gaveWay := do(asLoneVoter, better, wait(100), restartClock, peerSends(following))
	stories{
		"the peer has served clients": {do(asLoneVoter, better, wait(1500)), `50 guard on, revoke, tells leads none, Claimant [b]`},
		"by a claim that is too new": {
			do(asVoter, peerDies, wait(400), restartClock, better, wait(200)),
			`50 guard on, revoke, tells leads fit none, Claimant [b]`,
		},
		"the log gets that": {
			do(gaveWay, wait(300), loggedBack("b"), loggedDead("a"), wait(200)),
			`300 guard off; 310 Claimant []; 350 tells leads; 400 tells answers leads; 450 tells answers leads fit`,
		},
		"it does not": {
			do(gaveWay, wait(1200)),
			`950 guard off, tells leads, Claimant []; 1000 tells answers leads; 1050 tells answers leads fit`,
		},
		"they meet at the first client": {
			do(asLoneVoter, wait(40), packetIsQueued, peerSends(flags{claims: true}), wait(100), peerDies, wait(300)),
			`50 guard on, Claimant [b]; 100 tells answers leads fit none; 275 guard on apart`,
		},
		"the peer restarts all the time": {
			do(asVoter, nodeIs("b", restarting), peerDies, wait(1000), restartClock, tcpWorks, wait(200)),
			`55 guard off`,
		},
		"the peer is lost again": {do(gaveWay, peerDies, wait(800)), `175 guard on apart; 500 Claimant []; 505 tells answers leads none`},
		"this node does not lead": {
			do(unarmed, wait(600), restartClock, better, wait(100), peerSends(following), wait(500)),
			`50 guard on, Claimant [b]; 250 guard off, tells nothing, Claimant []`,
		},
		"it has lost them before they meet": {
			do(asLoneVoter, better, peerIsDeaf, wait(100), peerSends(following), peerIsDeaf, wait(200), peerSends(following), wait(200)),
			`50 revoke, tells leads none, Claimant [b]; 250 Claimant []; 350 guard off; 400 tells answers leads; 450 tells answers leads fit`,
		},
		"its beacon names an older one": {
			do(asLoneVoter, peerSends(following), wait(40), peerIsDeaf, wait(60)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"the peer tells nothing": {
			do(asLoneVoter, peerSends(following), wait(200)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"but claims": {
			do(asLoneVoter, peerSends(flags{claims: true}), wait(1200)),
			`50 guard on, Claimant [b]; 100 tells answers leads fit none; 1050 guard off, tells answers leads fit`,
		},
		"they meet by TCP alone": {do(asLoneVoter, tcpWorks, wait(1200)), `55 guard on; 1055 guard off, tells answers leads`},
		"and the peer restarts":  {do(asLoneVoter, tcpWorks, wait(100), nodeIs("b", restarting), wait(300)), `55 guard on`},
		"this node has served": {
			do(clientsCome, asLoneVoter, worse, wait(200)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"but has no lease yet": {
			do(clientsCome, asLoneVoter, notGranted, wait(300), restartClock, worse, wait(300), granted, wait(200)),
			`50 guard off; 400 tells answers leads; 450 tells answers leads fit`,
		},
		"neither has a lease": {do(unarmed, wait(600), restartClock, worse, wait(200)), `50 guard off, tells nothing`},
		"a claimant goes on":  {do(asClaimant, peerSends(flags{}), wait(1200)), `50 guard on; 1050 guard off, tells claims fit`},
	}.check(t, "guard", "claim", "tells", "Claimant")
}

func TestAVoterGivesBucketsBackIfNeitherHasReachedAClientS19(t *testing.T) {
	givesBack := func(a *fakeAgent) {
		moves := plan.GiveBack(a.s.Owed(), a.Newest(), "b")
		commits(func(h *coordtest.History) {
			h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
		})(a)
	}
	released := func(is bool) action { return func(a *fakeAgent) { a.unreleased = !is } }
	idle := peerSends(flags{clientContact: contactNever})
	meets := do(asLoneVoter, idle, wait(100), peerSends(following), wait(100))
	stories{
		"at once": {do(meets, loggedBack("b"), wait(100), givesBack, wait(100)), `50 guard on, Owed web=aabb; 300 guard off; 310 Owed nothing`},
		"its kernel is slow": {
			do(meets, released(false), loggedBack("b"), givesBack, wait(200), released(true), wait(100)),
			`50 guard on, Owed web=aabb; 450 guard off, Owed nothing`,
		},
		"a third node joins":     {do(meets, joins("c"), wait(100)), `50 guard on, Owed web=aabb; 200 guard off; 210 Owed nothing`},
		"the log has it dead":    {do(meets, wait(1000)), `50 guard on, Owed web=aabb; 1050 guard off, Owed nothing`},
		"the peer is lost again": {do(meets, peerDies, wait(300)), `50 guard on, Owed web=aabb; 375 guard on apart; 380 Owed nothing`},
		"it waits long for its lease": {
			do(asVoter, peerDies, wait(400), restartClock, idle, wait(100), peerSends(flags{}), wait(400), peerSends(following), wait(100)),
			`50 guard on; 550 guard off`,
		},
		"it was never dead": {
			do(asVoter, peerDies, wait(400), restartClock, idle, wait(300), peerSends(following), wait(100)),
			`50 guard on; 350 guard off`,
		},
		"the peer tells nothing": {do(asLoneVoter, peerSends(flags{}), wait(200)), `50 guard off`},
		"this node has clients":  {do(clientsCome, asLoneVoter, idle, wait(200)), `50 guard off`},
		"this node follows":      {do(asLoneVoter, follows, idle, wait(200)), `50 guard off`},
	}.check(t, "guard", "Owed")
}
