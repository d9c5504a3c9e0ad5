package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// These sites have the keys that init writes. In the second one, a hook runs the server of db and opens its port.
var (
	plainPair     = setting{nodes: 2, quorumLoss: cluster.QuorumLossSurvive, asInit: true}
	containerPair = setting{seed: 10, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, asInit: true}
)

// onSite runs a schedule in which the first node is the active one of db.
func onSite(t *testing.T, s setting, play func(sim *simCluster, active, standby *node)) {
	t.Helper()
	withActiveNode(t, s, func(sim *simCluster, active, standby *node) {
		sim.makeActive(active)
		sim.checker.setBound("a fact about a node", 0)
		play(sim, active, standby)
	})
}

// eachChange runs a subtest for each. In a sweep the seeds take turns.
func eachChange(t *testing.T, all map[string]factChange, play func(sim *simCluster, do factChange, active, standby *node)) {
	t.Helper()
	for _, name := range testenv.Repeats(slices.Sorted(maps.Keys(all))...) {
		t.Run(name, func(t *testing.T) {
			onSite(t, plainPair, func(sim *simCluster, active, standby *node) { play(sim, all[name], active, standby) })
		})
	}
}

// clientsCome sets how many connections begin in a second, beside those of banned hosts.
func (sim *simCluster) clientsCome(rate int) {
	sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned, h.clients = rate, rate/2, 24 })
}

// keepsAll demands that nothing moves for some time.
func (sim *simCluster) keepsAll(active *node, length time.Duration) {
	sim.staysActive(active, func() { sim.staysReady(length) })
}

// yieldsAll demands that the clients of db and web leave a node in time, and stay away.
func (sim *simCluster) yieldsAll(n, to *node, reason string) {
	gone := func() bool { return sim.serves(to)&dbBucket != 0 && sim.owned(n).Empty() }
	sim.within(noticeBound, n.name+" gives its clients up", gone)
	for range 20 {
		time.Sleep(500 * time.Millisecond)
		sim.within(0, n.name+" stays without clients", gone)
	}
	sim.warns(reason)
}

func (sim *simCluster) assertVerdict(served, code string) {
	if !sim.verdictIs(served, code) {
		s, _ := sim.status(sim.leader())
		sim.checker.fail("the status lacks served: %s with the warning %q: %+v", served, code, s.Details)
	}
}

var harmlessRoutes = map[string]factChange{
	"a second uplink":                      reroute(bySecondUplink),
	"a second uplink beside local clients": together(reroute(bySecondUplink), localClients),
	"a tunnel that reaches the clients":    reroute(byTunnel),
	"a VPN beside local clients":           together(reroute(byTunnel), localClients),
	"no route beside local clients":        together(reroute(byNoRoute), localClients),
}

func TestARouteMovesNothingWhileClientsAreServedF4(t *testing.T) {
	eachChange(t, harmlessRoutes, func(sim *simCluster, do factChange, active, _ *node) {
		sim.clientsCome(20)
		time.Sleep(3 * time.Second)
		do(sim, active, 0)
		sim.keepsAll(active, 10*time.Second)
		code := map[bool]string{true: "route_lost"}[active.defaultRoute().Way == spec.WayNone]
		sim.assertVerdict(api.ServedAll, code)
		sim.clientsCome(0)
		sim.keepsAll(active, 3*time.Second)
	})
}

// The node has had no client since its boot. Its peer has local clients, or the detour is a second card.
func TestANodeThatBootsWithAHarmlessRouteGetsClientsF4(t *testing.T) {
	routes := maps.Clone(harmlessRoutes)
	delete(routes, "a tunnel that reaches the clients")
	eachChange(t, routes, func(sim *simCluster, do factChange, _, n *node) {
		sim.clientsCome(20)
		do(sim, n, 0)
		time.Sleep(10 * time.Second)
		boot := reboot(sim, n, 0)
		time.Sleep(3 * time.Second)
		boot()
		sim.settle("the boot", time.Minute)
		sim.makeActive(n)
		sim.keepsAll(n, 10*time.Second)
	})
}

