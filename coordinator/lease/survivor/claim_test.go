package survivor

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func TestAFollowerTakesOverFromADeadLeaderS8S10(t *testing.T) {
	g := newGoldenTest(t, "claim", "renewals", "beacon contents", "Serves", "Claimant", "Alone")
	g.run("a full Config", asFollower, leaderDies, wait(700*ms), assertClaimAt(T))
	g.run("a minimal Config", minimalConfig, asFollower, leaderDies, wait(700*ms), assertClaimAt(T))
	g.run("it starts alone", wait(700*ms), assertClaimAt(T))
}

func TestClaimPreconditionsS7S8S15S18(t *testing.T) {
	g := newGoldenTest(t, "claim")
	g.run("the peer is silent", wait(1500*ms), assertClaimAt(T))
	g.run("it leads", leads, wait(1500*ms))
	g.run("beacons never came through", unarmed, wait(1500*ms))
	g.run("it has a lease", asFollower, peerDies, wait(1000*ms), notGranted, wait(500*ms), assertClaimAt(1000*ms+holdTime))
	g.run("it is out", nodeIs("a", out), wait(1500*ms))
	g.run("it cannot serve", checkFails("web"), wait(1500*ms))
	g.run("it can serve only a fenced service", hasService("db"), checkFails("web"), wait(1500*ms))
	g.run("it can serve one of two services", hasService("db", surviving), checkFails("web"), wait(1500*ms), assertClaimAt(T))
	g.run("all services are fenced", serviceIs("web", fenced), wait(1500*ms))
	g.run("its loop stalls", wait(300*ms), stalls(200*ms), wait(1200*ms), assertClaimAt(500*ms+T))
	g.run("its beacons cannot leave", fails(sendBeacon), wait(500*ms), works(sendBeacon), wait(1000*ms), assertClaimAt(500*ms+T))
	// The probes must go unanswered for more than 3 B, which takes them 4 B. The last one gets B for its reply.
	g.run("the peer's kernel answers", kernelAnswers, wait(800*ms), kernelStops, wait(700*ms), assertClaimAt(800*ms+4*B+B))
	g.run("Raft hears the peer", tcpWorks, wait(500*ms), tcpStops, wait(1000*ms), assertClaimAt(500*ms+T))
	g.run("the peer sends requests", repeat(500*ms, peerSendsRequest), wait(1000*ms), assertClaimAt(500*ms+T))
	g.run("the pair has ended", pairEnds, wait(1500*ms), assertNever(startClaim))
	g.run("a deaf peer has clients", peerSends(flags{clientContact: contactNow}), peerIsDeaf, wait(1500*ms), assertNever(startClaim))
	// The first beacon comes at B. The beacons count for T although they acknowledge nothing (S5).
	g.run("a deaf peer has none", peerSends(flags{clientContact: contactNever}), peerIsDeaf, wait(1500*ms), assertClaimAt(B+T+T))
	g.run("the node cannot hear a third", minimalConfig, pairAndThirdNode, wait(600*ms), assertClaimAt(T))
	g.run("a third node may claim", pairAndThirdNode, wait(1500*ms), assertClaimAt(claimMemory))
	g.run("a deaf third node announces a claim", pairAndThirdNode, sendsStanding("c", standing{claims: true}), wait(1500*ms), assertClaim)
	g.run("a third node serves as the last node", pairAndThirdNode, sendsStanding("c", servingClaim), wait(1500*ms))
}

// pairAndThirdNode has a third node that the pair leaves out, and that may claim as the last one.
var pairAndThirdNode = do(joins("c"), serviceIs("web", lastNodeServes),
	editsState(func(st *cluster.State) { st.Pair.Nodes = []string{"a", "b"} }))

