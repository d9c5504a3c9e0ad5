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
func onSite(t *testing.T, s setting, play func(w *world, active, standby *node)) {
	t.Helper()
	withActiveNode(t, s, func(w *world, active, standby *node) {
		w.makeActive(active)
		w.checker.expect("a fact about a node", 0)
		play(w, active, standby)
	})
}

// eachChange runs a subtest for each. In a sweep the seeds take turns.
func eachChange(t *testing.T, all map[string]factChange, play func(w *world, do factChange, active, standby *node)) {
	t.Helper()
	for _, name := range testenv.Repeats(slices.Sorted(maps.Keys(all))...) {
		t.Run(name, func(t *testing.T) {
			onSite(t, plainPair, func(w *world, active, standby *node) { play(w, all[name], active, standby) })
		})
	}
}

// clientsCome sets how many connections begin in a second, beside those of banned hosts.
func (w *world) clientsCome(rate int) {
	w.handshakes.change(func(h *handshakes) { h.rate, h.banned, h.clients = rate, rate/2, 24 })
}

// keepsAll demands that nothing moves for some time.
func (w *world) keepsAll(active *node, length time.Duration) {
	w.staysActive(active, func() { w.staysReady(length) })
}

// yieldsAll demands that the clients of db and web leave a node in time, and stay away.
func (w *world) yieldsAll(n, to *node, reason string) {
	gone := func() bool { return w.serves(to)&dbBucket != 0 && w.owned(n).Empty() }
	w.within(noticeBound, n.name+" gives its clients up", gone)
	for range 20 {
		time.Sleep(500 * time.Millisecond)
		w.within(0, n.name+" stays without clients", gone)
	}
	w.warns(reason)
}

func (w *world) wantVerdict(served, code string) {
	if !w.verdictIs(served, code) {
		s, _ := w.status(w.leader())
		w.checker.fail("the status lacks served: %s with the warning %q: %+v", served, code, s.Details)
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
	eachChange(t, harmlessRoutes, func(w *world, do factChange, active, _ *node) {
		w.clientsCome(20)
		time.Sleep(3 * time.Second)
		do(w, active, 0)
		w.keepsAll(active, 10*time.Second)
		code := map[bool]string{true: "route_lost"}[active.defaultRoute().Way == spec.WayNone]
		w.wantVerdict(api.ServedAll, code)
		w.clientsCome(0)
		w.keepsAll(active, 3*time.Second)
	})
}

// The node has had no client since its boot. Its peer has local clients, or remembers that the detour works.
func TestANodeThatBootsWithAHarmlessRouteGetsClientsF4(t *testing.T) {
	eachChange(t, harmlessRoutes, func(w *world, do factChange, _, n *node) {
		w.clientsCome(20)
		do(w, n, 0)
		time.Sleep(10 * time.Second)
		boot := reboot(w, n, 0)
		time.Sleep(3 * time.Second)
		boot()
		w.settle("the boot", time.Minute)
		w.makeActive(n)
		w.keepsAll(n, 10*time.Second)
	})
}

// Nothing tells whether a new detour reaches the clients. All of these routes may lose them.
func TestANodeThatBootsWithADoubtfulRouteTakesOverOnlyFromADeadNodeN5(t *testing.T) {
	routes := map[string]factChange{"a second uplink": reroute(bySecondUplink), "a tunnel": reroute(byTunnel), "no route": reroute(byNoRoute)}
	eachChange(t, routes, func(w *world, do factChange, active, n *node) {
		w.clientsCome(20)
		boot := reboot(w, n, 0)
		do(w, n, 0)
		time.Sleep(5 * time.Second)
		w.clientsCome(0)
		time.Sleep(5 * time.Second)
		boot()
		time.Sleep(10 * time.Second)
		w.warns(n.name + ": cannot serve db")
		if w.wish(active, true) == nil {
			w.checker.fail("%s could be taken out", active.name)
		}
		w.checker.expect("the active node dies", 0)
		defer reboot(w, active, 0)()
		w.within(2*time.Second, n.name+" takes over", func() bool { return w.serves(n)&dbBucket != 0 })
	})
}

func TestASecondUplinkOnAllNodesIsHealthyF4(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		w.clientsCome(20)
		reroute(bySecondUplink)(w, active, 0)
		reroute(bySecondUplink)(w, standby, 0)
		w.keepsAll(active, 5*time.Second)
		w.wantVerdict(api.ServedAll, "")
	})
}

