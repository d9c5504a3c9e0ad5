package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

func TestWhenANodeSendsBeaconsS4S17(t *testing.T) {
	renews := func(a *fakeAgent) { a.s.BeforeRenewal() }
	oneBeacon := func(f flags) action { return do(peerSends(f), wait(50*ms), beaconsStop) }
	g := newGoldenTest(t, "beacons")
	g.run("beside its peer", asFollower, wait(300*ms), assertEvery(sendBeacon, B, B, 300*ms))
	// The first renewal comes less than B/2 after a beacon, and the second one later.
	g.run("before a renewal", asFollower, wait(20*ms), renews, wait(10*ms), renews, wait(100*ms), assertEvery(sendBeacon, B, 30*ms, 130*ms))
	g.run("it watches no peer", serviceIs("web", fenced), wait(100*ms), renews, wait(100*ms))
	g.run("the peer's first beacon after a gap",
		asFollower, beaconsStop, notGranted, wait(300*ms), restartClock, oneBeacon(leading), wait(100*ms))
	g.run("a sign of life after T", unarmed, wait(600*ms), restartClock, peerSendsRequest, wait(110*ms))
	g.run("the peer hears none", peerSends(flags{}), peerIsDeaf, wait(150*ms))
	g.run("the first client", asVoter, peerDies, wait(300*ms), restartClock, wait(20*ms), packetIsQueued, wait(130*ms))
	g.run("the first client comes with a probe", wait(210*ms), restartClock, clientsCome, wait(50*ms))
	g.run("the first client is confirmed",
		asVoter, peerDies, wait(300*ms), restartClock, wait(20*ms), packetIsQueued, wait(30*ms), renews, wait(100*ms))
	g.run("a beacon could not be sent", asFollower, fails(sendBeacon), wait(70*ms), works(sendBeacon), nodeIs("b", out), wait(100*ms))
}

func TestBeaconsAreFastForAMinuteOfSilenceS4(t *testing.T) {
	const lastFast = T + time.Minute - B/10
	g := newGoldenTest(t, "beacons")
	g.run("alone", unarmed, wait(60600*ms),
		assertEvery(sendBeacon, B, 0, T), assertEvery(sendBeacon, B/10, T, lastFast), assertEvery(sendBeacon, B, lastFast, lastFast+2*B))
}

// Another caller may read the beacons between two steps. The reply is still due in the next one.
func TestASecondBeaconCancelsNoReplyS17(t *testing.T) {
	twoBeacons := func(a *fakeAgent) {
		a.inbox = append(a.inbox, a.peer.next(a.other), a.peer.next(a.other))
	}
	g := newGoldenTest(t, "beacons")
	g.run("after a gap", asFollower, beaconsStop, wait(220*ms), restartClock, twoBeacons, nodeIs("b", out), wait(10*ms))
}

func TestAnIdleNodeWakesUpSeldom(t *testing.T) {
	news := func(a *fakeAgent) { a.news <- struct{}{} }
	drained := func(a *fakeAgent) {
		for len(a.news) > 0 {
			<-a.news
		}
	}
	interrupted := do(wait(20*ms), drained, news, wait(80*ms))
	g := newGoldenTest(t, "wake-ups")
	g.run("with a lease", asFollower, interrupted)
	g.run("without a lease", asFollower, notGranted, wait(500*ms), restartClock, interrupted)
	g.run("a voter that is cut off", asVoter, peerDies, wait(400*ms), restartClock, interrupted)
	g.run("a claimant", asClaimant, peerSends(flags{}), wait(1000*ms), restartClock, interrupted)
	g.run("it watches no peer", serviceIs("web", fenced), interrupted)
	g.run("a claimant that was never alone", hasRole, peerSends(flags{}), wait(600*ms), restartClock, interrupted, assertClaim)
	g.run("a last node", threeNodes, wait(100*ms), restartClock, interrupted)
	g.run("packets wait",
		asLoneVoter, peerSendsRequest, wait(10*ms), restartClock, wait(10*ms), packetIsQueued, wait(10*ms), packetIsQueued, wait(10*ms))
}