func TestAClaimIsJudgedBeforeEachRenewalS12S13(t *testing.T) {
	claims := peerSends(flags{claims: true})
	leaderReturns := do(follows, peerSends(flags{leads: true}))
	byTCP := do(func(a *fakeAgent) { a.peer.flags = leading }, tcpWorks)
	g := newGoldenTest(t, "claim", "kernel has lease")
	g.run("nothing happens", asClaimant, wait(500*ms))
	g.run("its lease expires", asClaimant, stalls(300*ms), wait(1000*ms),
		assertAt(leaseEnds, holdTime), assertClaimAt(300*ms+T), assertRevoked)
	g.run("its lease counts from before a slow read", asClaimant, takes(readBeacons, 190*ms), wait(500*ms),
		assertEvent(leaseEnds), assertClaim)
	g.run("the peer serves", asClaimant, peerSends(leading), wait(200*ms), assertRevoked)
	g.run("the peer says by TCP that it serves", asClaimant, byTCP, wait(200*ms), assertRevoked)
	g.run("the peer's kernel answers", asClaimant, kernelAnswers, wait(300*ms), assertRevoked)
	g.run("the peer reaches clients", asClaimant, peerSends(flags{clientContact: contactNow}), wait(200*ms), assertRevoked)
	g.run("the peer has reached clients earlier", asClaimant, peerSends(flags{clientContact: contactEarlier}), wait(200*ms), assertRevoked)
	g.run("a deaf peer has reached clients earlier", asClaimant, peerSends(flags{clientContact: contactEarlier}), peerIsDeaf, wait(200*ms))
	g.run("neither node has reached clients", asClaimant, peerSends(flags{clientContact: contactNever}), wait(200*ms))
	g.run("only this node reaches clients",
		clientsCome, asClaimant, kernelAnswers, peerSends(flags{serves: true, clientContact: contactNever}), wait(400*ms))
	g.run("the first of two claimants", asClaimant, claims, kernelAnswers, wait(300*ms), peerDies, wait(1000*ms))
	g.run("the second of two claimants", isSecond, asClaimant, claims, wait(200*ms), assertRevoked)
	g.run("the pair has ended", asClaimant, pairEnds, wait(200*ms), assertRevoked)
	g.run("a grant, but the claim is not in the log", asClaimant, leaderReturns, granted, wait(500*ms))
	g.run("the claim is in the log, but no grant comes", asClaimant, leaderReturns, loggedDead("b"), wait(500*ms))
	g.run("the claim's log entry is not applied", asClaimant, leaderReturns, applyingStops, loggedDead("b"), granted, wait(500*ms))
	g.run("the leader takes over again", asClaimant, leaderReturns, loggedDead("b"), granted, wait(500*ms))
	g.run("the service needs a quorum", asClaimant, serviceIs("web", fenced), wait(200*ms), assertRevoked)
	g.run("a third node joins", asClaimant, serviceIs("web", lastNodeServes), joins("c"), wait(200*ms), assertRevoked)
}

func TestAClaimIsAnnouncedWhileTheKernelMayHaveItS10(t *testing.T) {
	failsAtFirst := func(step string) action {
		return do(wait(450*ms), restartClock, fails(step), wait(60*ms), works(step), wait(140*ms))
	}
	yieldFails := func(step string) action {
		return do(asClaimant, hasRole, fails(step), peerSends(leading), wait(50*ms), beaconsStop, wait(70*ms), works(step), wait(200*ms))
	}
	g := newGoldenTest(t, "claim", "beacon contents")
	g.run("a grant is faster", failsAtFirst(startClaim), assertClaim)
	g.run("the kernel refuses rules", failsAtFirst(writeRules), assertClaim)
	g.run("the kernel refuses the lease", failsAtFirst(serveByClaim), assertClaim)
	g.run("the rules take long", takes(writeRules, 910*ms), wait(450*ms), restartClock, wait(1100*ms), assertClaim)
	g.run("the peer is heard while the rules are written",
		takes(writeRules, 210*ms), wait(450*ms), restartClock, wait(100*ms), peerSendsRequest, wait(300*ms), assertRevoked)
	g.run("the lease cannot be revoked", yieldFails(revokeLease), assertRevoked)
	g.run("the rules cannot be restored", yieldFails(restoreRules), assertRevoked)
	g.run("the rules cannot be restored after the commit",
		asClaimant, fails(restoreRules), loggedDead("b"), granted, wait(120*ms), works(restoreRules), wait(20*ms))
	g.run("the service becomes fenced",
		asClaimant, fails(restoreRules), serviceIs("web", fenced), wait(70*ms), works(restoreRules), wait(200*ms), assertRevoked)
	g.run("the protocol changes to last node",
		asClaimant, fails(restoreRules), serviceIs("web", lastNodeServes), joins("c"), wait(70*ms), works(restoreRules), wait(200*ms),
		assertRevoked)
}

func TestAClaimIsRenewedAfterABeaconS4S10(t *testing.T) {
	g := newGoldenTest(t, "beacons", "renewals")
	g.run("once in an interval", asClaimant, peerSends(flags{}), wait(100*ms), restartClock, wait(20*ms), nodeIs("b", out), wait(180*ms))
	g.run("a renewal fails",
		asClaimant, peerSends(flags{}), wait(100*ms), restartClock, fails(renewLease), wait(50*ms), works(renewLease), wait(100*ms))
}

func TestAClaimsLeaseCountsFromItsLastRenewalS10(t *testing.T) {
	g := newGoldenTest(t, "kernel has lease")
	g.run("all renewals fail", asClaimant, fails(renewLease), wait(280*ms), assertAt(leaseEnds, holdTime))
}

func TestGrantsProlongAClaimWhileItsMapIsWrittenS12(t *testing.T) {
	asIfCommitted := do(takes(restoreRules, 910*ms), asClaimant, loggedDead("b"), granted, wait(100*ms))
	g := newGoldenTest(t, "claim", "renewals", "kernel has lease")
	g.run("grants go on", asIfCommitted, wait(1000*ms))
	g.run("grants stop", asIfCommitted, wait(100*ms), notGranted, wait(500*ms), assertAt(leaseEnds, 200*ms+holdTime))
	g.run("the claim has expired", asIfCommitted, notGranted, wait(400*ms), granted, wait(300*ms), assertAt(leaseEnds, 100*ms+holdTime))
	g.run("the peer is back", asIfCommitted, loggedBack("b"), wait(500*ms), assertEvent(leaseEnds))
}

