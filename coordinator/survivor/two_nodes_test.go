package survivor

import (
	"testing"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

func TestWhenANodeSendsBeaconsS4S17(t *testing.T) {
	renews := func(a *fakeAgent) { a.s.BeforeRenewal() }
	oneBeacon := func(f flags) action { return do(peerSends(f), wait(50), beaconsStop) }
	stories{
		"beside its peer":    {do(asFollower, wait(300)), `50..300/50 beacon`},
		"before a renewal":   {do(asFollower, wait(20), renews, wait(10), renews, wait(100)), `30..130/50 beacon`},
		"it watches no peer": {do(serviceIs("web", fenced), wait(100), renews, wait(100)), ``},
		"the first after a gap": {
			do(asFollower, beaconsStop, notGranted, wait(300), restartClock, oneBeacon(leading), wait(100)),
			`50..150/50 beacon`,
		},
		"a sign of life after T": {do(unarmed, wait(600), restartClock, peerSendsRequest, wait(110)), `5..105/50 beacon`},
		"the peer hears none":    {do(peerSends(flags{}), peerIsDeaf, wait(150)), `0 beacon; 50..150/50 beacon, beacon`},
		"the first client":       {do(asVoter, peerDies, wait(300), restartClock, wait(20), packetIsQueued, wait(130)), `20..120/50 beacon`},
		"it comes with a probe":  {do(wait(210), restartClock, clientsCome, wait(50)), `15 beacon`},
		"the node has reached it": {
			do(asVoter, peerDies, wait(300), restartClock, wait(20), packetIsQueued, wait(30), renews, wait(100)),
			`20 beacon; 50 beacon; 100 beacon; 120 beacon`,
		},
		"it has failed to leave": {
			do(asFollower, fails("beacon"), wait(70), works("beacon"), nodeIs("b", out), wait(100)),
			`50 beacon fails; 70..170/50 beacon`,
		},
	}.check(t, "beacon")
}

func TestBeaconsAreFastForAMinuteOfSilenceS4(t *testing.T) {
	stories{"alone": {do(unarmed, wait(60600)), `0..500/50 beacon; 505..60495/5 beacon; 60545 beacon; 60595 beacon`}}.check(t, "beacon")
}

// Another caller may read the beacons between two steps. The reply is still due in the next one.
func TestASecondBeaconCancelsNoReplyS17(t *testing.T) {
	twoBeacons := func(a *fakeAgent) {
		a.inbox = append(a.inbox, a.peer.next(a.other), a.peer.next(a.other))
	}
	stories{"after a gap": {do(asFollower, beaconsStop, wait(220), restartClock, twoBeacons, nodeIs("b", out), wait(10)), `0 beacon`}}.check(t, "beacon")
}

func TestAnIdleNodeWakesUpSeldom(t *testing.T) {
	news := func(a *fakeAgent) { a.news <- struct{}{} }
	drained := func(a *fakeAgent) {
		for len(a.news) > 0 {
			<-a.news
		}
	}
	interrupted := do(wait(20), drained, news, wait(80))
	stories{
		"with a lease":             {do(asFollower, interrupted), `50 wakes; 100 wakes`},
		"without one":              {do(asFollower, notGranted, wait(500), restartClock, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a voter that is cut":      {do(asVoter, peerDies, wait(400), restartClock, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a claimant":               {do(asClaimant, peerSends(flags{}), wait(1000), restartClock, interrupted), `20 wakes; 25 wakes; 50 wakes; 100 wakes`},
		"it watches no peer":       {do(serviceIs("web", fenced), interrupted), `0 wakes`},
		"one that was never alone": {do(hasRole, peerSends(flags{}), wait(600), restartClock, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a last node":              {do(threeNodes, wait(100), restartClock, interrupted), `50 wakes; 100 wakes`},
		"packets wait":             {do(asLoneVoter, peerSendsRequest, wait(10), restartClock, wait(10), packetIsQueued, wait(10), packetIsQueued, wait(10)), `10 wakes`},
	}.check(t, "wakes")
}

func TestWhenANodeEndsItsLeaseS9S16(t *testing.T) {
	cablesOut := do(peerDies, fails("beacon"))
	stories{
		"its cables are out":        {do(asVoter, cablesOut, wait(300)), `237.5 revoke`},
		"in a restart lease":        {do(restartLease(5000), cablesOut, wait(300)), `150 revoke`},
		"but TCP works":             {do(asVoter, beaconsStop, fails("beacon"), wait(1000)), ``},
		"they are in again":         {do(asVoter, cablesOut, wait(100), works("beacon"), wait(1000)), ``},
		"it has no lease to end":    {do(cablesOut, wait(1000)), ``},
		"the second of two leaders": {do(isSecond, asVoter, peerSends(leading), wait(300)), `100 revoke`},
		"the first of them":         {do(asVoter, peerSends(leading), wait(300)), ``},
		"its rival has no lease":    {do(isSecond, asVoter, peerSends(flags{leads: true}), wait(300)), ``},
		"its follower serves":       {do(isSecond, asVoter, wait(300)), ``},
		"it has stepped down": {
			do(isSecond, asVoter, fails("revoke"), peerSends(leading), wait(50), beaconsStop, wait(50), follows, wait(300)),
			`100 revoke fails`,
		},
	}.check(t, "claim")
}

func TestArmingOfTwoNodesS7(t *testing.T) {
	handsOverVote := func(a *fakeAgent) { a.servers = voters("id-a", "id-b") }
	stories{
		"beacons come through": {do(asFollower, unarmed, wait(200)), `50.1 arm, b is reachable on the clients' network`},
		"but it has no lease":  {do(unarmed, peerSends(leading), wait(1000)), `10 OtherWouldClaim false; 50 OtherWouldClaim true`},
		"only beacons are lost": {
			do(asFollower, beaconsStop, wait(1000)),
			`550.1 disarm, b is unreachable on the clients' network; 560 OtherWouldClaim false`,
		},
		"a vote is handed over":    {do(asFollower, handsOverVote, beaconsStop, wait(1000)), ``},
		"and beacons come through": {do(asFollower, handsOverVote, unarmed, wait(200)), `50.1 arm, b is reachable on the clients' network`},
		"they have come until lately": {
			do(clientsCome, asFollower, peerDies, wait(400), unarmed, wait(100)),
			`425.1 arm, b is reachable on the clients' network`,
		},
		"a claimant hears only TCP": {do(asClaimant, repeat(500, peerSendsRequest)), ``},
		"its leader may be dead":    {do(clientsCome, asFollower, peerDies, wait(1000)), ``},
		"it leads": {
			do(clientsCome, asVoter, peerDies, wait(1000)),
			`575.1 disarm, b is unreachable on the clients' network; 580 OtherWouldClaim false`,
		},
		"its disk is slow": {do(asFollower, unarmed, takes("save", 220), wait(1000)), `270 arm, b is reachable on the clients' network`},
		"its disk fails": {
			do(asFollower, unarmed, fails("arm"), wait(170), works("arm"), wait(200)),
			`50.1 arm fails, cannot save whether the peer is reachable; 100.1 arm fails; 150.1 arm fails;
			200.1 arm, b is reachable on the clients' network`,
		},
	}.check(t, "armed", "OtherWouldClaim", "log")
}

func TestWhatPreventsAFirstLeaseS9(t *testing.T) {
	stories{
		"the peer hears it":    {do(peerSends(leading), wait(100)), `10 MayBegin false; 50 MayBegin true`},
		"only by TCP":          {do(tcpWorks, wait(100)), `10 MayBegin true`},
		"the peer is silent":   {do(leads, wait(600)), `10 MayBegin false; 500 MayBegin true`},
		"it has just gone":     {do(asVoter, peerDies, wait(600)), `210 MayBegin false; 500 MayBegin true`},
		"the peer claims":      {do(asVoter, peerSends(flags{claims: true}), wait(100)), `50 MayBegin false`},
		"the peer leads, too":  {do(asVoter, peerSends(leading), wait(100)), `50 MayBegin false`},
		"and says so by TCP":   {do(leads, tcpWorks, func(a *fakeAgent) { a.peer.flags = leading }, wait(300)), `10 MayBegin false`},
		"this node claims":     {do(asClaimant, peerSends(flags{}), wait(300)), ``},
		"it is one of three":   {do(joins("c"), wait(100)), `10 MayBegin true`},
		"it has no neighbours": {do(minimalConfig, threeNodes, wait(100)), `10 MayBegin true`},
		"a pair hears the third": {
			do(pairAndThirdNode, sendsStanding("b", standing{}), sendsStanding("c", standing{}), peerSends(leading), wait(200)),
			`10 MayBegin false; 50 MayBegin true`,
		},
	}.check(t, "MayBegin")
}

func TestWhenANodeCallsItsPeerS9S13(t *testing.T) {
	stories{
		"it has a lease":           {do(asFollower, beaconsStop, wait(1000)), ``},
		"it is heard":              {do(asFollower, notGranted, wait(1000)), ``},
		"it is not":                {do(asFollower, notGranted, beaconsStop, wait(1000)), `300.1..800.1/250 call`},
		"a call takes long":        {do(leads, takes("call", 220), wait(800)), `220 call; 470 call`},
		"a claimant hears nothing": {do(asClaimant, wait(500)), ``},
		"it hears only TCP": {
			do(asClaimant, peerSends(flags{}), beaconsStop, tcpWorks, wait(220)),
			`55.1 call; 105.1 call; 125.1 call; 175.1 call`,
		},
		"it hears beacons, too": {do(asClaimant, peerSends(flags{}), wait(100), tcpWorks, wait(500)), ``},
	}.check(t, "call")
}

func TestACallIsAnsweredWithABeaconS9(t *testing.T) {
	calledBy := func(sender string) action {
		return func(a *fakeAgent) {
			a.peer.flags = flags{claims: true}
			answer, err := a.s.Answer(a.t.Context(), protocol.Beacon{Message: a.peer.next(sender)})
			if err != nil {
				a.note("answer", "refused")
				return
			}
			b := a.decode(answer.Message)
			a.check(b.heard == beaconID{a.peer.process, a.peer.number}, "the answer does not name the call")
			a.note("answer", told(b.flags).String())
		}
	}
	stories{
		"its peer":     {do(asVoter, beaconsStop, wait(100), calledBy("b"), wait(10)), `100 answers leads; 110 Claimant [b]`},
		"a third node": {do(asVoter, beaconsStop, wait(100), calledBy("c"), wait(10)), `100 refused`},
	}.check(t, "answer", "Claimant")
	stories{"it arms nobody": {do(unarmed, follows, tcpWorks, granted, wait(1000)), `10 lease false; 50 lease true`}}.check(t, "armed", "lease")
}

// Whoever asks gets an answer by all beacons that have come, also while the loop is late.
func TestQueriesReadBeaconsFirstS4S9(t *testing.T) {
	late := do(leads, wait(600), restartClock, stalls(90), peerSends(flags{claims: true}), wait(50))
	for question, want := range map[string]string{"MayBegin": "50 MayBegin false", "Alone": "50 Alone false", "Claimant": "50 Claimant [b]"} {
		stories{question: {late, want}}.check(t, question)
	}
	renews := func(a *fakeAgent) { a.s.BeforeRenewal() }
	stories{"BeforeRenewal": {do(late, renews, wait(10)), `60 HeardClaim true`}}.check(t, "HeardClaim")
}

// A third node that has just joined, or has been forgotten, may send beacons, too. Its agent is younger than
// the peer's, so the peer's beacons would look old beside these.
func TestThirdNodesBeaconsAreIgnoredS5(t *testing.T) {
	third := func(a *fakeAgent) { a.inbox = append(a.inbox, beacon{process: 99, number: 1}.encode(a.peer.key, "c")) }
	stories{"its peer is heard": {do(asFollower, third, wait(1500)), ``}}.check(t, "MayBegin", "Alone")
}

// The clock of the former peer may have been ahead.
func TestReplacedPeerMayHaveLowerNumbersS5(t *testing.T) {
	older := func(a *fakeAgent) { a.peer.process-- }
	replaced := nodeIs("b", func(n *cluster.Node) { n.ServerID = "id-new" })
	stories{
		"the same one is not": {
			do(asVoter, tcpStops, older, nodeIs("b", out), wait(1000)),
			`175 guard off apart; 300 guard on apart; 500 Alone true`,
		},
		"it has another disk": {do(asVoter, tcpStops, older, replaced, wait(1000)), ``},
		"the old one is dead": {
			do(asVoter, peerDies, wait(1000), restartClock, replaced, wait(600)),
			`0 guard off; 10 Alone false; 175 guard off apart; 300 guard on apart; 500 Alone true`,
		},
	}.check(t, "Alone", "guard")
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
	stories{
		"it has the next key":  {do(asVoter, tcpStops, has("key", "next"), wait(600)), ``},
		"it signs with that":   {do(asVoter, tcpStops, has("next", "key"), wait(600)), ``},
		"the old one has gone": {do(asVoter, tcpStops, has("next"), wait(600)), `500 Alone true`},
	}.check(t, "Alone")
}

func TestBeaconsHaveTheNumberOfTheProcessV1(t *testing.T) {
	stories{
		"the store's": {wait(10), `0 process 7`},
		"the agent's": {do(configured(func(c *Config) { c.Process = incarnation.New(8) }), wait(10)), `0 process 8`},
	}.check(t, "process")
}

func TestKnownReturnsStateForTakeover(t *testing.T) {
	unapplied := do(applyingStops, nodeIs("b", out), wait(20))
	newAddress := func(a *fakeAgent) { a.addresses = append(a.addresses, address(2, "eth2")) }
	stories{
		"at its start":    {wait(10), `0 looks up entry 6, learned; 10 Known entry 6 [1]`},
		"it has a leader": {do(asFollower, unapplied), ``},
		"it leads":        {do(asVoter, unapplied), ``},
		"it has none":     {do(asFollower, hasNoLeader, unapplied), `10 Known entry 7 [1]`},
		"it claims":       {do(asClaimant, follows, unapplied), `10 Known entry 7 [1]`},
		"the map changes": {do(asFollower, newAddress, loggedDead("b"), wait(20)), `0 looks up entry 7, learned; 10 Known entry 7 [1 2]`},
		"no service wants a claim": {
			do(asFollower, serviceIs("web", fenced), wait(20), loggedDead("b"), wait(20), serviceIs("web", surviving), wait(20)),
			`10 Known nothing; 40 looks up entry 9, learned; 50 Known entry 9 [1]`,
		},
		"an interface comes late": {
			do(fails("beacon"), wait(1200), newAddress, wait(1000), works("beacon"), wait(2000)),
			`0 looks up entry 6, learned; 10 Known entry 6 [1]; 1000 looks up entry 6, learned;
			2000 looks up entry 6, learned, Known entry 6 [1 2]`,
		},
		"but no service wants it": {
			do(fails("beacon"), wait(100), serviceIs("web", fenced), wait(2000), loggedDead("b"), wait(20)),
			`0 looks up entry 6, learned; 10 Known entry 6 [1]; 110 Known nothing`,
		},
		"a last node": {
			do(threeNodes, wait(20), nodeIs("b", out), wait(20), loggedDead("b"), wait(20)),
			`0 looks up entry 11, learned; 10 Known entry 11 [1]; 30 Known entry 12 [1]; 40 looks up entry 13, learned; 50 Known entry 13 [1]`,
		},
		"the log has another disk": {do(threeNodes, nodeIs("a", func(n *cluster.Node) { n.ServerID = "id-old" }), wait(20)), `10 Known nothing`},
		"it has no neighbours":     {do(minimalConfig, threeNodes, wait(20)), `10 Known nothing`},
		"three nodes with survive": {do(joins("c"), wait(20)), `10 Known nothing`},
	}.check(t, "Known", "lookup")
}

func TestProblemWarnsOfLostBeaconsS7(t *testing.T) {
	lost := do(asFollower, beaconsStop, wait(6000), restartClock)
	stopped := func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.StopText} }
	stories{
		"after 20 leases":      {do(follows, tcpWorks, wait(6100)), `10 Problem false; 6000 Problem true`},
		"beacons come through": {do(lost, peerSends(leading), wait(200)), `100 Problem false`},
		"the peer is silent":   {do(lost, tcpStops, wait(600)), `500 Problem false`},
		"it is dead and back":  {do(lost, loggedDead("b"), wait(6100), loggedBack("b"), wait(6100)), `10 Problem false; 12100 Problem true`},
		"it restarts": {
			do(lost, nodeIs("b", restarting), wait(6100), nodeIs("b", restarted), wait(6100)),
			`10 Problem false; 12100 Problem true`,
		},
		"it is stopped":    {do(lost, nodeIs("b", stopped), wait(100)), `10 Problem false`},
		"another entry":    {do(lost, nodeIs("a", out), wait(100)), ``},
		"this node stalls": {do(lost, stalls(200), wait(6300)), `200 Problem false; 6200 Problem true`},
		"no service cares": {do(lost, serviceIs("web", fenced), wait(100)), `10 Problem false`},
	}.check(t, "Problem")
}

// The tests with real agents read these steps from the log.
func TestWhatANodeLogsAtTheDebugLevel(t *testing.T) {
	stories{
		"a takeover and its end": {
			do(asFollower, leaderDies, wait(1000), peerSends(leading), wait(200)),
			`300 this node has reached no client since it lost its peer; 550 peer unreachable; 1050 the peer serves again`,
		},
		"a claim that never was": {
			do(takes("open", 210), wait(550), peerSends(leading), wait(300)),
			`300 this node has reached no client since it lost its peer`,
		},
		"a pause of the clients": {do(clientsCome, asClaimant, clientsPause, wait(6000)), ``},
	}.check(t, "log", "debug")
}

func TestWhatANodeLogs(t *testing.T) {
	stories{
		"a takeover and its end are events": {do(asFollower, leaderDies, wait(1000), peerSends(leading), wait(200)), ``},

		"no lease for the claim": {do(wait(450), restartClock, fails("serve"), wait(200)), `50 cannot keep serving without a quorum`},
		"no rules for it":        {do(wait(450), restartClock, fails("open"), wait(200)), `50 cannot take over from the peer`},
		"its lease stays":        {do(asClaimant, fails("revoke"), serviceIs("web", fenced), wait(200)), `0 cannot stop serving`},
		"its rules stay":         {do(asClaimant, fails("close"), serviceIs("web", fenced), wait(200)), `0 cannot restore the nftables rules after the takeover`},
		"the map is refused":     {do(asClaimant, fails("close"), loggedDead("b"), granted, wait(200)), `55 cannot restore the nftables rules after the takeover`},
	}.check(t, "log")
}