// The agent has seen no handshake of these clients.
func TestOpenConnectionsSpeakForARouteF4(t *testing.T) {
	routes := map[string]factChange{"a VPN": reroute(byTunnel), "no route": reroute(byNoRoute)}
	eachChange(t, routes, func(w *world, do factChange, active, _ *node) {
		w.clientsCome(0)
		active.facts.change(func(f *factsNow) { f.connected = true })
		together(localClients, do)(w, active, 0)
		w.keepsAll(active, 5*time.Second)
	})
}

var harmfulFacts = map[string]factChange{
	"a tunnel takes the replies": tunnelTakesReplies,
	"and rp_filter the requests": together(reroute(spec.ReplyRoute{Way: spec.WayTunnel, By: "wg0", Filtered: true}), synsDropped),
	"there is no route":          together(reroute(byNoRoute), block(blockage{step: spec.StepNoReply, routed: true})),
	"the port is closed":         portClosed,
}

func TestAFactThatFailsClientsIsCuredF2N5(t *testing.T) {
	all := maps.Clone(harmfulFacts)
	all["a second uplink loses the replies"] = together(reroute(bySecondUplink), repliesLost)
	eachChange(t, all, func(w *world, do factChange, active, standby *node) {
		w.clientsCome(20)
		time.Sleep(3 * time.Second)
		repair := do(w, active, 0)
		w.yieldsAll(active, standby, active.name+": cannot serve")
		repair()
		w.settle("the repair", time.Minute)
	})
}

func TestTheFirstClientsShowThatAFactHarmsF2N5(t *testing.T) {
	eachChange(t, harmfulFacts, func(w *world, do factChange, active, standby *node) {
		do(w, active, 0)
		time.Sleep(10 * time.Second)
		w.clientsCome(20)
		w.yieldsAll(active, standby, active.name+": cannot serve")
	})
}

func TestAYieldForARouteOutlastsItsClientsAndItsAgentN5(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		w.clientsCome(20)
		time.Sleep(3 * time.Second)
		w.clientsCome(0)
		tunnelTakesReplies(w, active, 0)
		w.yieldsAll(active, standby, "leave by wg0")
		active.stop()
		active.start()
		for range 50 {
			time.Sleep(200 * time.Millisecond)
			w.within(0, "it stays without clients", func() bool { return w.owned(active).Empty() })
		}
		w.warns("leave by wg0")
	})
}

func TestAStandbyIsNotJudgedByAPortThatItsHookOpensF4(t *testing.T) {
	onSite(t, containerPair, func(w *world, active, standby *node) {
		w.clientsCome(20)
		for _, n := range []*node{standby, active} {
			w.makeActive(n)
			w.keepsAll(n, 3*time.Second)
			w.wantVerdict(api.ServedAll, "")
		}
	})
}

func TestAReloadOfTheFirewallMovesNoRoleF1(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		w.clientsCome(20)
		time.Sleep(3 * time.Second)
		reload := together(reloadingRules, synsDropped)
		w.staysActive(active, func() {
			defer reload(w, active, 0)()
			time.Sleep(10 * time.Second)
		})
		reload(w, active, 0) // this one fails
		w.within(35*time.Second, "the standby takes over", func() bool { return w.serves(standby)&dbBucket != 0 })
	})
}

func TestAClosedPortWaitsForAClientWhileConnectionsGoOnF4(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		w.clientsCome(20)
		time.Sleep(3 * time.Second)
		w.clientsCome(0)
		time.Sleep(3 * time.Second)
		active.facts.change(func(f *factsNow) { f.connected, f.inUse = true, true })
		closingRule(w, active, 0)
		w.staysActive(active, func() { time.Sleep(5 * time.Second) }) // dns has UDP clients, and moves
		w.warns("only open connections are served")
		synsDropped(w, active, 0)
		w.clientsCome(20)
		w.yieldsAll(active, standby, "its firewall is closed")
	})
}

// The next client would have to find the fault.
func TestIdleConnectionsDoNotOutweighAClosedPortF4(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		active.facts.change(func(f *factsNow) { f.connected = true })
		portClosed(w, active, 0)
		w.yieldsAll(active, standby, "its firewall is closed")
	})
}

// The hook only notifies, so it opens no port.
func TestAStandbyIsJudgedByItsFirewallUnlessItsHookStartsTheServerF4(t *testing.T) {
	onSite(t, plainPair, func(w *world, active, standby *node) {
		portClosed(w, standby, 0)
		time.Sleep(noticeBound)
		w.warns(standby.name + ": cannot serve db")
		if w.wish(active, true) == nil {
			w.checker.fail("%s could be taken out", active.name)
		}
	})
}