// The leader counts from the request, so a grant that has come late ends before the claim's lease.
func TestACommittedClaimEndsWithItsGrantS12(t *testing.T) {
	lateGrant := do(follows, peerSends(flags{leads: true}), func(a *fakeAgent) { a.grant(time.Now().Add(120 * ms)) })
	g := newGoldenTest(t, "claim", "kernel has lease")
	g.run("the lease is cut", asClaimant, lateGrant, loggedDead("b"), wait(200*ms), assertAt(leaseEnds, 120*ms))
	g.run("the map waits until the lease is cut",
		asClaimant, fails(renewLease), lateGrant, loggedDead("b"), wait(70*ms), works(renewLease), wait(130*ms), assertAt(leaseEnds, 120*ms))
}

func TestAClaimantHearsNobodyUntilAClientComesS17L4(t *testing.T) {
	g := newGoldenTest(t, "HearsNobody")
	g.run("one of two", wait(800*ms), clientsCome, wait(500*ms), assertClaim)
	g.run("a last node", threeNodes, wait(1700*ms), clientsCome, wait(500*ms), assertClaim)
}

// A voter whose port opens waits only half an interval for the reply. Then it accepts the claimant's clients.
func TestAClaimantRepliesWhileItsRulesAreWrittenS17(t *testing.T) {
	writes := do(takes(writeRules, 910*ms), wait(500*ms), restartClock)
	g := newGoldenTest(t, "beacons", "probes")
	g.run("nobody is heard", writes, wait(310*ms))
	g.run("the peer returns", writes, peerSends(flags{}), wait(160*ms))
}

func TestProbeRateS15(t *testing.T) {
	g := newGoldenTest(t, "probes")
	g.run("the peer is heard", asFollower, wait(500*ms))
	g.run("this node leads", asVoter, peerDies, wait(1000*ms))
	g.run("the node starts alone", wait(3*B-ms), assertNever(probesIP), wait(T+ms), assertClaim,
		assertEvery(probesIP, B/2, 3*B, 6*B+B/2), assertEvery(probesIP, 150*ms, 6*B+B/2, 3*B+T))
	g.run("before and in a claim", hasTwoNetworks, asFollower, leaderDies, wait(1000*ms), assertClaim)
	g.run("a claim that begins again", hasTwoNetworks, hasRole, peerSends(flags{}), wait(750*ms), assertClaim)
	g.run("a probe takes long", takes(probeKernel, 30*ms), wait(260*ms))
	g.run("a claimant that leads", asClaimant, leads, wait(500*ms))
	g.run("the peer restarts", asFollower, leaderDies, kernelAnswers, wait(1500*ms))
	g.run("a second silence", unarmed, wait(600*ms), peerSendsRequest, restartClock, wait(600*ms))
	g.run("the node has no address", func(a *fakeAgent) { a.addresses = nil }, asClaimant, wait(300*ms))
}

// No leader can take a fault out of the log during a claim, although it may have ended with the peer.
func TestServesShowsBucketsOfClaim(t *testing.T) {
	faulty := nodeIs("a", func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.RouteText, "db": cause.RouteText} })
	keepsFaults := func(a *fakeAgent) { assert.Len(a.t, a.Newest().Nodes["a"].NotReady, 2, "the log's state was changed") }
	ofB := func(v *cluster.Service) { v.Map = coordtest.MapOf(cluster.Slot{Owner: "b"}) }
	onlyOnB := func(v *cluster.Service) { v.Nodes = []string{"b"} }
	claims := do(wait(10*ms), restartClock, wait(1600*ms), assertClaim)
	g := newGoldenTest(t, "Serves")
	g.run("one of two", hasService("db"), claims)
	g.run("despite a logged fault", hasService("db", ofB), faulty, claims, keepsFaults)
	g.run("a logged fault counts with one active node", hasService("db", surviving, oneActive, ofB), faulty, claims)
	g.run("a service that only the peer may serve", hasService("db", surviving, onlyOnB, ofB), faulty, claims)
	g.run("after its restart", nodeIs("a", func(n *cluster.Node) { n.RestartLease = time.Minute }), claims)
	g.run("a last node", threeNodes, claims)
}

// All parts of the agent read a state without a lock. Only the race detector sees a write of the same value.
func TestAsIfCommittedDoesNotWriteToItsArgument(t *testing.T) {
	reads := func(a *fakeAgent) {
		st := a.Newest()
		before := owners(st)
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() { assert.Equal(a.t, before, owners(asIfCommitted(st, "a")), "the claim moves buckets") })
		}
		both.Wait()
	}
	runScenario(t, nil, threeNodes, loggedDead("b"), loggedDead("c"), reads)
}

func TestSilentListsPeersOfClaimant(t *testing.T) {
	for want, nodes := range map[string]action{"b": pairAndThirdNode, "b, c": threeNodes} {
		runScenario(t, nil, nodes, func(a *fakeAgent) { assert.Equal(a.t, want, ClaimedFor(a.Newest(), "a")) })
	}
}