func TestWhenANodeEndsItsLeaseS9S16(t *testing.T) {
	cablesOut := do(peerDies, fails(sendBeacon))
	g := newGoldenTest(t, "claim")
	g.run("its cables are out", asVoter, cablesOut, wait(300*ms), assertRevoked)
	g.run("its cables are out during a restart lease", restartLease(5000*ms), cablesOut, wait(300*ms), assertAt(revokeLease, 3*B))
	g.run("beacons fail, but TCP works", asVoter, beaconsStop, fails(sendBeacon), wait(1000*ms))
	g.run("its cables are in again", asVoter, cablesOut, wait(100*ms), works(sendBeacon), wait(1000*ms))
	g.run("it has no lease to end", cablesOut, wait(1000*ms))
	g.run("the second of two leaders", isSecond, asVoter, peerSends(leading), wait(300*ms), assertRevoked)
	g.run("the first of two leaders", asVoter, peerSends(leading), wait(300*ms))
	g.run("its rival has no lease", isSecond, asVoter, peerSends(flags{leads: true}), wait(300*ms))
	g.run("its follower serves", isSecond, asVoter, wait(300*ms))
	g.run("it has stepped down",
		isSecond, asVoter, fails(revokeLease), peerSends(leading), wait(50*ms), beaconsStop, wait(50*ms), follows, wait(300*ms))
}

func TestArmingOfTwoNodesS7(t *testing.T) {
	handsOverVote := func(a *fakeAgent) { a.servers = voters("id-a", "id-b") }
	g := newGoldenTest(t, "arming", "OtherWouldClaim", "log")
	g.run("beacons come through", asFollower, unarmed, wait(200*ms))
	g.run("beacons come through, but it has no lease", unarmed, peerSends(leading), wait(1000*ms), assertNever(arms))
	g.run("only beacons are lost", asFollower, beaconsStop, wait(1000*ms), assertEvent(disarms))
	g.run("a vote is handed over", asFollower, handsOverVote, beaconsStop, wait(1000*ms))
	g.run("a vote is handed over, and beacons come through", asFollower, handsOverVote, unarmed, wait(200*ms))
	g.run("beacons have come until lately", clientsCome, asFollower, peerDies, wait(400*ms), unarmed, wait(100*ms))
	g.run("a claimant hears only TCP", asClaimant, repeat(500*ms, peerSendsRequest))
	g.run("its leader may be dead", clientsCome, asFollower, peerDies, wait(1000*ms))
	g.run("it leads", clientsCome, asVoter, peerDies, wait(1000*ms), assertEvent(disarms))
	g.run("its disk is slow", asFollower, unarmed, takes(saveArmed, 220*ms), wait(1000*ms))
	g.run("its disk fails", asFollower, unarmed, fails(arms), wait(170*ms), works(arms), wait(200*ms))
}

func TestWhatPreventsAFirstLeaseS9(t *testing.T) {
	g := newGoldenTest(t, "MayBegin")
	g.run("the peer hears it", peerSends(leading), wait(100*ms), assertAt(mayBegin, B))
	g.run("the peer hears it only by TCP", tcpWorks, wait(100*ms), assertAnswer(mayBegin))
	g.run("the peer is silent", leads, wait(600*ms), assertAt(mayBegin, T))
	g.run("the peer has just died", asVoter, peerDies, wait(600*ms), assertAt(mayNotBegin, T-L+queryInterval), assertAt(mayBegin, T))
	g.run("the peer claims", asVoter, peerSends(flags{claims: true}), wait(100*ms), assertAnswer(mayNotBegin))
	g.run("the peer leads, too", asVoter, peerSends(leading), wait(100*ms), assertAnswer(mayNotBegin))
	g.run("the peer says by TCP that it leads, too", leads, tcpWorks, func(a *fakeAgent) { a.peer.flags = leading }, wait(300*ms),
		assertAnswer(mayNotBegin))
	g.run("this node claims", asClaimant, peerSends(flags{}), wait(300*ms), assertAnswer(mayNotBegin))
	newPeer := do(peerDies, nodeIs("b", func(n *cluster.Node) { n.ServerID = "id-new" }))
	g.run("only its former peer has heard it", asVoter, newPeer, wait(B), assertAnswer(mayNotBegin), wait(T), assertAnswer(mayBegin))
	g.run("the loop is late for its new peer", asVoter, stalls(2*B), wait(B), newPeer, wait(B/2), assertAnswer(mayNotBegin))
	g.run("it is one of three", joins("c"), wait(100*ms), assertAnswer(mayBegin))
	g.run("it has no neighbours", minimalConfig, threeNodes, wait(100*ms), assertAnswer(mayBegin))
	g.run("a pair hears the third",
		pairAndThirdNode, sendsStanding("b", standing{}), sendsStanding("c", standing{}), peerSends(leading), wait(200*ms), assertAt(mayBegin, B))
}

