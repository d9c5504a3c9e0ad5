package survivor

import (
	"fmt"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// sendsStanding has a peer send a standing in each interval, and peerServes has it send beacons without one.
func sendsStanding(node string, s standing) action {
	return func(a *fakeAgent) { a.standings["id-"+node] = s.encode() }
}

func peerServes(node string) action  { return func(a *fakeAgent) { a.standings["id-"+node] = nil } }
func fallsSilent(node string) action { return func(a *fakeAgent) { delete(a.standings, "id-"+node) } }

func hasVoters(ids ...string) action { return func(a *fakeAgent) { a.servers = voters(ids...) } }

// The beginnings of scenarios of a last node.
var (
	// threeNodes has more voters than nodes, so that a node that hears one peer hears no majority.
	threeNodes = do(joins("c"), commits(func(h *coordtest.History) { h.Replan() }), serviceIs("web", lastNodeServes), hasService("db"),
		hasVoters("id-a", "id-b", "id-c", "id-d", "id-e"))

	asOneOfThree = do(threeNodes, follows, peerServes("b"), peerServes("c"), tcpWorks, granted, wait(1000*ms), restartClock)
	othersDie    = do(fallsSilent("b"), fallsSilent("c"), leaderDies, wait(100*ms), wakeUp)

	asLastNode     = do(threeNodes, wait(1700*ms), assertClaim, restartClock)
	asBusyLastNode = do(clientsCome, asLastNode)

	servingClaim = standing{claims: true, begun: true, reached: true}
)

func leaseIsOffered(a *fakeAgent) { a.s.MayBegin() }

func wakeUp(a *fakeAgent) {
	a.s.Wake()
	a.settle()
}

// A last node cannot know that its port is open. So its guard never lets a new flow pass.
func TestLastNodeClaimLifecycleL4L6L7(t *testing.T) {
	leaderGrants := do(follows, tcpWorks, granted)
	g := newGoldenTest(t, "claim", "guard", "client watch", "beacon contents", "ServesAsLastNode")
	g.run("the others die", asOneOfThree, othersDie, wait(2000*ms), assertClaim)
	g.run("clients come and go", asLastNode, clientsCome, wait(300*ms), clientsPause, wait(5100*ms),
		assertAt(guardOff, B+G), assertAt(guardOn, 300*ms+100*B))
	g.run("clients come during the notice", threeNodes, clientsCome, wait(800*ms), restartClock, wait(1000*ms), assertClaim)
	g.run("a packet is queued", asLastNode, wait(10*ms), packetIsQueued, wait(300*ms))
	g.run("its agent ends", asLastNode, agentEnds, wait(100*ms))
	g.run("the log gets the claim", asBusyLastNode, loggedDead("b"), loggedDead("c"), leaderGrants, wait(300*ms))
	g.run("a grant, but the claim is not in the log", asBusyLastNode, leaderGrants, wait(300*ms), assertRevoked)
	g.run("a lease before a claim", threeNodes, wait(1000*ms), restartClock, peerServes("b"), leaderGrants, wait(300*ms), assertRevoked)
	g.run("the rules take long", threeNodes, takes(writeRules, 1010*ms), wait(800*ms), restartClock, wait(1200*ms), assertClaim)
	g.run("a peer serves meanwhile",
		threeNodes, takes(writeRules, 1010*ms), wait(1000*ms), restartClock, kernelAnswers, wait(200*ms), kernelStops, wait(1000*ms),
		assertRevoked)
	g.run("only two nodes are left", asBusyLastNode, editsState(func(st *cluster.State) { delete(st.Nodes, "c") }), wait(100*ms),
		assertRevoked)
}

func TestLastNodeClaimPreconditionsL1L2L3(t *testing.T) {
	peerWith := func(newer int) action {
		return func(a *fakeAgent) {
			sendsStanding("b", standing{ability: servesAll, index: a.Newest().Index + uint64(newer)})(a)
		}
	}
	starts := do(threeNodes, wait(10*ms))
	g := newGoldenTest(t, "claim")
	g.run("all peers are silent", starts, wait(2000*ms), assertAt(startClaim, quietPeriod), assertClaimAt(quietPeriod+noticePeriod))
	g.run("it is not armed", starts, unarmed, wait(2000*ms))
	g.run("its servers fail", starts, checkFails("web"), wait(2000*ms))
	g.run("it leads", starts, leads, wait(2000*ms))
	g.run("it hears a leader", starts, tcpWorks, wait(2000*ms))
	g.run("it is offered a lease", starts, repeat(2000*ms, leaseIsOffered))
	g.run("it has had a restart lease", restartLease(500*ms), starts, wait(2500*ms), assertClaimAt(500*ms+quietPeriod+noticePeriod))
	g.run("a kernel answers", starts, kernelAnswers, wait(2000*ms))
	g.run("a peer serves", starts, peerServes("b"), wait(2000*ms))
	g.run("a majority runs", starts, hasVoters("id-a", "id-b", "id-c"), sendsStanding("b", standing{}), wait(2000*ms))
	g.run("a peer is as good", starts, peerWith(0), wait(2000*ms), assertClaim)
	g.run("a peer's log is newer", starts, peerWith(1), wait(2000*ms))
	g.run("it has no link", starts, fails(sendBeacon), wait(500*ms), works(sendBeacon), wait(2000*ms), assertClaim)
}

func TestAnIsolatedNodeClaimsOnlyAfterARepeatedSYNL2(t *testing.T) {
	served := func(a *fakeAgent) { a.overheard = time.Now() }
	repeats := func(a *fakeAgent) { a.synRepeats = time.Now() }
	g := newGoldenTest(t, "claim", "Isolated")
	g.run("clients are served", threeNodes, wait(10*ms), restartClock, wait(400*ms), served, wait(1000*ms), repeats, wait(2000*ms),
		assertClaim)
}

func TestStandingReportsAbilityL3(t *testing.T) {
	starts := do(threeNodes, hasService("mail", lastNodeServes), wait(100*ms), restartClock)
	g := newGoldenTest(t, "beacon contents")
	g.run("a fenced service fails", starts, checkFails("db"), wait(100*ms))
	g.run("one of two services fails", starts, checkFails("mail"), wait(100*ms))
	g.run("both services fail", starts, checkFails("mail"), checkFails("web"), wait(100*ms))
	g.run("the clients of its claim fail", asLastNode, clientsFail, wait(100*ms), recovers, wait(30100*ms),
		assertAt("beacon says: claiming, claim serves, can serve all services", 100*ms+firstHoldDown))
	g.run("nothing judges its clients", configured(func(c *Config) { c.Failing = nil }), asLastNode, wait(100*ms))
	g.run("it leads", starts, leads, wait(100*ms))
	g.run("clients fail without a claim", starts, clientsFail, wait(100*ms))
	g.run("the kernel refuses a claim", starts, fails(writeRules), wait(800*ms), works(writeRules), wait(1000*ms), assertClaim)
}

func TestFirstLeaseWaitsForLastNodeClaimL5(t *testing.T) {
	witness := func(n *cluster.Node) { n.Witness = true }
	waits := sendsStanding("b", standing{})
	leased := do(asOneOfThree, fallsSilent("c"))
	g := newGoldenTest(t, "MayBegin", "HoldsBack", "HeardClaim", "LastNode")
	g.run("it hears nobody", threeNodes, wait(900*ms), assertAt(mayBegin, claimMemory))
	g.run("it hears all peers", threeNodes, waits, sendsStanding("c", standing{}), wait(100*ms), assertAt(mayBegin, B))
	g.run("it hears one of two peers", threeNodes, waits, wait(900*ms), assertAt(mayBegin, claimMemory))
	g.run("the unheard peer is a witness", threeNodes, nodeIs("c", witness), waits, wait(100*ms), assertAt(mayBegin, B))
	g.run("a peer announces", leased, sendsStanding("c", standing{claims: true}), wait(100*ms), assertAnswer(mayNotBegin))
	g.run("a claimant serves, and dies", leased, sendsStanding("c", servingClaim), wait(100*ms), fallsSilent("c"), wait(1000*ms),
		assertAt(mayBegin, 100*ms+claimMemory))
}

func TestStandingExpiresDuringStallL1L7(t *testing.T) {
	g := newGoldenTest(t, "Standing")
	g.run("it is offered a lease", threeNodes, wait(100*ms), restartClock, stalls(500*ms), leaseIsOffered, wait(400*ms))
	// The next node may have taken over meanwhile, and would yield to it.
	g.run("its claim expires", asBusyLastNode, stalls(500*ms), wait(400*ms))
}

func TestLastNodeIsForgottenDuringStallL5(t *testing.T) {
	g := newGoldenTest(t, "LastNode")
	g.run("it forgets a claimant",
		threeNodes, sendsStanding("c", servingClaim), wait(100*ms), stalls(2000*ms), fallsSilent("c"), wait(1000*ms))
}

func TestHoldsBackExpiresAfterALeaseL5(t *testing.T) {
	g := newGoldenTest(t, "HoldsBack")
	g.run("one offer of a lease", threeNodes, wait(10*ms), leaseIsOffered, wait(400*ms))
}

// A full socket drops the newest beacons, which may announce a claim.
func TestBeaconsQueuedDuringStallAllowNoLeaseL5(t *testing.T) {
	asks := func(a *fakeAgent) {
		a.unread["id-b"] = nil
		a.note("answers", fmt.Sprintf("MayBegin = %t, HoldsBack = %t", a.s.MayBegin(), a.s.HoldsBack()))
	}
	g := newGoldenTest(t, "answers")
	g.run("a slow reading", threeNodes, stalls(5000*ms), wait(10*ms), takes(pollPeers, 50*ms), asks, asks,
		assertEvent("MayBegin = false, HoldsBack = true"))
}

func TestAPeerCountsAsAClaimantUntilItHasALeaseG6(t *testing.T) {
	then := func(act action) action { return do(act, wait(100*ms)) }
	g := newGoldenTest(t, "HasClaimed")
	g.run("two claimants",
		threeNodes, then(sendsStanding("c", servingClaim)), then(sendsStanding("b", standing{claims: true})),
		then(sendsStanding("b", servingClaim)), then(sendsStanding("b", standing{})), then(peerServes("b")))
}

func TestALastNodeIsAloneUntilAPeerServes(t *testing.T) {
	g := newGoldenTest(t, "Alone", "Reclaims")
	g.run("at its start", threeNodes, wait(1000*ms))
	g.run("after a stall", asLastNode, stalls(1000*ms), wait(1200*ms), peerServes("b"), wait(200*ms))
	g.run("it gets a lease",
		threeNodes, unarmed, wait(1000*ms), restartClock, func(a *fakeAgent) { a.leaseEnd = time.Now().Add(time.Second) }, wait(100*ms))
	g.run("it may not claim", threeNodes, unarmed, wait(1000*ms), restartClock, serviceIs("web", fenced), wait(100*ms))
	g.run("a majority runs", threeNodes, hasVoters("id-a", "id-b"), sendsStanding("b", standing{}), wait(1500*ms))
}

func TestLastNodeProbesOnlyIfItWouldClaimS15(t *testing.T) {
	g := newGoldenTest(t, "probes")
	g.run("before a claim", hasTwoNetworks, threeNodes, wait(800*ms))
	g.run("it cannot serve", threeNodes, unarmed, wait(1000*ms))
	g.run("a peer serves", threeNodes, peerServes("b"), wait(1000*ms))
	g.run("its rules take long", threeNodes, takes(writeRules, 1010*ms), wait(900*ms), restartClock, wait(500*ms))
	g.run("a packet before the claim", threeNodes, wait(300*ms), restartClock, packetIsQueued, wait(300*ms))
	g.run("the first client", asLastNode, clientsCome, wait(700*ms))
	g.run("its servers fail", asBusyLastNode, checkFails("web"), wait(500*ms), assertEvery(probesIP, 150*ms, B, 500*ms))
}

var (
	rests     = do(asOneOfThree, wait(100*ms), restartClock)
	contested = do(sendsStanding("c", standing{claims: true}), loggedDead("c"), wait(700*ms))
)

// A rest ends at a point of the grid, about a second later.
func TestALastNodeWithALeaseRestsL5L7(t *testing.T) {
	g := newGoldenTest(t, "wake-ups")
	g.run("after its first lease", threeNodes, peerServes("b"), granted, wait(1500*ms))
	g.run("it has rested", rests, wait(3000*ms))
	g.run("its lease may end", rests, notGranted, wait(150*ms), wakeUp, wait(20*ms), wakeUp, wait(200*ms))
}

func TestLastNodeSendsBeaconsWhileAClaimIsPossibleL5L7(t *testing.T) {
	g := newGoldenTest(t, "beacons")
	g.run("its lease is new", threeNodes, peerServes("b"), granted, wait(1500*ms))
	g.run("a failed node claims", rests, contested)
	g.run("a living node claims", rests, sendsStanding("c", standing{claims: true}), wait(400*ms))
	g.run("a claimant meets a peer",
		asBusyLastNode, wait(20*ms), standingArrives("b", standing{}), wait(10*ms), standingArrives("b", standing{}), wait(50*ms))
	g.run("a node without a claim meets a peer",
		threeNodes, loggedDead("c"), wait(100*ms), restartClock, wait(20*ms), standingArrives("b", standing{}), wait(40*ms))
	g.run("its rules take long", threeNodes, takes(writeRules, 1010*ms), wait(900*ms), restartClock, wait(300*ms))
}

func TestUnicastAddressesAreReannouncedBesideClaimantL7(t *testing.T) {
	g := newGoldenTest(t, "announcements")
	g.run("unicast", hasUnicast, rests, contested, assertEvery(announceIPs, L, B, 700*ms))
	g.run("a cluster MAC", rests, contested)
	g.run("no claim", hasUnicast, rests, wait(1500*ms))
}

// standingArrives has one beacon come between two intervals.
func standingArrives(node string, s standing) action {
	return func(a *fakeAgent) {
		a.unread["id-"+node] = s.encode()
		protocol.Signal(a.news)
		a.settle()
	}
}

func TestOnlyBeaconsOfAllServingPeersArmALastNodeS7(t *testing.T) {
	witness := func(n *cluster.Node) { n.Witness = true }
	notReady := func(n *cluster.Node) { n.NotReady = map[string]string{"web": "its check fails"} }
	elsewhere := func(v *cluster.Service) { v.Nodes = []string{"b", "c"} }
	cIsSilent := do(asOneOfThree, fallsSilent("c"))
	allSilent := do(cIsSilent, fallsSilent("b"))
	g := newGoldenTest(t, "arming")
	g.run("all peers are heard", asOneOfThree, unarmed, wait(1100*ms))
	g.run("a peer is silent", cIsSilent, unarmed, wait(5000*ms), assertNever(arms))
	g.run("a peer is silent for long", asOneOfThree, wait(2000*ms), fallsSilent("c"), wait(5000*ms), assertEvent(disarms))
	g.run("a peer is silent for 10 L, with a step in each B", asOneOfThree, wakeUp, fallsSilent("c"), repeat(11*L, wakeUp),
		assertAt(disarms, 10*L+B+latency))
	g.run("a peer is silent since this node is back", threeNodes, peerServes("b"), granted, wait(5000*ms), assertEvent(disarms))
	g.run("the silent peer is dead", cIsSilent, unarmed, loggedDead("c"), wait(100*ms))
	g.run("the silent peer restarts", cIsSilent, unarmed, nodeIs("c", restarting), wait(100*ms))
	g.run("the silent peer is not ready", cIsSilent, unarmed, nodeIs("c", notReady), wait(100*ms))
	g.run("this node may not serve the service", cIsSilent, unarmed, serviceIs("web", elsewhere), wait(100*ms))
	g.run("all peers are dead", allSilent, loggedDead("b"), loggedDead("c"), wait(5000*ms))
	g.run("all peers are dead, and the node is unarmed", allSilent, loggedDead("b"), loggedDead("c"), unarmed, wait(5000*ms),
		assertNever(arms))
	g.run("all peers are witnesses", allSilent, nodeIs("b", witness), unarmed, nodeIs("c", witness), wait(100*ms))
}

// The peers may have applied what this node has only in its log, and claim by that.
func TestFirstLeaseWaitsForClaimantsOfAnUnappliedEntryL5(t *testing.T) {
	g := newGoldenTest(t, "MayBegin")
	g.run("last_node is not applied",
		threeNodes, serviceIs("web", fenced), applyingStops, serviceIs("web", lastNodeServes), wait(900*ms), assertAt(mayBegin, claimMemory))
}