// The peer's clients need the route.
func TestANodeThatBootsWithADoubtfulRouteTakesOverOnlyFromADeadNodeN5(t *testing.T) {
	routes := map[string]factChange{"a tunnel": reroute(byTunnel), "no route": reroute(byNoRoute)}
	eachChange(t, routes, func(sim *simCluster, do factChange, active, n *node) {
		sim.clientsCome(20)
		boot := reboot(sim, n, 0)
		do(sim, n, 0)
		time.Sleep(5 * time.Second)
		sim.clientsCome(0)
		time.Sleep(5 * time.Second)
		boot()
		time.Sleep(10 * time.Second)
		sim.warns(n.name + ": cannot serve db")
		if sim.wish(active, true) == nil {
			sim.checker.fail("%s could be taken out", active.name)
		}
		sim.checker.setBound("the active node dies", 0)
		defer reboot(sim, active, 0)()
		sim.within(2*time.Second, n.name+" takes over", func() bool { return sim.serves(n)&dbBucket != 0 })
	})
}

// The hold-down of the failed server ends after seconds, but nothing shows a repair.
func TestAFailedServerOutweighsOnlyAnUnprovenRouteN4(t *testing.T) {
	for name, c := range map[string]struct {
		change  factChange
		clients int
		keeps   bool
	}{
		"a second uplink without clients": {reroute(bySecondUplink), 0, true},
		"a lost route without clients":    {reroute(byNoRoute), 0, false},
		"a tunnel that loses replies":     {tunnelTakesReplies, 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, containerPair, func(sim *simCluster, active, n *node) {
				sim.clientsCome(c.clients)
				time.Sleep(3 * time.Second)
				c.change(sim, n, 0)
				time.Sleep(10 * time.Second)
				sim.warns(n.name + ": cannot serve db")
				sim.checker.setBound("the server crashes", 0)
				sim.writers.change(active, func(me *writerState) { me.crashed = true })
				sim.within(5*time.Second, n.name+" takes over", func() bool { return sim.serves(n)&dbBucket != 0 })
				if c.keeps {
					sim.staysActive(n, func() { time.Sleep(time.Minute) })
					sim.warns(active.name + ": it may fail to take db over")
					return
				}
				sim.within(10*time.Second, "the role returns", func() bool { return sim.serves(active)&dbBucket != 0 })
			})
		})
	}
}

// The server may have been repaired long ago, and the new route may be wrong.
func TestANewRouteOutweighsAnOldFailureOfAServerN4(t *testing.T) {
	onSite(t, containerPair, func(sim *simCluster, first, n *node) {
		sim.clientsCome(0)
		sim.writers.change(first, func(me *writerState) { me.crashed = true })
		sim.within(5*time.Second, n.name+" takes over", func() bool { return sim.serves(n)&dbBucket != 0 })
		time.Sleep(20 * time.Second)
		sim.warns(first.name + ": it may fail to take db over")
		reroute(bySecondUplink)(sim, n, 0)
		sim.within(noticeBound, "the role returns", func() bool { return sim.serves(first)&dbBucket != 0 })
	})
}

func TestASecondUplinkOnAllNodesIsHealthyF4(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		sim.clientsCome(20)
		reroute(bySecondUplink)(sim, active, 0)
		reroute(bySecondUplink)(sim, standby, 0)
		sim.keepsAll(active, 5*time.Second)
		sim.assertVerdict(api.ServedAll, "")
	})
}

// The agent has seen no handshake of these clients.
func TestOpenConnectionsProveRouteHarmlessF4(t *testing.T) {
	routes := map[string]factChange{"a VPN": reroute(byTunnel), "no route": reroute(byNoRoute)}
	eachChange(t, routes, func(sim *simCluster, do factChange, active, _ *node) {
		sim.clientsCome(0)
		active.facts.change(func(f *factValues) { f.connected = true })
		together(localClients, do)(sim, active, 0)
		sim.keepsAll(active, 5*time.Second)
	})
}

var harmfulFacts = map[string]factChange{
	"a tunnel takes the replies": tunnelTakesReplies,
	"and rp_filter the requests": together(reroute(spec.ReplyRoute{Way: spec.WayTunnel, By: "wg0", Filtered: true}), synsDropped),
	"there is no route":          together(reroute(byNoRoute), block(blockage{step: spec.StepNoReply, routed: true})),
	"the port is closed":         portClosed,
}

