package survivor

import (
	"sync"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

func TestAFollowerTakesOverFromADeadLeaderS8S10(t *testing.T) {
	stories{
		"with all parts": {
			do(asFollower, leaderDies, wait(700)),
			`300 tells fit none; 500 begin, tells claims fit none, open, serve, Serves web=aaaa since 500, Claimant [a], Alone true;
			550..700/50 renew`,
		},
		"with the fewest": {
			do(minimalConfig, asFollower, leaderDies, wait(700)),
			`300 tells fit none; 500 begin, tells claims fit none, open, serve, Serves web=aaaa since 500, Claimant [a], Alone true;
			550..700/50 renew`,
		},
		"it starts alone": {
			wait(700),
			`0 tells fit; 10 Serves nothing, Claimant [], Alone false; 300 tells fit none;
			500 begin, tells claims fit none, open, serve, Serves web=aaaa since 500, Claimant [a], Alone true; 550..700/50 renew`,
		},
	}.check(t, "claim", "renew", "tells", "Serves", "Claimant", "Alone")
}

func TestClaimPreconditionsS7S8S15S18(t *testing.T) {
	stories{
		"nothing":                      {wait(1500), `500 begin, open, serve`},
		"it leads":                     {do(leads, wait(1500)), ``},
		"beacons never came through":   {do(unarmed, wait(1500)), ``},
		"it has a lease":               {do(asFollower, peerDies, wait(1000), notGranted, wait(500)), `1270 begin, open, serve`},
		"it is out":                    {do(nodeIs("a", out), wait(1500)), ``},
		"it cannot serve":              {do(checkFails("web"), wait(1500)), ``},
		"only what needs a quorum":     {do(hasService("db"), checkFails("web"), wait(1500)), ``},
		"only one of two services":     {do(hasService("db", surviving), checkFails("web"), wait(1500)), `500 begin, open, serve`},
		"no service wants it":          {do(serviceIs("web", fenced), wait(1500)), ``},
		"its loop stands still":        {do(wait(300), stalls(200), wait(1200)), `1000 begin, open, serve`},
		"its beacons cannot leave":     {do(fails("beacon"), wait(500), works("beacon"), wait(1000)), `1000 begin, open, serve`},
		"the peer's kernel answers":    {do(kernelAnswers, wait(800), kernelStops, wait(700)), `1050 begin, open, serve`},
		"Raft hears the peer":          {do(tcpWorks, wait(500), tcpStops, wait(1000)), `1000 begin, open, serve`},
		"the peer asks something":      {do(repeat(500, peerSendsRequest), wait(1000)), `1000 begin, open, serve`},
		"the pair has ended":           {do(pairEnds, wait(1500)), ``},
		"a deaf peer has clients":      {do(peerSends(flags{clientContact: contactNow}), peerIsDeaf, wait(1500)), ``},
		"a deaf peer has none":         {do(peerSends(flags{clientContact: contactNever}), peerIsDeaf, wait(1500)), `1050 begin, open, serve`},
		"the node cannot hear a third": {do(minimalConfig, pairAndThirdNode, wait(600)), `500 begin, open, serve`},
		"a third node may claim":       {do(pairAndThirdNode, wait(1500)), `800 begin, open, serve`},
		"it announces, and is deaf":    {do(pairAndThirdNode, sendsStanding("c", standing{claims: true}), wait(1500)), `1350 begin, open, serve`},
		"it serves as the last node":   {do(pairAndThirdNode, sendsStanding("c", servingClaim), wait(1500)), ``},
	}.check(t, "claim")
}

// pairAndThirdNode has a third node that the pair leaves out, and that may claim as the last one.
var pairAndThirdNode = do(joins("c"), serviceIs("web", lastNodeServes), editsState(func(st *cluster.State) { st.Pair.Nodes = []string{"a", "b"} }))

func TestAClaimIsJudgedBeforeEachRenewalS12S13(t *testing.T) {
	claims := peerSends(flags{claims: true})
	leaderReturns := do(follows, peerSends(flags{leads: true}))
	byTCP := do(func(a *fakeAgent) { a.peer.flags = leading }, tcpWorks)
	stories{
		"nothing happens": {do(asClaimant, wait(500)), ``},
		"its lease expires": {
			do(asClaimant, stalls(300), wait(1000)),
			`270 lease false; 300 revoke, close, end; 800 begin, open, serve, lease true`,
		},
		"it counts from before the beacons are read": {
			do(asClaimant, takes("read", 190), wait(500)),
			`270 lease false; 386 serve; 390 lease true; 470 lease false`,
		},
		"the peer serves":             {do(asClaimant, peerSends(leading), wait(200)), `50 revoke, close, end, lease false`},
		"it says so by TCP":           {do(asClaimant, byTCP, wait(200)), `105 revoke, close, end; 110 lease false`},
		"its kernel answers":          {do(asClaimant, kernelAnswers, wait(300)), `137.6 revoke, close, end; 140 lease false`},
		"the peer reaches clients":    {do(asClaimant, peerSends(flags{clientContact: contactNow}), wait(200)), `50 revoke, close, end, lease false`},
		"it has reached some earlier": {do(asClaimant, peerSends(flags{clientContact: contactEarlier}), wait(200)), `50 revoke, close, end, lease false`},
		"but does not hear this node": {do(asClaimant, peerSends(flags{clientContact: contactEarlier}), peerIsDeaf, wait(200)), ``},
		"neither has":                 {do(asClaimant, peerSends(flags{clientContact: contactNever}), wait(200)), ``},
		"only this node does":         {do(clientsCome, asClaimant, kernelAnswers, peerSends(flags{serves: true, clientContact: contactNever}), wait(400)), ``},
		"the first of two claimants":  {do(asClaimant, claims, kernelAnswers, wait(300), peerDies, wait(1000)), ``},
		"the second of them":          {do(isSecond, asClaimant, claims, wait(200)), `50 revoke, close, end, lease false`},
		"the pair has ended":          {do(asClaimant, pairEnds, wait(200)), `5 revoke, close, end; 10 lease false`},
		"a grant without the entry":   {do(asClaimant, leaderReturns, granted, wait(500)), ``},
		"the entry without a grant":   {do(asClaimant, leaderReturns, loggedDead("b"), wait(500)), ``},
		"the entry is not applied":    {do(asClaimant, leaderReturns, applyingStops, loggedDead("b"), granted, wait(500)), ``},
		"the leader takes over again": {do(asClaimant, leaderReturns, loggedDead("b"), granted, wait(500)), `100 close, end`},
		"the service needs a quorum":  {do(asClaimant, serviceIs("web", fenced), wait(200)), `0 revoke, close, end; 10 lease false`},
		"a third node joins":          {do(asClaimant, serviceIs("web", lastNodeServes), joins("c"), wait(200)), `0 revoke, close, end; 10 lease false`},
	}.check(t, "claim", "lease")
}

func TestAClaimIsAnnouncedWhileTheKernelMayHaveItS10(t *testing.T) {
	failsAtFirst := func(step string) action {
		return do(wait(450), restartClock, fails(step), wait(60), works(step), wait(140))
	}
	yieldFails := func(step string) action {
		return do(asClaimant, hasRole, fails(step), peerSends(leading), wait(50), beaconsStop, wait(70), works(step), wait(200))
	}
	stories{
		"a grant is faster": {failsAtFirst("begin"), `50..60/5 begin fails; 65 begin, tells claims fit none, open, serve`},
		"the kernel refuses rules": {
			failsAtFirst("open"),
			`50..60/5 begin, tells claims fit none, open fails, revoke, close, end, tells fit none; 65 begin, tells claims fit none, open, serve`,
		},
		"or the lease":        {failsAtFirst("serve"), `50 begin, tells claims fit none, open, serve fails; 55 serve fails; 60 serve fails; 65 serve`},
		"the rules take long": {do(takes("open", 910), wait(450), restartClock, wait(1100)), `50 begin, tells claims fit none; 960 open, serve`},
		"the peer is heard then": {
			do(takes("open", 210), wait(450), restartClock, wait(100), peerSendsRequest, wait(300)),
			`50 begin, tells claims fit none; 260 open, revoke, close, end, tells none`,
		},
		"its lease stays": {
			yieldFails("revoke"),
			`50 revoke fails; 100 revoke fails; 125 revoke, close, yield roles, end, tells fit none; 175 tells fit`,
		},
		"its rules stay": {
			yieldFails("close"),
			`50 revoke, close fails; 100 revoke, close fails; 125 revoke, close, yield roles, end, tells fit none; 175 tells fit`,
		},
		"the map cannot be taken": {
			do(asClaimant, fails("close"), loggedDead("b"), granted, wait(120), works("close"), wait(20)),
			`55..120/5 close fails; 125 close, end, tells answers fit none`,
		},
		"no service wants it": {
			do(asClaimant, fails("close"), serviceIs("web", fenced), wait(70), works("close"), wait(200)),
			`0 revoke, close fails; 50 revoke, close fails; 100 revoke, close, end, tells fit none`,
		},
		"other rules apply": {
			do(asClaimant, fails("close"), serviceIs("web", lastNodeServes), joins("c"), wait(70), works("close"), wait(200)),
			`0 revoke, close fails; 50 revoke, close fails; 100 revoke, close, end, tells nothing; 150 tells all`,
		},
	}.check(t, "claim", "tells")
}

func TestAClaimIsRenewedAfterABeaconS4S10(t *testing.T) {
	stories{
		"once in an interval": {
			do(asClaimant, peerSends(flags{}), wait(100), restartClock, wait(20), nodeIs("b", out), wait(180)),
			`25 beacon; 50..150/50 beacon, renew; 175 beacon; 200 beacon, renew`,
		},
		"a renewal fails": {
			do(asClaimant, peerSends(flags{}), wait(100), restartClock, fails("renew"), wait(50), works("renew"), wait(100)),
			`25 beacon; 50 beacon, renew fails; 100 beacon, renew; 150 beacon, renew`,
		},
	}.check(t, "beacon", "renew")
	stories{"its lease counts from the last one": {do(asClaimant, fails("renew"), wait(280)), `270 lease false`}}.check(t, "lease")
}

func TestGrantsProlongAClaimWhileItsMapIsWrittenS12(t *testing.T) {
	asIfCommitted := do(takes("close", 910), asClaimant, loggedDead("b"), granted, wait(100))
	stories{
		"grants go on":          {do(asIfCommitted, wait(1000)), `50 renew; 105..955/50 renew; 965 close, end`},
		"they stop":             {do(asIfCommitted, wait(100), notGranted, wait(500)), `50 renew; 105..205/50 renew; 470 lease false`},
		"the claim has expired": {do(asIfCommitted, notGranted, wait(400), granted, wait(300)), `50 renew; 105 renew; 370 lease false`},
		"the peer is back":      {do(asIfCommitted, loggedBack("b"), wait(500)), `50 renew; 320 lease false`},
	}.check(t, "claim", "renew", "lease")
}

// The leader counts from the request, so a grant that has come late ends before the claim's lease.
func TestACommittedClaimEndsWithItsGrantS12(t *testing.T) {
	lateGrant := do(follows, peerSends(flags{leads: true}), func(a *fakeAgent) { a.grant(time.Now().Add(120 * time.Millisecond)) })
	stories{
		"the lease is cut": {do(asClaimant, lateGrant, loggedDead("b"), wait(200)), `0 close, end; 120 lease false`},
		"the map waits for that": {
			do(asClaimant, fails("renew"), lateGrant, loggedDead("b"), wait(70), works("renew"), wait(130)),
			`100 close, end; 120 lease false`,
		},
	}.check(t, "claim", "lease")
}

func TestAClaimantHearsNobodyUntilAClientComesS17L4(t *testing.T) {
	stories{
		"one of two":  {do(wait(800), clientsCome, wait(500)), `10 HearsNobody false; 500 HearsNobody true; 910 HearsNobody false`},
		"a last node": {do(threeNodes, wait(1700), clientsCome, wait(500)), `10 HearsNobody false; 1600 HearsNobody true; 1950 HearsNobody false`},
	}.check(t, "HearsNobody")
}

// A voter whose port opens waits only half an interval for the reply. Then it accepts the claimant's clients.
func TestAClaimantRepliesWhileItsRulesAreWrittenS17(t *testing.T) {
	writes := do(takes("open", 910), wait(500), restartClock)
	stories{
		"nobody is heard": {
			do(writes, wait(310)),
			`50 beacon; 100 beacon; 150 probe [1], beacon; 200 beacon; 250 beacon; 300 probe [1], beacon`,
		},
		"the peer returns": {do(writes, peerSends(flags{}), wait(160)), `50 beacon, beacon; 100 beacon; 150 probe [1], beacon`},
	}.check(t, "beacon", "probe")
}

func TestProbeRateS15(t *testing.T) {
	stories{
		"the peer is heard": {do(asFollower, wait(500)), ``},
		"this node leads":   {do(asVoter, peerDies, wait(1000)), ``},
		"before and in a claim": {
			do(hasTwoNetworks, asFollower, leaderDies, wait(1000)),
			`200..375/25 probe [1 3]; 525 probe [3]; 675 probe [1]; 825 probe [3]; 975 probe [1]`,
		},
		"a claim that begins again": {do(hasTwoNetworks, hasRole, peerSends(flags{}), wait(750)), `550 probe [3]; 700 probe [1]`},
		"a probe takes long":        {do(takes("probe", 30), wait(260)), `180..242/31 probe [1]`},
		"a claimant that leads":     {do(asClaimant, leads, wait(500)), `125..425/150 probe [1]`},
		"the peer restarts":         {do(asFollower, leaderDies, kernelAnswers, wait(1500)), `200..1025/25 probe [1]; 1175..1475/150 probe [1]`},
		"a second silence":          {do(unarmed, wait(600), peerSendsRequest, restartClock, wait(600)), `155..330/25 probe [1]; 480 probe [1]`},
		"the node has no address":   {do(func(a *fakeAgent) { a.addresses = nil }, asClaimant, wait(300)), `125 probe []; 275 probe []`},
	}.check(t, "probe")
}

// No leader can take a fault out of the log during a claim, although it may have ended with the peer.
func TestServesShowsBucketsOfClaim(t *testing.T) {
	faulty := nodeIs("a", func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.RouteText, "db": cause.RouteText} })
	keepsFaults := func(a *fakeAgent) { a.check(len(a.Newest().Nodes["a"].NotReady) == 2, "the log's state was changed") }
	ofB := func(v *cluster.Service) { v.Map = coordtest.MapOf(cluster.Slot{Owner: "b"}) }
	onlyOnB := func(v *cluster.Service) { v.Nodes = []string{"b"} }
	claims := do(wait(10), restartClock, wait(1600))
	stories{
		"one of two":               {do(hasService("db"), claims), `490 Serves db=aaaa web=aaaa since 490`},
		"despite a logged fault":   {do(hasService("db", ofB), faulty, claims, keepsFaults), `490 Serves db=b web=aaaa since 490`},
		"but not of one active":    {do(hasService("db", surviving, oneActive, ofB), faulty, claims), `490 Serves db=b web=aaaa since 490`},
		"nor of another's service": {do(hasService("db", surviving, onlyOnB, ofB), faulty, claims), `490 Serves db=b web=aaaa since 490`},
		"after its restart":        {do(nodeIs("a", func(n *cluster.Node) { n.RestartLease = time.Minute }), claims), `490 Serves web=aaaa since 490`},
		"a last node":              {do(threeNodes, claims), `1590 Serves db=aabc web=aaaa since 1590`},
	}.check(t, "Serves")
}

// All parts of the agent read a state without a lock. Only the race detector sees a write of the same value.
func TestAsIfCommittedDoesNotWriteToItsArgument(t *testing.T) {
	reads := func(a *fakeAgent) {
		st := a.Newest()
		before := owners(st)
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() { a.check(owners(asIfCommitted(st, "a")) == before, "the claim moves buckets") })
		}
		both.Wait()
	}
	stories{"a last node": {do(threeNodes, loggedDead("b"), loggedDead("c"), reads), ``}}.check(t)
}

func TestSilentListsPeersOfClaimant(t *testing.T) {
	for want, nodes := range map[string]action{"b": pairAndThirdNode, "b, c": threeNodes} {
		stories{want: {do(nodes, func(a *fakeAgent) { a.check(Silent(a.Newest(), "a") == want, "other nodes are silent") }), ``}}.check(t)
	}
}
