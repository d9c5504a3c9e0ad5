package survivor

import (
	"testing"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

func TestWhenANodeSendsBeaconsS4S17(t *testing.T) {
	renews := func(w *world) { w.s.BeforeRenewal() }
	oneBeacon := func(f flags) action { return do(peerSays(f), wait(50), beaconsStop) }
	stories{
		"beside its peer":    {do(follower, wait(300)), `50..300/50 beacon`},
		"before a renewal":   {do(follower, wait(20), renews, wait(10), renews, wait(100)), `30..130/50 beacon`},
		"it watches no peer": {do(serviceIs("web", fenced), wait(100), renews, wait(100)), ``},
		"the first after a gap": {
			do(follower, beaconsStop, notGranted, wait(300), fromHere, oneBeacon(leading), wait(100)),
			`50..150/50 beacon`,
		},
		"a sign of life after T": {do(unarmed, wait(600), fromHere, peerSpeaks, wait(110)), `5..105/50 beacon`},
		"the peer hears none":    {do(peerSays(flags{}), peerIsDeaf, wait(150)), `0 beacon; 50..150/50 beacon, beacon`},
		"the first client":       {do(voter, peerDies, wait(300), fromHere, wait(20), packetWaits, wait(130)), `20..120/50 beacon`},
		"it comes with a probe":  {do(wait(210), fromHere, clientsCome, wait(50)), `15 beacon`},
		"the node has reached it": {
			do(voter, peerDies, wait(300), fromHere, wait(20), packetWaits, wait(30), renews, wait(100)),
			`20 beacon; 50 beacon; 100 beacon; 120 beacon`,
		},
		"it has failed to leave": {
			do(follower, fails("beacon"), wait(70), works("beacon"), nodeIs("b", out), wait(100)),
			`50 beacon fails; 70..170/50 beacon`,
		},
	}.check(t, "beacon")
}

func TestBeaconsAreFastForAMinuteOfSilenceS4(t *testing.T) {
	stories{"alone": {do(unarmed, wait(60600)), `0..500/50 beacon; 505..60495/5 beacon; 60545 beacon; 60595 beacon`}}.check(t, "beacon")
}

// Another caller may read the beacons between two steps. The reply is still due in the next one.
func TestASecondBeaconCancelsNoReplyS17(t *testing.T) {
	twoBeacons := func(w *world) {
		w.inbox = append(w.inbox, w.peer.next(w.other), w.peer.next(w.other))
	}
	stories{"after a gap": {do(follower, beaconsStop, wait(220), fromHere, twoBeacons, nodeIs("b", out), wait(10)), `0 beacon`}}.check(t, "beacon")
}

func TestAnIdleNodeWakesUpSeldom(t *testing.T) {
	news := func(w *world) { w.news <- struct{}{} }
	drained := func(w *world) {
		for len(w.news) > 0 {
			<-w.news
		}
	}
	interrupted := do(wait(20), drained, news, wait(80))
	stories{
		"with a lease":             {do(follower, interrupted), `50 wakes; 100 wakes`},
		"without one":              {do(follower, notGranted, wait(500), fromHere, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a voter that is cut":      {do(voter, peerDies, wait(400), fromHere, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a claimant":               {do(claimer, peerSays(flags{}), wait(1000), fromHere, interrupted), `20 wakes; 25 wakes; 50 wakes; 100 wakes`},
		"it watches no peer":       {do(serviceIs("web", fenced), interrupted), `0 wakes`},
		"one that was never alone": {do(hasRole, peerSays(flags{}), wait(600), fromHere, interrupted), `20 wakes; 50 wakes; 100 wakes`},
		"a last node":              {do(ofThree, wait(100), fromHere, interrupted), `50 wakes; 100 wakes`},
		"packets wait":             {do(loneVoter, peerSpeaks, wait(10), fromHere, wait(10), packetWaits, wait(10), packetWaits, wait(10)), `10 wakes`},
	}.check(t, "wakes")
}

func TestWhenANodeEndsItsLeaseS9S16(t *testing.T) {
	cablesOut := do(peerDies, fails("beacon"))
	stories{
		"its cables are out":        {do(voter, cablesOut, wait(300)), `237.5 revoke`},
		"in a restart lease":        {do(restartLease(5000), cablesOut, wait(300)), `150 revoke`},
		"but TCP works":             {do(voter, beaconsStop, fails("beacon"), wait(1000)), ``},
		"they are in again":         {do(voter, cablesOut, wait(100), works("beacon"), wait(1000)), ``},
		"it has no lease to end":    {do(cablesOut, wait(1000)), ``},
		"the second of two leaders": {do(isSecond, voter, peerSays(leading), wait(300)), `100 revoke`},
		"the first of them":         {do(voter, peerSays(leading), wait(300)), ``},
		"its rival has no lease":    {do(isSecond, voter, peerSays(flags{leads: true}), wait(300)), ``},
		"its follower serves":       {do(isSecond, voter, wait(300)), ``},
		"it has stepped down": {
			do(isSecond, voter, fails("revoke"), peerSays(leading), wait(50), beaconsStop, wait(50), follows, wait(300)),
			`100 revoke fails`,
		},
	}.check(t, "claim")
}

func TestWhatArmsOneOfTwoS7(t *testing.T) {
	handsOverVote := func(w *world) { w.servers = voters("id-a", "id-b") }
	stories{
		"beacons come through": {do(follower, unarmed, wait(200)), `50.1 arm, b is reachable on the clients' network`},
		"but it has no lease":  {do(unarmed, peerSays(leading), wait(1000)), `10 OtherWouldClaim false; 50 OtherWouldClaim true`},
		"only beacons are lost": {
			do(follower, beaconsStop, wait(1000)),
			`550.1 disarm, b is unreachable on the clients' network; 560 OtherWouldClaim false`,
		},
		"a vote is handed over":    {do(follower, handsOverVote, beaconsStop, wait(1000)), ``},
		"and beacons come through": {do(follower, handsOverVote, unarmed, wait(200)), `50.1 arm, b is reachable on the clients' network`},
		"they have come until lately": {
			do(clientsCome, follower, peerDies, wait(400), unarmed, wait(100)),
			`425.1 arm, b is reachable on the clients' network`,
		},
		"a claimant hears only TCP": {do(claimer, repeat(500, peerSpeaks)), ``},
		"its leader may be dead":    {do(clientsCome, follower, peerDies, wait(1000)), ``},
		"it leads": {
			do(clientsCome, voter, peerDies, wait(1000)),
			`575.1 disarm, b is unreachable on the clients' network; 580 OtherWouldClaim false`,
		},
		"its disk is slow": {do(follower, unarmed, takes("save", 220), wait(1000)), `270 arm, b is reachable on the clients' network`},
		"its disk fails": {
			do(follower, unarmed, fails("arm"), wait(170), works("arm"), wait(200)),
			`50.1 arm fails, cannot save whether the peer is reachable; 100.1 arm fails; 150.1 arm fails;
			200.1 arm, b is reachable on the clients' network`,
		},
	}.check(t, "armed", "OtherWouldClaim", "log")
}

func TestWhatPreventsAFirstLeaseS9(t *testing.T) {
	stories{
		"the peer hears it":    {do(peerSays(leading), wait(100)), `10 MayBegin false; 50 MayBegin true`},
		"only by TCP":          {do(tcpWorks, wait(100)), `10 MayBegin true`},
		"the peer is silent":   {do(leads, wait(600)), `10 MayBegin false; 500 MayBegin true`},
		"it has just gone":     {do(voter, peerDies, wait(600)), `210 MayBegin false; 500 MayBegin true`},
		"the peer claims":      {do(voter, peerSays(flags{claims: true}), wait(100)), `50 MayBegin false`},
		"the peer leads, too":  {do(voter, peerSays(leading), wait(100)), `50 MayBegin false`},
		"and says so by TCP":   {do(leads, tcpWorks, func(w *world) { w.peer.flags = leading }, wait(300)), `10 MayBegin false`},
		"this node claims":     {do(claimer, peerSays(flags{}), wait(300)), ``},
		"it is one of three":   {do(joins("c"), wait(100)), `10 MayBegin true`},
		"it has no neighbours": {do(bare, ofThree, wait(100)), `10 MayBegin true`},
		"a pair hears the third": {
			do(isOfPair, says("b", standing{}), says("c", standing{}), peerSays(leading), wait(200)),
			`10 MayBegin false; 50 MayBegin true`,
		},
	}.check(t, "MayBegin")
}

func TestWhenANodeCallsItsPeerS9S13(t *testing.T) {
	stories{
		"it has a lease":           {do(follower, beaconsStop, wait(1000)), ``},
		"it is heard":              {do(follower, notGranted, wait(1000)), ``},
		"it is not":                {do(follower, notGranted, beaconsStop, wait(1000)), `300.1..800.1/250 call`},
		"a call takes long":        {do(leads, takes("call", 220), wait(800)), `220 call; 470 call`},
		"a claimant hears nothing": {do(claimer, wait(500)), ``},
		"it hears only TCP": {
			do(claimer, peerSays(flags{}), beaconsStop, tcpWorks, wait(220)),
			`55.1 call; 105.1 call; 125.1 call; 175.1 call`,
		},
		"it hears beacons, too": {do(claimer, peerSays(flags{}), wait(100), tcpWorks, wait(500)), ``},
	}.check(t, "call")
}

func TestACallIsAnsweredWithABeaconS9(t *testing.T) {
	calledBy := func(sender string) action {
		return func(w *world) {
			w.peer.flags = flags{claims: true}
			answer, err := w.s.Answer(w.t.Context(), protocol.Beacon{Message: w.peer.next(sender)})
			if err != nil {
				w.note("answer", "refused")
				return
			}
			b := w.decode(answer.Message)
			w.check(b.heard == beaconID{w.peer.process, w.peer.number}, "the answer does not name the call")
			w.note("answer", told(b.flags).String())
		}
	}
	stories{
		"its peer":     {do(voter, beaconsStop, wait(100), calledBy("b"), wait(10)), `100 answers leads; 110 Claimant [b]`},
		"a third node": {do(voter, beaconsStop, wait(100), calledBy("c"), wait(10)), `100 refused`},
	}.check(t, "answer", "Claimant")
	stories{"it arms nobody": {do(unarmed, follows, tcpWorks, granted, wait(1000)), `10 lease false; 50 lease true`}}.check(t, "armed", "lease")
}

// Whoever asks gets an answer by all beacons that have come, also while the loop is late.
func TestAQuestionReadsTheBeaconsFirstS4S9(t *testing.T) {
	late := do(leads, wait(600), fromHere, stalls(90), peerSays(flags{claims: true}), wait(50))
	for question, want := range map[string]string{"MayBegin": "50 MayBegin false", "Alone": "50 Alone false", "Claimant": "50 Claimant [b]"} {
		stories{question: {late, want}}.check(t, question)
	}
	renews := func(w *world) { w.s.BeforeRenewal() }
	stories{"BeforeRenewal": {do(late, renews, wait(10)), `60 HeardClaim true`}}.check(t, "HeardClaim")
}

// A third node that has just joined, or has been forgotten, may send beacons, too. Its agent is younger than
// the peer's, so the peer's beacons would look old beside these.
func TestAThirdNodeMakesNobodyDeafS5(t *testing.T) {
	third := func(w *world) { w.inbox = append(w.inbox, beacon{process: 99, number: 1}.encode(w.peer.key, "c")) }
	stories{"its peer is heard": {do(follower, third, wait(1500)), ``}}.check(t, "MayBegin", "Alone")
}

// The clock of the former peer may have been ahead.
func TestAnotherPeerIsHeardAnewS5(t *testing.T) {
	older := func(w *world) { w.peer.process-- }
	replaced := nodeIs("b", func(n *cluster.Node) { n.ServerID = "id-new" })
	stories{
		"the same one is not": {
			do(voter, tcpStops, older, nodeIs("b", out), wait(1000)),
			`175 guard off apart; 300 guard on apart; 500 Alone true`,
		},
		"it has another disk": {do(voter, tcpStops, older, replaced, wait(1000)), ``},
		"the old one is dead": {
			do(voter, peerDies, wait(1000), fromHere, replaced, wait(600)),
			`0 guard off; 10 Alone false; 175 guard off apart; 300 guard on apart; 500 Alone true`,
		},
	}.check(t, "Alone", "guard")
}

func TestBeaconsFollowAKeyRotation(t *testing.T) {
	has := func(keys ...string) action {
		return func(w *world) {
			w.keys = nil
			for _, key := range keys {
				w.keys = append(w.keys, []byte(key))
			}
		}
	}
	stories{
		"it has the next key":  {do(voter, tcpStops, has("key", "next"), wait(600)), ``},
		"it signs with that":   {do(voter, tcpStops, has("next", "key"), wait(600)), ``},
		"the old one has gone": {do(voter, tcpStops, has("next"), wait(600)), `500 Alone true`},
	}.check(t, "Alone")
}

func TestBeaconsHaveTheNumberOfTheProcessV1(t *testing.T) {
	stories{
		"the store's": {wait(10), `0 process 7`},
		"the agent's": {do(configured(func(c *Config) { c.Process = incarnation.New(8) }), wait(10)), `0 process 8`},
	}.check(t, "process")
}

func TestByWhichStateANodeWouldTakeOver(t *testing.T) {
	unapplied := do(applyingStops, nodeIs("b", out), wait(20))
	newAddress := func(w *world) { w.addresses = append(w.addresses, address(2, "eth2")) }
	stories{
		"at its start":    {wait(10), `0 looks up entry 6, learned; 10 Known entry 6 [1]`},
		"it has a leader": {do(follower, unapplied), ``},
		"it leads":        {do(voter, unapplied), ``},
		"it has none":     {do(follower, hasNoLeader, unapplied), `10 Known entry 7 [1]`},
		"it claims":       {do(claimer, follows, unapplied), `10 Known entry 7 [1]`},
		"the map changes": {do(follower, newAddress, loggedDead("b"), wait(20)), `0 looks up entry 7, learned; 10 Known entry 7 [1 2]`},
		"no service wants a claim": {
			do(follower, serviceIs("web", fenced), wait(20), loggedDead("b"), wait(20), serviceIs("web", surviving), wait(20)),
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
			do(ofThree, wait(20), nodeIs("b", out), wait(20), loggedDead("b"), wait(20)),
			`0 looks up entry 11, learned; 10 Known entry 11 [1]; 30 Known entry 12 [1]; 40 looks up entry 13, learned; 50 Known entry 13 [1]`,
		},
		"the log has another disk": {do(ofThree, nodeIs("a", func(n *cluster.Node) { n.ServerID = "id-old" }), wait(20)), `10 Known nothing`},
		"it has no neighbours":     {do(bare, ofThree, wait(20)), `10 Known nothing`},
		"three nodes with survive": {do(joins("c"), wait(20)), `10 Known nothing`},
	}.check(t, "Known", "lookup")
}

func TestANodeTellsWhenOnlyItsBeaconsAreLostS7(t *testing.T) {
	lost := do(follower, beaconsStop, wait(6000), fromHere)
	stopped := func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.StopText} }
	stories{
		"after 20 leases":      {do(follows, tcpWorks, wait(6100)), `10 Problem false; 6000 Problem true`},
		"beacons come through": {do(lost, peerSays(leading), wait(200)), `100 Problem false`},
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
			do(follower, leaderDies, wait(1000), peerSays(leading), wait(200)),
			`300 this node has reached no client since it lost its peer; 550 peer unreachable; 1050 the peer serves again`,
		},
		"a claim that never was": {
			do(takes("open", 210), wait(550), peerSays(leading), wait(300)),
			`300 this node has reached no client since it lost its peer`,
		},
		"a pause of the clients": {do(clientsCome, claimer, clientsPause, wait(6000)), ``},
	}.check(t, "log", "debug")
}

func TestWhatANodeLogs(t *testing.T) {
	stories{
		"a takeover and its end are events": {do(follower, leaderDies, wait(1000), peerSays(leading), wait(200)), ``},

		"no lease for the claim": {do(wait(450), fromHere, fails("serve"), wait(200)), `50 cannot keep serving without a quorum`},
		"no rules for it":        {do(wait(450), fromHere, fails("open"), wait(200)), `50 cannot take over from the peer`},
		"its lease stays":        {do(claimer, fails("revoke"), serviceIs("web", fenced), wait(200)), `0 cannot stop serving`},
		"its rules stay":         {do(claimer, fails("close"), serviceIs("web", fenced), wait(200)), `0 cannot restore the nftables rules after the takeover`},
		"the map is refused":     {do(claimer, fails("close"), loggedDead("b"), granted, wait(200)), `55 cannot restore the nftables rules after the takeover`},
	}.check(t, "log")
}