func TestWhenANodeCallsItsPeerS9S13(t *testing.T) {
	g := newGoldenTest(t, "calls")
	g.run("it has a lease", asFollower, beaconsStop, wait(1000*ms))
	g.run("it is heard", asFollower, notGranted, wait(1000*ms))
	g.run("it is not heard", asFollower, notGranted, beaconsStop, wait(1000*ms))
	g.run("a call takes long", leads, takes(callByTCP, 220*ms), wait(800*ms))
	g.run("a claimant hears nothing", asClaimant, wait(500*ms))
	g.run("a claimant hears only TCP", asClaimant, peerSends(flags{}), beaconsStop, tcpWorks, wait(220*ms))
	g.run("a claimant hears TCP and beacons", asClaimant, peerSends(flags{}), wait(100*ms), tcpWorks, wait(500*ms))
}

func TestACallIsAnsweredWithABeaconS9(t *testing.T) {
	calledBy := func(sender string) action {
		return func(a *fakeAgent) {
			a.peer.flags = flags{claims: true}
			answer, err := a.s.Answer(a.t.Context(), protocol.Beacon{Message: a.peer.next(sender)})
			if err != nil {
				a.note("answer", "Answer returns an error")
				return
			}
			b := a.decode(answer.Message)
			assert.Equal(a.t, beaconID{a.peer.process, a.peer.number}, b.heard, "the answer does not name the call")
			a.note("answer", "answer says: "+beaconText(b.flags))
		}
	}
	g := newGoldenTest(t, "answer", "Claimant")
	g.run("its peer", asVoter, beaconsStop, wait(100*ms), calledBy("b"), wait(10*ms))
	g.run("a third node", asVoter, beaconsStop, wait(100*ms), calledBy("c"), wait(10*ms), assertEvent("Answer returns an error"))
}

func TestACallArmsNoNodeS7S9(t *testing.T) {
	g := newGoldenTest(t, "arming", "kernel has lease")
	g.run("only TCP works", unarmed, follows, tcpWorks, granted, wait(1000*ms), assertNever(arms))
}

// Whoever asks gets an answer by all beacons that have come, also while the loop is late.
func TestQueriesReadBeaconsFirstS4S9(t *testing.T) {
	late := do(leads, wait(600*ms), restartClock, stalls(90*ms), peerSends(flags{claims: true}), wait(50*ms))
	renews := func(a *fakeAgent) { a.s.BeforeRenewal() }
	// Only one query runs in each scenario, because it would read the beacons for the others.
	asksOnly := func(query string) action { return func(a *fakeAgent) { a.topics = []string{query} } }
	g := newGoldenTest(t, "MayBegin", "Alone", "Claimant", "HeardClaim")
	g.run("MayBegin", asksOnly("MayBegin"), late, assertAnswer(mayNotBegin))
	g.run("Alone", asksOnly("Alone"), late)
	g.run("Claimant", asksOnly("Claimant"), late)
	g.run("BeforeRenewal", asksOnly("HeardClaim"), late, renews, wait(10*ms))
}

// A third node that has just joined, or has been forgotten, may send beacons, too. Its agent is younger than
// the peer's, so the peer's beacons would look old beside these.
func TestThirdNodesBeaconsAreIgnoredS5(t *testing.T) {
	third := func(a *fakeAgent) { a.inbox = append(a.inbox, beacon{process: 99, number: 1}.encode(a.peer.key, "c")) }
	g := newGoldenTest(t, "MayBegin", "Alone")
	g.run("its peer is heard", asFollower, third, wait(1500*ms))
}

// The clock of the former peer may have been ahead.
func TestReplacedPeerMayHaveLowerNumbersS5(t *testing.T) {
	older := func(a *fakeAgent) { a.peer.process-- }
	replaced := nodeIs("b", func(n *cluster.Node) { n.ServerID = "id-new" })
	g := newGoldenTest(t, "Alone", "guard")
	g.run("the same peer is ignored", asVoter, tcpStops, older, nodeIs("b", out), wait(1000*ms))
	g.run("the peer has another disk", asVoter, tcpStops, older, replaced, wait(1000*ms))
	g.run("the old peer is dead", asVoter, peerDies, wait(1000*ms), restartClock, replaced, wait(600*ms))
}

func TestBeaconsFollowAKeyRotation(t *testing.T) {
	has := func(keys ...string) action {
		return func(a *fakeAgent) {
			a.keys = nil
			for _, key := range keys {
				a.keys = append(a.keys, []byte(key))
			}
		}
	}
	g := newGoldenTest(t, "Alone")
	g.run("it has the next key", asVoter, tcpStops, has("key", "next"), wait(600*ms))
	g.run("it signs with the next key", asVoter, tcpStops, has("next", "key"), wait(600*ms))
	g.run("the old key has gone", asVoter, tcpStops, has("next"), wait(600*ms))
}

