package survivor

import (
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

// The beginnings of stories of a last node. It is quiet for 900 ms, and announces its claim for 700.
var (
	// threeNodes has more voters than nodes, so that a node that hears one peer hears no majority.
	threeNodes = do(joins("c"), commits(func(h *coordtest.History) { h.Replan() }), serviceIs("web", lastNodeServes), hasService("db"),
		hasVoters("id-a", "id-b", "id-c", "id-d", "id-e"))

	asOneOfThree = do(threeNodes, follows, peerServes("b"), peerServes("c"), tcpWorks, granted, wait(1000), restartClock)
	othersDie    = do(fallsSilent("b"), fallsSilent("c"), leaderDies, wait(100), wakeUp)

	asLastNode     = do(threeNodes, wait(1700), restartClock)
	asBusyLastNode = do(clientsCome, asLastNode)

	servingClaim = standing{claims: true, begun: true, reached: true}
)

func wakeUp(a *fakeAgent) {
	a.s.Wake()
	a.settle()
}

// A last node cannot know that its port is open. So its guard never lets a new flow pass.
func TestLastNodeClaimLifecycleL4L6L7(t *testing.T) {
	leaderGrants := do(follows, tcpWorks, granted)
	stories{
		"the others die": {
			do(asOneOfThree, othersDie, wait(2000)),
			`300 tells quorum all, guard off apart; 600 tells all; 1200 guard on apart, begin, tells claims all, open; 1250 watch [1]; 1900 serve;
			1950 tells claims begun all`,
		},
		"clients come and go": {
			do(asLastNode, clientsCome, wait(300), clientsPause, wait(5100)),
			`250 guard off apart, ServesAsLastNode true; 300 tells claims begun reached all; 5300 guard on apart`,
		},
		"they come in the notice": {
			do(threeNodes, clientsCome, wait(800), restartClock, wait(1000)),
			`100 guard on apart, begin, tells claims all, open; 150 watch [1]; 800 serve, guard off apart, ServesAsLastNode true;
			850 tells claims begun reached all`,
		},
		"a packet is queued": {
			do(asLastNode, wait(10), packetIsQueued, wait(300)),
			`250 guard off apart, ServesAsLastNode true; 300 tells claims begun reached all`,
		},
		"its agent ends": {do(asLastNode, agentEnds, wait(100)), `50 guard off apart`},
		"the log gets the claim": {
			do(asBusyLastNode, loggedDead("b"), loggedDead("c"), leaderGrants, wait(300)),
			`100 tells claims begun reached quorum all, close, end, tells no standing, ServesAsLastNode false; 150 watch [], guard off`,
		},
		"a grant without that": {
			do(asBusyLastNode, leaderGrants, wait(300)),
			`100 tells claims begun reached quorum all, revoke, close, end, tells quorum all, ServesAsLastNode false;
			150 watch [], guard off, tells no standing`,
		},
		"a lease before a claim": {
			do(threeNodes, wait(1000), restartClock, peerServes("b"), leaderGrants, wait(300)),
			`50 tells claims quorum all, revoke, close, end, tells quorum all, guard off apart; 100 watch [], guard off, tells no standing`,
		},
		"the rules take long": {
			do(threeNodes, takes("open", 1010), wait(800), restartClock, wait(1200)),
			`100 guard on apart, begin, tells claims all; 150 watch [1]; 1110 open; 1160 serve`,
		},
		"a peer serves meanwhile": {
			do(threeNodes, takes("open", 1010), wait(1000), restartClock, kernelAnswers, wait(200), kernelStops, wait(1000)),
			`910 open; 960 revoke, close, end, tells all, guard off apart; 1010 watch []; 1060 guard on apart, begin, tells claims all;
			1110 watch [1]`,
		},
		"only two nodes are left": {
			do(asBusyLastNode, editsState(func(st *cluster.State) { delete(st.Nodes, "c") }), wait(100)),
			`0 revoke, close, end, tells nothing; 10 ServesAsLastNode false; 50 tells fit`,
		},
	}.check(t, "claim", "guard", "watch", "tells", "ServesAsLastNode")
}

func TestLastNodeClaimPreconditionsL1L2L3(t *testing.T) {
	served := func(a *fakeAgent) { a.overheard = time.Now() }
	repeats := func(a *fakeAgent) { a.synRepeats = time.Now() }
	offered := func(a *fakeAgent) { a.s.MayBegin() }
	peerWith := func(newer int) action {
		return func(a *fakeAgent) {
			sendsStanding("b", standing{ability: servesAll, index: a.Newest().Index + uint64(newer)})(a)
		}
	}
	starts := do(threeNodes, wait(10))
	stories{
		"nothing":               {do(starts, wait(2000)), `900 begin, open; 1600 serve`},
		"it is not armed":       {do(starts, unarmed, wait(2000)), ``},
		"its servers fail":      {do(starts, checkFails("web"), wait(2000)), ``},
		"it leads":              {do(starts, leads, wait(2000)), ``},
		"it hears a leader":     {do(starts, tcpWorks, wait(2000)), ``},
		"it is offered a lease": {do(starts, repeat(2000, offered)), ``},
		"it has had one":        {do(restartLease(500), starts, wait(2500)), `1400 begin, open; 2100 serve`},
		"a kernel answers":      {do(starts, kernelAnswers, wait(2000)), ``},
		"a peer serves":         {do(starts, peerServes("b"), wait(2000)), ``},
		"a majority runs":       {do(starts, hasVoters("id-a", "id-b", "id-c"), sendsStanding("b", standing{}), wait(2000)), ``},
		"a peer is as good":     {do(starts, peerWith(0), wait(2000)), `900 begin, open; 1600 serve`},
		"its log is newer":      {do(starts, peerWith(1), wait(2000)), ``},
		"it has no link":        {do(starts, fails("beacon"), wait(500), works("beacon"), wait(2000)), `1450 begin, open; 2150 serve`},
	}.check(t, "claim")
	stories{
		"clients are served": {
			do(starts, restartClock, wait(400), served, wait(1000), repeats, wait(2000)),
			`440 Isolated true; 1440 Isolated false; 2290 begin, open; 2990 serve`,
		},
	}.check(t, "claim", "Isolated")
}

func TestStandingReportsAbilityL3(t *testing.T) {
	starts := do(threeNodes, hasService("mail", lastNodeServes), wait(100), restartClock)
	stories{
		"not a fenced service": {do(starts, checkFails("db"), wait(100)), ``},
		"not one of two":       {do(starts, checkFails("mail"), wait(100)), `50 tells some`},
		"neither of them":      {do(starts, checkFails("mail"), checkFails("web"), wait(100)), `50 tells nothing`},
		"its claim fails": {
			do(asLastNode, clientsFail, wait(100), recovers, wait(30100)),
			`50 tells claims begun some; 30100 tells claims begun all`,
		},
		"nothing judges its clients": {do(configured(func(c *Config) { c.Failing = nil }), asLastNode, wait(100)), ``},
		"it leads":                   {do(starts, leads, wait(100)), `50 tells quorum all`},
		"it has no claim":            {do(starts, clientsFail, wait(100)), ``},
		"the kernel refuses one": {
			do(starts, fails("open"), wait(800), works("open"), wait(1000)),
			`800 tells claims all, tells all; 850 tells some, tells claims some; 1600 tells claims begun all`,
		},
	}.check(t, "tells")
}

func TestFirstLeaseWaitsForLastNodeClaimL5(t *testing.T) {
	witness := func(n *cluster.Node) { n.Witness = true }
	waits := sendsStanding("b", standing{})
	leased := do(asOneOfThree, fallsSilent("c"))
	stories{
		"it hears nobody": {
			do(threeNodes, wait(900)),
			`10 MayBegin false, HoldsBack true, HeardClaim false, LastNode []; 800 MayBegin true, HoldsBack false`,
		},
		"it hears all peers": {
			do(threeNodes, waits, sendsStanding("c", standing{}), wait(100)),
			`10 MayBegin false, HoldsBack true, HeardClaim false, LastNode []; 50 MayBegin true, HoldsBack false`,
		},
		"it hears one": {
			do(threeNodes, waits, wait(900)),
			`10 MayBegin false, HoldsBack true, HeardClaim false, LastNode []; 800 MayBegin true, HoldsBack false`,
		},
		"the other is a witness": {
			do(threeNodes, nodeIs("c", witness), waits, wait(100)),
			`10 MayBegin false, HoldsBack true, HeardClaim false, LastNode []; 50 MayBegin true, HoldsBack false`,
		},
		"a peer announces": {do(leased, sendsStanding("c", standing{claims: true}), wait(100)), `50 MayBegin false, HoldsBack true`},
		"it serves, and dies": {
			do(leased, sendsStanding("c", servingClaim), wait(100), fallsSilent("c"), wait(1000)),
			`50 MayBegin false, HoldsBack true, HeardClaim true, LastNode [c]; 900 MayBegin true, HoldsBack false, HeardClaim false, LastNode []`,
		},
	}.check(t, "MayBegin", "HoldsBack", "HeardClaim", "LastNode")
}

func TestStandingExpiresDuringStallL1L7(t *testing.T) {
	offered := func(a *fakeAgent) { a.s.MayBegin() }
	stories{
		"it is offered a lease": {
			do(threeNodes, wait(100), restartClock, stalls(500), offered, wait(400)),
			`10 Standing quorum all; 300 Standing all`,
		},
		// The next node may have taken over meanwhile, and would yield to it.
		"its claim expires": {do(asBusyLastNode, stalls(500), wait(400)), `270 Standing claims all`},
	}.check(t, "Standing")
	stories{
		"it forgets a claimant": {
			do(threeNodes, sendsStanding("c", servingClaim), wait(100), stalls(2000), fallsSilent("c"), wait(1000)),
			`10 LastNode []; 100 LastNode [c]; 900 LastNode []`,
		},
	}.check(t, "LastNode")
	stories{"and an unused lease": {do(threeNodes, wait(10), offered, wait(400)), `10 HoldsBack false; 20 HoldsBack true; 310 HoldsBack false`}}.check(t, "HoldsBack")
}

// A full socket drops the newest beacons, which may announce a claim.
func TestBeaconsQueuedDuringStallAllowNoLeaseL5(t *testing.T) {
	asks := func(a *fakeAgent) {
		a.unread["id-b"] = nil
		a.note("asks", namesOf("may waits", a.s.MayBegin(), a.s.HoldsBack()))
	}
	stories{"a slow reading": {do(threeNodes, stalls(5000), wait(10), takes("poll", 50), asks, asks), `60 waits; 110 may`}}.check(t, "asks")
}

func TestAPeerCountsAsAClaimantUntilItHasALeaseG6(t *testing.T) {
	in := func(a action) action { return do(a, wait(100)) }
	stories{"two claimants": {
		do(threeNodes, in(sendsStanding("c", servingClaim)), in(sendsStanding("b", standing{claims: true})), in(sendsStanding("b", servingClaim)), in(sendsStanding("b", standing{})), in(peerServes("b"))),
		`10 HasClaimed nothing; 100 HasClaimed c; 300 HasClaimed b c; 500 HasClaimed c`,
	}}.check(t, "HasClaimed")
}

func TestALastNodeIsAloneUntilAPeerServes(t *testing.T) {
	stories{
		"at its start": {do(threeNodes, wait(1000)), `10 Alone false, Reclaims false; 900 Alone true`},
		"after a stall": {
			do(asLastNode, stalls(1000), wait(1200), peerServes("b"), wait(200)),
			`1000 Reclaims true; 1300 Alone false, Reclaims false`,
		},
		"it gets a lease": {
			do(threeNodes, unarmed, wait(1000), restartClock, func(a *fakeAgent) { a.leaseEnd = time.Now().Add(time.Second) }, wait(100)),
			`50 Alone false`,
		},
		"it may not claim": {do(threeNodes, unarmed, wait(1000), restartClock, serviceIs("web", fenced), wait(100)), `10 Alone false`},
		"a majority runs":  {do(threeNodes, hasVoters("id-a", "id-b"), sendsStanding("b", standing{}), wait(1500)), `10 Alone false, Reclaims false`},
	}.check(t, "Alone", "Reclaims")
}

func TestLastNodeProbesOnlyIfItWouldClaimS15(t *testing.T) {
	stories{
		"before a claim":            {do(hasTwoNetworks, threeNodes, wait(800)), `300 probe [3]; 450 probe [1]; 600 probe [3]; 750 probe [1]`},
		"it cannot serve":           {do(threeNodes, unarmed, wait(1000)), ``},
		"a peer serves":             {do(threeNodes, peerServes("b"), wait(1000)), ``},
		"its rules take long":       {do(threeNodes, takes("open", 1010), wait(900), restartClock, wait(500)), `50..500/150 probe [1]`},
		"a packet before the claim": {do(threeNodes, wait(300), restartClock, packetIsQueued, wait(300)), `150 probe [1]; 300 probe [1]`},
		"the first client":          {do(asLastNode, clientsCome, wait(700)), `50..200/50 probe [1]; 350..650/150 probe [1]`},
		"its servers fail":          {do(asBusyLastNode, checkFails("web"), wait(500)), `50..500/150 probe [1]`},
	}.check(t, "probe")
}

// A rest ends at a point of the grid, about a second later.
func TestALastNodeWithALeaseRestsL5L7(t *testing.T) {
	rests := do(asOneOfThree, wait(100), restartClock)
	contested := do(sendsStanding("c", standing{claims: true}), loggedDead("c"), wait(700))
	stories{
		"after its first lease": {do(threeNodes, peerServes("b"), granted, wait(1500)), `0..750/50 wakes`},
		"it has rested":         {do(rests, wait(3000)), `724..2734/1005 wakes`},
		"its lease may end":     {do(rests, notGranted, wait(150), wakeUp, wait(20), wakeUp, wait(200)), `150..350/50 wakes`},
	}.check(t, "wakes")
	stories{
		"its lease is new":     {do(threeNodes, peerServes("b"), granted, wait(1500)), `0 beacon, beacon; 50..700/50 beacon`},
		"a failed node claims": {do(rests, contested), `50..700/50 beacon`},
		"a living one":         {do(rests, sendsStanding("c", standing{claims: true}), wait(400)), ``},
		"a claimant meets a peer": {
			do(asBusyLastNode, wait(20), standingArrives("b", standing{}), wait(10), standingArrives("b", standing{}), wait(50)),
			`20 beacon; 70 beacon`,
		},
		"another node does not": {do(threeNodes, loggedDead("c"), wait(100), restartClock, wait(20), standingArrives("b", standing{}), wait(40)), `50 beacon`},
		"its rules take long":   {do(threeNodes, takes("open", 1010), wait(900), restartClock, wait(300)), `50..300/50 beacon`},
	}.check(t, "beacon")
	stories{
		"unicast":       {do(hasUnicast, rests, contested), `50..650/300 announce`},
		"a cluster MAC": {do(rests, contested), ``},
		"no claim":      {do(hasUnicast, rests, wait(1500)), ``},
	}.check(t, "announce")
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
	stories{
		"all are heard":            {do(asOneOfThree, unarmed, wait(1100)), `824.1 arm`},
		"one is not":               {do(cIsSilent, unarmed, wait(5000)), ``},
		"for long":                 {do(asOneOfThree, wait(2000), fallsSilent("c"), wait(5000)), `4844.1 disarm`},
		"since this node is back":  {do(threeNodes, peerServes("b"), granted, wait(5000)), `3834.1 disarm`},
		"because it is dead":       {do(cIsSilent, unarmed, loggedDead("c"), wait(100)), `0.1 arm`},
		"it restarts":              {do(cIsSilent, unarmed, nodeIs("c", restarting), wait(100)), `0.1 arm`},
		"it serves nothing shared": {do(cIsSilent, unarmed, nodeIs("c", notReady), wait(100)), `0.1 arm`},
		"this node does not":       {do(cIsSilent, unarmed, serviceIs("web", elsewhere), wait(100)), `0.1 arm`},
		"all are dead":             {do(allSilent, loggedDead("b"), loggedDead("c"), wait(5000)), ``},
		"and were never heard":     {do(allSilent, loggedDead("b"), loggedDead("c"), unarmed, wait(5000)), ``},
		"all are witnesses":        {do(allSilent, nodeIs("b", witness), unarmed, nodeIs("c", witness), wait(100)), `0.1 arm`},
	}.check(t, "armed")
}
