package survivor

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

func TestANodeWithoutItsPeerIsOnGuardUntilItReachesClientsS17(t *testing.T) {
	cut := do(voter, peerDies, wait(400), fromHere)
	stories{
		"no client": {
			do(voter, peerDies, wait(1000)),
			`175 watch [1], guard off apart; 300 guard on apart, tells answers leads fit none; 555 tells answers leads none`,
		},
		"clients all the time": {
			do(clientsCome, voter, peerDies, wait(1000)),
			`175 watch [1], guard off apart; 200 guard off apart passes; 275 guard off apart, tells answers leads now;
			325 tells answers leads fit now; 580 tells answers leads now`,
		},
		"they come and go": {
			do(cut, clientsCome, wait(200), clientsPause, wait(5100), clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads fit now; 155 tells answers leads now;
			5200 guard on apart, tells answers leads earlier; 5330 guard on apart passes; 5405 guard off apart, tells answers leads now`,
		},
		"a packet is queued": {
			do(cut, wait(10), packetWaits, wait(5200)),
			`35 guard on apart passes; 110 guard off apart, tells answers leads fit now; 165 tells answers leads now;
			5010 guard on apart, tells answers leads earlier`,
		},
		"it cannot watch": {
			do(cut, fails("watch"), wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads fit now; 155 tells answers leads now`,
		},
		"a claimant passes none":   {do(claimer, clientsCome, wait(200)), `105 guard off apart, tells claims fit now`},
		"it stalls after a client": {do(cut, packetWaits, stalls(200), wait(400)), `250 tells answers leads none`},
		"it could not take over": {
			do(checkFails("web"), cut, clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells answers leads`,
		},
		"it is not armed": {
			do(unarmed, wait(400), fromHere, clientsCome, wait(200)),
			`75 guard on apart passes; 150 guard off apart, tells nothing`,
		},
		"its agent ends":      {do(cut, agentEnds, wait(100)), `50 guard off apart, tells answers leads fit`},
		"no service wants it": {do(cut, serviceIs("web", fenced), wait(100)), `0 watch [], guard off`},
		"it stands aside": {
			do(clientsCome, claimer, clientsFail, peerCouldServe, wait(100), beaconsStop, wait(400)),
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
			do(voter, nodeIs("b", restarting), peerDies, wait(1000)),
			`175 watch [1], guard off apart; 300 tells answers leads fit; 505 tells answers leads`,
		},
		"and this node claims": {
			do(nodeIs("b", restarting), wait(400), fromHere, wait(200)),
			`100 tells claims fit, guard on apart, tells claims fit none`,
		},
	}.check(t, "guard", "watch", "tells")
}

func TestWhatCountsAsContactS17(t *testing.T) {
	answeredLate := func(w *world) { w.s.Answered(time.Now().Add(-testLease)) }
	stories{
		"a follower's leases": {do(follower, beaconsStop, wait(1000)), ``},
		"not without TCP":     {do(follower, peerDies, wait(1000)), `175 guard off apart; 300 guard on apart`},
		"nor TCP without leases": {
			do(follower, beaconsStop, notGranted, takes("call", 5000), wait(1000)),
			`175 guard off apart; 300 guard on apart`,
		},
		"answers to a leader":       {do(voter, beaconsStop, wait(1000)), ``},
		"not late ones":             {do(voter, peerDies, repeat(1000, answeredLate)), `175 guard off apart; 300 guard on apart`},
		"nor requests":              {do(voter, peerDies, repeat(1000, peerSpeaks)), `175 guard off apart; 300 guard on apart`},
		"also one that leads":       {do(claimer, leads, repeat(200, peerSpeaks)), `55 guard on`},
		"a late answer undoes none": {do(voter, beaconsStop, repeat(1000, answeredLate)), ``},
		"but for a claimant":        {do(claimer, repeat(200, peerSpeaks)), `55 guard on`},
		"no deaf peer's beacons":    {do(voter, tcpStops, peerIsDeaf, wait(1000)), `175 guard off apart; 300 guard on apart`},
	}.check(t, "guard")
}

func TestALinkThatOnlyReceivesKeepsANodeOnGuardS17(t *testing.T) {
	oneWay := func(r clientContact) action { return do(peerSays(flags{claims: true, clientContact: r}), peerIsDeaf) }
	stories{
		"the peer has the clients": {
			do(clientsCome, voter, tcpStops, oneWay(contactNow), wait(1500)),
			`175 guard off apart; 300 guard on apart, revoke`,
		},
		"the peer has none": {
			do(clientsCome, voter, tcpStops, oneWay(contactNever), wait(1500)),
			`175 guard off apart; 200 guard off apart passes; 300 guard on apart passes; 750 guard off apart`,
		},
		"and this node gets some": {
			do(loneVoter, oneWay(contactNever), wait(100), clientsCome, wait(400)),
			`175 guard on apart passes; 400 guard off apart`,
		},
		"it gets them before T": {
			do(clientsCome, voter, peerDies, wait(300), oneWay(contactNow), wait(400)),
			`175 guard off apart; 200 guard off apart passes; 275 guard off apart; 500 guard on apart, revoke`,
		},
		"or right after this node": {do(loneVoter, wait(40), packetWaits, oneWay(contactNow), wait(10), beaconsStop, wait(500)), `50 revoke`},
		"it gets them later":       {do(clientsCome, loneVoter, oneWay(contactNow), wait(500)), `150 guard on apart, revoke`},
		"Raft still hears the peer": {
			do(clientsCome, unarmed, tcpWorks, takes("call", 5000), wait(1000), fromHere, oneWay(contactNow), wait(300)),
			`150 guard on apart`,
		},
		"but this node stalls": {do(clientsCome, loneVoter, oneWay(contactNow), wait(100), stalls(200), wait(500)), `400 guard on apart, revoke`},
		"and loses them again": {
			do(loneVoter, oneWay(contactNow), wait(300), beaconsStop, clientsCome, wait(500)),
			`50 revoke; 475 guard on apart passes; 550 guard off apart`,
		},
	}.check(t, "guard", "claim")
}

func TestANodeAnnouncesItsAddressesAgainstADeafPeerS18(t *testing.T) {
	oneWay := func(r clientContact) action {
		return do(voter, tcpStops, peerSays(flags{clientContact: r}), peerIsDeaf, wait(1000))
	}
	stories{
		"unicast":              {do(hasUnicast, oneWay(contactNever)), `175 announce; 500 announce; 800 announce`},
		"a cluster MAC":        {oneWay(contactNever), ``},
		"the peer has clients": {do(hasUnicast, oneWay(contactNow)), ``},
		"the peer hears it":    {do(hasUnicast, voter, peerSays(flags{clientContact: contactNever}), wait(1000)), ``},
	}.check(t, "announce")
}

// Renewals may overtake the first beacon that reports the peer's contact with clients.
func TestTheVoterGivesWayToAPeerThatIsBackInTheLogS18(t *testing.T) {
	meets := do(peerSays(flags{clientContact: contactNow}), wait(200))
	stories{
		"it was declared dead":    {do(loneVoter, loggedBack("b"), meets), `50 revoke`},
		"before this agent began": {do(loggedDead("b"), leads, granted, wait(1000), fromHere, meets), `50 revoke`},
		"it never was":            {do(voter, peerDies, wait(1000), fromHere, meets, peerSays(following), wait(300)), ``},
		"that was long ago":       {do(loneVoter, peerSays(following), wait(500), loggedBack("b"), peerDies, wait(1000), fromHere, meets), ``},
	}.check(t, "claim")
}

func TestAMeetingLastsUntilOneNodeGoesOnS18(t *testing.T) {
	better, worse := peerSays(flags{claims: true, clientContact: contactNow}), peerSays(flags{clientContact: contactNever})
	gaveWay := do(loneVoter, better, wait(100), fromHere, peerSays(following))
	stories{
		"the peer has served clients": {do(loneVoter, better, wait(1500)), `50 guard on, revoke, tells leads none, Claimant [b]`},
		"by a claim that is too new": {
			do(voter, peerDies, wait(400), fromHere, better, wait(200)),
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
			do(loneVoter, wait(40), packetWaits, peerSays(flags{claims: true}), wait(100), peerDies, wait(300)),
			`50 guard on, Claimant [b]; 100 tells answers leads fit none; 275 guard on apart`,
		},
		"the peer restarts all the time": {
			do(voter, nodeIs("b", restarting), peerDies, wait(1000), fromHere, tcpWorks, wait(200)),
			`55 guard off`,
		},
		"the peer is lost again": {do(gaveWay, peerDies, wait(800)), `175 guard on apart; 500 Claimant []; 505 tells answers leads none`},
		"this node does not lead": {
			do(unarmed, wait(600), fromHere, better, wait(100), peerSays(following), wait(500)),
			`50 guard on, Claimant [b]; 250 guard off, tells nothing, Claimant []`,
		},
		"it has lost them before they meet": {
			do(loneVoter, better, peerIsDeaf, wait(100), peerSays(following), peerIsDeaf, wait(200), peerSays(following), wait(200)),
			`50 revoke, tells leads none, Claimant [b]; 250 Claimant []; 350 guard off; 400 tells answers leads; 450 tells answers leads fit`,
		},
		"its beacon names an older one": {
			do(loneVoter, peerSays(following), wait(40), peerIsDeaf, wait(60)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"the peer tells nothing": {
			do(loneVoter, peerSays(following), wait(200)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"but claims": {
			do(loneVoter, peerSays(flags{claims: true}), wait(1200)),
			`50 guard on, Claimant [b]; 100 tells answers leads fit none; 1050 guard off, tells answers leads fit`,
		},
		"they meet by TCP alone": {do(loneVoter, tcpWorks, wait(1200)), `55 guard on; 1055 guard off, tells answers leads`},
		"and the peer restarts":  {do(loneVoter, tcpWorks, wait(100), nodeIs("b", restarting), wait(300)), `55 guard on`},
		"this node has served": {
			do(clientsCome, loneVoter, worse, wait(200)),
			`50 guard off, tells answers leads; 100 tells answers leads fit`,
		},
		"but has no lease yet": {
			do(clientsCome, loneVoter, notGranted, wait(300), fromHere, worse, wait(300), granted, wait(200)),
			`50 guard off; 400 tells answers leads; 450 tells answers leads fit`,
		},
		"neither has a lease": {do(unarmed, wait(600), fromHere, worse, wait(200)), `50 guard off, tells nothing`},
		"a claimant goes on":  {do(claimer, peerSays(flags{}), wait(1200)), `50 guard on; 1050 guard off, tells claims fit`},
	}.check(t, "guard", "claim", "tells", "Claimant")
}

func TestAVoterGivesBucketsBackIfNeitherHasReachedAClientS19(t *testing.T) {
	givesBack := func(w *world) {
		moves := plan.GiveBack(w.s.Owed(), w.Newest(), "b")
		logs(func(h *coordtest.History) {
			h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
		})(w)
	}
	released := func(is bool) action { return func(w *world) { w.unreleased = !is } }
	idle := peerSays(flags{clientContact: contactNever})
	meets := do(loneVoter, idle, wait(100), peerSays(following), wait(100))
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
			do(voter, peerDies, wait(400), fromHere, idle, wait(100), peerSays(flags{}), wait(400), peerSays(following), wait(100)),
			`50 guard on; 550 guard off`,
		},
		"it was never dead": {
			do(voter, peerDies, wait(400), fromHere, idle, wait(300), peerSays(following), wait(100)),
			`50 guard on; 350 guard off`,
		},
		"the peer tells nothing": {do(loneVoter, peerSays(flags{}), wait(200)), `50 guard off`},
		"this node has clients":  {do(clientsCome, loneVoter, idle, wait(200)), `50 guard off`},
		"this node follows":      {do(loneVoter, follows, idle, wait(200)), `50 guard off`},
	}.check(t, "guard", "Owed")
}