func TestBeaconsHaveTheNumberOfTheProcessV1(t *testing.T) {
	g := newGoldenTest(t, "process")
	g.run("the number of the store", wait(10*ms))
	g.run("the number of the agent", configured(func(c *Config) { c.Process = incarnation.New(8) }), wait(10*ms))
}

func TestKnownReturnsStateForTakeover(t *testing.T) {
	unapplied := do(applyingStops, nodeIs("b", out), wait(20*ms))
	newAddress := func(a *fakeAgent) { a.addresses = append(a.addresses, address(2, "eth2")) }
	g := newGoldenTest(t, "Known", "look-ups")
	g.run("at its start", wait(10*ms))
	g.run("it has a leader", asFollower, unapplied)
	g.run("it leads", asVoter, unapplied)
	g.run("it has no leader", asFollower, hasNoLeader, unapplied)
	g.run("it claims", asClaimant, follows, unapplied)
	g.run("the map changes", asFollower, newAddress, loggedDead("b"), wait(20*ms))
	g.run("no service wants a claim",
		asFollower, serviceIs("web", fenced), wait(20*ms), loggedDead("b"), wait(20*ms), serviceIs("web", surviving), wait(20*ms))
	g.run("an interface comes late", fails(sendBeacon), wait(1200*ms), newAddress, wait(1000*ms), works(sendBeacon), wait(2000*ms),
		assertClaim)
	g.run("no interface, and the service becomes fenced",
		fails(sendBeacon), wait(100*ms), serviceIs("web", fenced), wait(2000*ms), loggedDead("b"), wait(20*ms))
	g.run("a last node", threeNodes, wait(20*ms), nodeIs("b", out), wait(20*ms), loggedDead("b"), wait(20*ms))
	g.run("the log has another disk", threeNodes, nodeIs("a", func(n *cluster.Node) { n.ServerID = "id-old" }), wait(20*ms))
	g.run("it has no neighbours", minimalConfig, threeNodes, wait(20*ms))
	g.run("three nodes with survive", joins("c"), wait(20*ms))
}

func TestProblemWarnsOfLostBeaconsS7(t *testing.T) {
	lost := do(asFollower, beaconsStop, wait(6000*ms), restartClock)
	stopped := func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.StopText} }
	g := newGoldenTest(t, "Problem is reported")
	g.run("after 20 leases", follows, tcpWorks, wait(6100*ms), assertAt("Problem is reported = true", 20*L))
	g.run("beacons come through", lost, peerSends(leading), wait(200*ms))
	g.run("the peer is silent", lost, tcpStops, wait(600*ms))
	g.run("it is dead and back", lost, loggedDead("b"), wait(6100*ms), loggedBack("b"), wait(6100*ms))
	g.run("it restarts", lost, nodeIs("b", restarting), wait(6100*ms), nodeIs("b", restarted), wait(6100*ms))
	g.run("it is stopped", lost, nodeIs("b", stopped), wait(100*ms))
	g.run("another entry", lost, nodeIs("a", out), wait(100*ms))
	g.run("this node stalls", lost, stalls(200*ms), wait(6300*ms))
	g.run("no service cares", lost, serviceIs("web", fenced), wait(100*ms))
}

// The tests with real agents read these steps from the log.
func TestWhatANodeLogsAtTheDebugLevel(t *testing.T) {
	g := newGoldenTest(t, "log", "debug log")
	g.run("a takeover and its end", asFollower, leaderDies, wait(1000*ms), peerSends(leading), wait(200*ms), assertClaim)
	g.run("a claim that never was", takes(writeRules, 210*ms), wait(550*ms), peerSends(leading), wait(300*ms))
	g.run("a pause of the clients", clientsCome, asClaimant, clientsPause, wait(6000*ms))
}

func TestWhatANodeLogs(t *testing.T) {
	g := newGoldenTest(t, "log")
	g.run("a takeover and its end are events", asFollower, leaderDies, wait(1000*ms), peerSends(leading), wait(200*ms), assertClaim)

	g.run("no lease for the claim", wait(450*ms), restartClock, fails(serveByClaim), wait(200*ms))
	g.run("no rules for the claim", wait(450*ms), restartClock, fails(writeRules), wait(200*ms))
	g.run("the lease cannot be revoked", asClaimant, fails(revokeLease), serviceIs("web", fenced), wait(200*ms))
	g.run("the rules cannot be restored", asClaimant, fails(restoreRules), serviceIs("web", fenced), wait(200*ms))
	g.run("the map is refused", asClaimant, fails(restoreRules), loggedDead("b"), granted, wait(200*ms))
}
