package survivor

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

func TestANodeWithoutItsPeerIsOnGuardUntilItReachesClientsS17(t *testing.T) {
	cut := do(asVoter, peerDies, wait(400*ms), restartClock)
	g := newGoldenTest(t, "guard", "client watch", "beacon contents")
	g.run("no client", asVoter, peerDies, wait(1000*ms), assertAt(guardOn, L))
	g.run("clients all the time", clientsCome, asVoter, peerDies, wait(1000*ms))
	g.run("clients come and go", cut, clientsCome, wait(200*ms), clientsPause, wait(5100*ms), clientsCome, wait(200*ms))
	g.run("a packet is queued", cut, wait(10*ms), packetIsQueued, wait(5200*ms),
		assertAt(guardOn+", new flows pass", 10*ms+B/2), assertAt(guardOff, 10*ms+2*B), assertAt(guardOn, 10*ms+100*B))
	g.run("it cannot watch", cut, fails(watchClients), wait(200*ms))
	g.run("a claimant lets no new flow pass", asClaimant, clientsCome, wait(200*ms))
	g.run("it stalls after a client", cut, packetIsQueued, stalls(200*ms), wait(400*ms))
	g.run("it could not take over", checkFails("web"), cut, clientsCome, wait(200*ms))
	g.run("it is not armed", unarmed, wait(400*ms), restartClock, clientsCome, wait(200*ms))
	g.run("its agent ends", cut, agentEnds, wait(100*ms))
	g.run("the service becomes fenced", cut, serviceIs("web", fenced), wait(100*ms))
	g.run("it stands aside", clientsCome, asClaimant, clientsFail, peerCouldServe, wait(100*ms), beaconsStop, wait(400*ms))
	g.run("the log tells of a restart", cut, nodeIs("b", restarting), wait(100*ms))
	g.run("the service is fenced for a while", cut, serviceIs("web", fenced), wait(100*ms), serviceIs("web", surviving), wait(400*ms))
	g.run("the peer restarts", asVoter, nodeIs("b", restarting), peerDies, wait(1000*ms))
	g.run("the peer restarts, and this node claims", nodeIs("b", restarting), wait(400*ms), restartClock, wait(200*ms), assertClaim)
}

func TestGuardStaysOffOnlyWithTwoWayContactS17(t *testing.T) {
	answeredLate := func(a *fakeAgent) { a.s.Answered(time.Now().Add(-L)) }
	g := newGoldenTest(t, "guard")
	g.run("a follower has leases and TCP", asFollower, beaconsStop, wait(1000*ms))
	g.run("a follower has leases without TCP", asFollower, peerDies, wait(1000*ms))
	g.run("a follower has TCP without leases", asFollower, beaconsStop, notGranted, takes(callByTCP, 5000*ms), wait(1000*ms))
	g.run("a leader gets answers", asVoter, beaconsStop, wait(1000*ms))
	g.run("a leader gets only late answers", asVoter, peerDies, repeat(1000*ms, answeredLate))
	g.run("a leader gets only requests", asVoter, peerDies, repeat(1000*ms, peerSendsRequest))
	g.run("a claimant that leads gets requests", asClaimant, leads, repeat(200*ms, peerSendsRequest))
	g.run("a leader gets timely and late answers", asVoter, beaconsStop, repeat(1000*ms, answeredLate))
	g.run("a claimant gets requests", asClaimant, repeat(200*ms, peerSendsRequest))
	g.run("a leader gets only a deaf peer's beacons", asVoter, tcpStops, peerIsDeaf, wait(1000*ms))
}

func TestALinkThatOnlyReceivesKeepsANodeOnGuardS17(t *testing.T) {
	oneWay := func(r clientContact) action { return do(peerSends(flags{claims: true, clientContact: r}), peerIsDeaf) }
	g := newGoldenTest(t, "guard", "claim")
	g.run("the peer has the clients", clientsCome, asVoter, tcpStops, oneWay(contactNow), wait(1500*ms), assertRevoked)
	g.run("the peer has no clients", clientsCome, asVoter, tcpStops, oneWay(contactNever), wait(1500*ms))
	g.run("the peer has no clients, and this node gets some", asLoneVoter, oneWay(contactNever), wait(100*ms), clientsCome, wait(400*ms))
	g.run("the peer gets clients before T", clientsCome, asVoter, peerDies, wait(300*ms), oneWay(contactNow), wait(400*ms),
		assertAt(guardOn, T), assertRevoked)
	g.run("the peer gets clients right after this node",
		asLoneVoter, wait(40*ms), packetIsQueued, oneWay(contactNow), wait(10*ms), beaconsStop, wait(500*ms), assertRevoked)
	g.run("the peer gets clients later", clientsCome, asLoneVoter, oneWay(contactNow), wait(500*ms), assertRevoked)
	g.run("Raft still hears the peer",
		clientsCome, unarmed, tcpWorks, takes(callByTCP, 5000*ms), wait(1000*ms), restartClock, oneWay(contactNow), wait(300*ms))
	g.run("the peer has clients, and this node stalls",
		clientsCome, asLoneVoter, oneWay(contactNow), wait(100*ms), stalls(200*ms), wait(500*ms), assertRevoked)
	g.run("the peer has clients, and falls silent", asLoneVoter, oneWay(contactNow), wait(300*ms), beaconsStop, clientsCome, wait(500*ms),
		assertRevoked)
}