func TestHarmfulRouteOrFirewallMakesNodeYieldF2N5(t *testing.T) {
	all := maps.Clone(harmfulFacts)
	all["a second uplink loses the replies"] = together(reroute(bySecondUplink), repliesLost)
	eachChange(t, all, func(sim *simCluster, do factChange, active, standby *node) {
		sim.clientsCome(20)
		time.Sleep(3 * time.Second)
		repair := do(sim, active, 0)
		sim.yieldsAll(active, standby, active.name+": cannot serve")
		repair()
		sim.settle("the repair", time.Minute)
	})
}

func TestFirstClientsRevealHarmfulRouteOrFirewallF2N5(t *testing.T) {
	eachChange(t, harmfulFacts, func(sim *simCluster, do factChange, active, standby *node) {
		do(sim, active, 0)
		time.Sleep(10 * time.Second)
		sim.clientsCome(20)
		sim.yieldsAll(active, standby, active.name+": cannot serve")
	})
}

func TestAYieldForARouteOutlastsItsClientsAndItsAgentN5(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		sim.clientsCome(20)
		time.Sleep(3 * time.Second)
		sim.clientsCome(0)
		tunnelTakesReplies(sim, active, 0)
		sim.yieldsAll(active, standby, "leave by wg0")
		active.stop()
		active.start()
		for range 50 {
			time.Sleep(200 * time.Millisecond)
			sim.within(0, "it stays without clients", func() bool { return sim.owned(active).Empty() })
		}
		sim.warns("leave by wg0")
	})
}

func TestAStandbyIsNotJudgedByAPortThatItsHookOpensF4(t *testing.T) {
	onSite(t, containerPair, func(sim *simCluster, active, standby *node) {
		sim.clientsCome(20)
		for _, n := range []*node{standby, active} {
			sim.makeActive(n)
			sim.keepsAll(n, 3*time.Second)
			sim.assertVerdict(api.ServedAll, "")
		}
	})
}

// The voter takes the role, and its last reading of the firewall is older than its hook's run. So it may stand aside for
// a peer that cannot claim db. The other services go on, and db is served within its bound after the repair.
func TestAPortThatAHookOpensMayCostTheRoleWithoutTCPS21(t *testing.T) {
	s := containerPair
	s.fencedDB = true
	for _, phase := range moments(0, time.Second, 200*time.Millisecond) {
		onSite(t, s, func(sim *simCluster, _, _ *node) {
			sim.makeActive(sim.followers()[0])
			sim.comeToRest()
			time.Sleep(phase)
			sim.judgeFault(fault{noTCP, bounded(4), blockTCP}, sim.leader(), 5*time.Second)
		})
	}
}

func TestAReloadOfTheFirewallMovesNoRoleF1(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		sim.clientsCome(20)
		time.Sleep(3 * time.Second)
		reload := together(reloadingRules, synsDropped)
		sim.staysActive(active, func() {
			defer reload(sim, active, 0)()
			time.Sleep(10 * time.Second)
		})
		reload(sim, active, 0) // this one fails
		sim.within(35*time.Second, "the standby takes over", func() bool { return sim.serves(standby)&dbBucket != 0 })
	})
}

func TestAClosedPortWaitsForAClientWhileConnectionsGoOnF4(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		sim.clientsCome(20)
		time.Sleep(3 * time.Second)
		sim.clientsCome(0)
		time.Sleep(3 * time.Second)
		active.facts.change(func(f *factValues) { f.connected, f.inUse = true, true })
		closingRule(sim, active, 0)
		sim.staysActive(active, func() { time.Sleep(5 * time.Second) }) // dns has UDP clients, and moves
		sim.warns("only open connections are served")
		synsDropped(sim, active, 0)
		sim.clientsCome(20)
		sim.yieldsAll(active, standby, "its firewall is closed")
	})
}

// The next client would have to find the fault.
func TestIdleConnectionsDoNotOutweighAClosedPortF4(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		active.facts.change(func(f *factValues) { f.connected = true })
		portClosed(sim, active, 0)
		sim.yieldsAll(active, standby, "its firewall is closed")
	})
}

// The hook only notifies, so it opens no port.
func TestAStandbyIsJudgedByItsFirewallUnlessItsHookStartsTheServerF4(t *testing.T) {
	onSite(t, plainPair, func(sim *simCluster, active, standby *node) {
		portClosed(sim, standby, 0)
		time.Sleep(noticeBound)
		sim.warns(standby.name + ": cannot serve db")
		if sim.wish(active, true) == nil {
			sim.checker.fail("%s could be taken out", active.name)
		}
	})
}