func TestUnicastAddressesAreReannouncedBesideDeafPeerS18(t *testing.T) {
	oneWay := func(r clientContact) action {
		return do(asVoter, tcpStops, peerSends(flags{clientContact: r}), peerIsDeaf, wait(1000*ms))
	}
	g := newGoldenTest(t, "announcements")
	g.run("unicast", hasUnicast, oneWay(contactNever), assertEvery(announceIPs, L, 500*ms, 1000*ms))
	g.run("a cluster MAC", oneWay(contactNever))
	g.run("the peer has clients", hasUnicast, oneWay(contactNow))
	g.run("the peer hears it", hasUnicast, asVoter, peerSends(flags{clientContact: contactNever}), wait(1000*ms))
}

// Renewals may overtake the first beacon that reports the peer's contact with clients.
func TestTheVoterGivesWayToAPeerThatIsBackInTheLogS18(t *testing.T) {
	meets := do(peerSends(flags{clientContact: contactNow}), wait(200*ms))
	g := newGoldenTest(t, "claim")
	g.run("the peer was declared dead", asLoneVoter, loggedBack("b"), meets, assertRevoked)
	g.run("the peer was declared dead before this agent began", loggedDead("b"), leads, granted, wait(1000*ms), restartClock, meets,
		assertRevoked)
	g.run("the peer was never declared dead", asVoter, peerDies, wait(1000*ms), restartClock, meets, peerSends(following), wait(300*ms))
	g.run("the peer was declared dead in an earlier partition",
		asLoneVoter, peerSends(following), wait(500*ms), loggedBack("b"), peerDies, wait(1000*ms), restartClock, meets)
}

func TestHealedPartitionLastsUntilSettledS18(t *testing.T) {
	better, worse := peerSends(flags{claims: true, clientContact: contactNow}), peerSends(flags{clientContact: contactNever})
	gaveWay := do(asLoneVoter, better, wait(100*ms), restartClock, peerSends(following))
	g := newGoldenTest(t, "guard", "claim", "beacon contents", "Claimant")
	g.run("the peer has served clients", asLoneVoter, better, wait(1500*ms), assertRevoked)
	g.run("the peer has served clients, and is not dead in the log", asVoter, peerDies, wait(400*ms), restartClock, better, wait(200*ms),
		assertRevoked)
	g.run("the log gets the voter's death", gaveWay, wait(300*ms), loggedBack("b"), loggedDead("a"), wait(200*ms))
	g.run("the log does not get the voter's death", gaveWay, wait(1200*ms))
	g.run("they meet at the first client",
		asLoneVoter, wait(40*ms), packetIsQueued, peerSends(flags{claims: true}), wait(100*ms), peerDies, wait(300*ms))
	g.run("the peer restarts all the time", asVoter, nodeIs("b", restarting), peerDies, wait(1000*ms), restartClock, tcpWorks, wait(200*ms))
	g.run("the peer is lost again", gaveWay, peerDies, wait(800*ms))
	g.run("this node does not lead", unarmed, wait(600*ms), restartClock, better, wait(100*ms), peerSends(following), wait(500*ms))
	g.run("the peer has lost its clients before they meet",
		asLoneVoter, better, peerIsDeaf, wait(100*ms), peerSends(following), peerIsDeaf, wait(200*ms), peerSends(following), wait(200*ms),
		assertRevoked)
	g.run("the peer acknowledges an older beacon", asLoneVoter, peerSends(following), wait(40*ms), peerIsDeaf, wait(60*ms))
	g.run("the peer reports no client contact", asLoneVoter, peerSends(following), wait(200*ms))
	g.run("the peer claims, and reports no client contact", asLoneVoter, peerSends(flags{claims: true}), wait(1200*ms),
		assertAt(healed, B+20*B))
	g.run("they meet by TCP alone", asLoneVoter, tcpWorks, wait(1200*ms))
	g.run("they meet by TCP, and the peer restarts", asLoneVoter, tcpWorks, wait(100*ms), nodeIs("b", restarting), wait(300*ms))
	g.run("this node has served", clientsCome, asLoneVoter, worse, wait(200*ms))
	g.run("this node has served, and has no lease yet",
		clientsCome, asLoneVoter, notGranted, wait(300*ms), restartClock, worse, wait(300*ms), granted, wait(200*ms))
	g.run("neither has a lease", unarmed, wait(600*ms), restartClock, worse, wait(200*ms))
	g.run("a claimant goes on", asClaimant, peerSends(flags{}), wait(1200*ms), assertAt(healed, B+20*B))
	g.run("a claimant with clients reports them beyond 20 B", clientsCome, asClaimant, peerSends(flags{}), wait(1200*ms))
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
	meets := do(asLoneVoter, idle, wait(100*ms), peerSends(following), wait(100*ms))
	g := newGoldenTest(t, "guard", "Owed")
	g.run("at once", meets, loggedBack("b"), wait(100*ms), givesBack, wait(100*ms))
	g.run("its kernel is slow", meets, released(false), loggedBack("b"), givesBack, wait(200*ms), released(true), wait(100*ms))
	g.run("a third node joins", meets, joins("c"), wait(100*ms))
	g.run("the peer stays dead in the log", meets, wait(1000*ms), assertAt(healed, B+20*B))
	g.run("the peer is lost again", meets, peerDies, wait(300*ms))
	g.run("the peer waits long for its lease",
		asVoter, peerDies, wait(400*ms), restartClock, idle, wait(100*ms), peerSends(flags{}), wait(400*ms), peerSends(following), wait(100*ms))
	g.run("the peer was never declared dead",
		asVoter, peerDies, wait(400*ms), restartClock, idle, wait(300*ms), peerSends(following), wait(100*ms))
	g.run("the peer reports no client contact", asLoneVoter, peerSends(flags{}), wait(200*ms))
	g.run("this node has clients", clientsCome, asLoneVoter, idle, wait(200*ms))
	g.run("this node follows", asLoneVoter, follows, idle, wait(200*ms))
}
