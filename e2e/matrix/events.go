package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"earshot/e2e/internal/fault"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// An event is a fault, or something that only looks like one.
type event struct {
	name  string
	fault fault.Fault
	// effect is what it does to a node that it hits, whatever Earshot makes of that. world.go has the effects.
	effect effect
	// bound is the time in which Earshot must cure it, without a grace.
	bound   func(cell) time.Duration
	courses []string
	// brief is how long it lasts if it passes; default: a hiccup.
	brief time.Duration
	// delaysClients: it is harmless, but new clients have to try again while it lasts.
	delaysClients bool
	// losesClusterMAC: if it hits all nodes and lasts, the cluster is to fall back to unicast.
	losesClusterMAC bool
	// ofRoute: it changes the default route, or the gateway.
	ofRoute bool
	// atSetUp: it is there before `earshot init`.
	atSetUp bool
	// needs says which cells it suits; nil means all.
	needs func(cell) bool
}

const hiccup = 2 * time.Second

// The bounds of I2 at the default lease, from docs/limits.md.
var (
	ofAFailover = within(2350 * time.Millisecond)
	ofASegment  = within(4450 * time.Millisecond)
	ofADetector = within(longestOfI2)
	ofTheMTU    = within(8 * time.Second)
)

// longestOfI2 also applies to several faults at once, and after a repair.
const longestOfI2 = 5 * time.Second

func within(d time.Duration) func(cell) time.Duration { return func(cell) time.Duration { return d } }

// ofAnIsolation: the sides of a split brain take some seconds to give their own MACs.
func ofAnIsolation(c cell) time.Duration {
	if maySplit(c) && hasClusterMAC(c) {
		return 10 * time.Second
	}
	return ofASegment(c)
}

// ofASocketCheck is the time of two attempts that hang, and of the move.
// Behind a proxy, only a request finds a fault.
func ofASocketCheck(c cell) time.Duration {
	if c.Shape == tlsProxy {
		return ofARequest(c)
	}
	return 5 * time.Second
}

func ofARequest(c cell) time.Duration { return c.protocol().checkTime }

// ofAHang: a socket check finds it only by clients in the queue.
func ofAHang(c cell) time.Duration {
	if c.Rate == rare || c.Role == standby {
		return ofARequest(c)
	}
	return ofASocketCheck(c)
}

// ofADeadlock: a server that has been late before counts as busy for 30 s.
func ofADeadlock(c cell) time.Duration {
	if c.Course == repeats {
		return ofARequest(c) + 30*time.Second
	}
	return ofARequest(c)
}

var (
	anyCourse     = []string{lasts, passes, repeats, atBoot}
	notAtBoot     = []string{lasts, passes, repeats}
	onlyStaying   = []string{lasts, atBoot}
	onlyPassing   = []string{passes}
	onlyMomentary = []string{passes, repeats}
)

func hitsAll(c cell) bool          { return c.Target == allNodes }
func hitsOne(c cell) bool          { return c.Target != allNodes }
func hasGateway(c cell) bool       { return c.Gateway != noGateway }
func hasRoutedClients(c cell) bool { return c.Clients == routed }
func hasLocalClients(c cell) bool  { return c.Clients == local && hasGateway(c) }
func hasClusterMAC(c cell) bool    { return !c.service().unicast && !c.service().oneActive }
func isHTTP(c cell) bool           { return c.Protocol == "http" }

const cutOff = noClients | noPeers

// ofAFallback is the time until the cluster has fallen back to unicast, and all clients are served.
var ofAFallback = within(15 * time.Second)

// multicastEvents are switches and routers that treat multicast as hardware does. Each comes later, or is there at the set-up.
func multicastEvents() (all []event) {
	ofAll := func(c cell) bool { return hitsAll(c) && hasClusterMAC(c) }
	// A router gives itself away only by asking for its clients.
	ofARouter := func(c cell) bool { return ofAll(c) && hasRoutedClients(c) && c.Rate == busy }
	for _, e := range []event{
		{name: "snooping", fault: fault.Snooping(true), bound: within(2 * lab.Membership), needs: ofAll},
		{name: "snooping-no-querier", fault: fault.Snooping(false), bound: ofAFallback, delaysClients: true, losesClusterMAC: true, needs: ofAll},
		{name: "bridge-querier", fault: fault.BridgeQuerier, bound: ofAFallback, delaysClients: true, losesClusterMAC: true, needs: ofAll},
		{name: "no-flooding", fault: fault.NoFlooding, bound: ofAFallback, delaysClients: true, losesClusterMAC: true, needs: ofAll},
		{name: "multicast-limit", fault: fault.MulticastLimit(150), effect: impaired, bound: ofAFallback, needs: ofAll},
		{name: "strict-router", fault: fault.StrictRouter, bound: ofAFallback, delaysClients: true, losesClusterMAC: true, needs: ofARouter},
	} {
		first := e
		first.name, first.atSetUp, first.courses = e.name+"-at-set-up", true, []string{lasts}
		first.needs = func(c cell) bool { return e.needs(c) && c.Follows != repair }
		e.courses = []string{lasts, passes}
		all = append(all, e, first)
	}
	return all
}

var events = append([]event{
	// Machines and agents.
	{name: "power-loss", fault: fault.PowerLoss, effect: off, bound: ofAFailover, courses: notAtBoot},
	{name: "shutdown", fault: fault.ShutDown, effect: off | orderly, bound: ofAFailover, courses: notAtBoot},
	{name: "lost-disk", fault: fault.LostDisk(), effect: off | wiped, bound: ofAFailover, courses: onlyPassing, needs: hitsOne},
	{name: "reinstall", fault: reinstall, effect: off | wiped, bound: ofAFailover, courses: onlyPassing, needs: hitsOne},
	{name: "pause", fault: fault.Pause(), effect: cutOff | agentHangs, bound: ofAFailover, courses: notAtBoot},
	{name: "two-pauses", fault: fault.TwoPauses(2500*time.Millisecond, 2*time.Second), bound: ofAFailover, courses: onlyPassing, delaysClients: true,
		needs: func(c cell) bool { return c.Role == active && c.service().grace > 0 }},
	{name: "agent-stalls", fault: fault.Stall(), effect: cutOff | agentHangs, bound: ofAFailover, courses: notAtBoot},
	{name: "agent-killed", fault: fault.KillAgent(), effect: cutOff | agentDead, bound: ofAFailover, courses: notAtBoot},
	{name: "agent-restart", fault: fault.RestartAgent(), bound: ofAFailover, courses: onlyMomentary},
	{name: "bad-config", fault: fault.BadConfig(), bound: ofAFailover, courses: notAtBoot},

	// Cables and switches.
	{name: "unplugged", fault: fault.Unplug(), effect: cutOff, bound: ofAFailover, courses: notAtBoot},
	{name: "port-blocked", fault: fault.BlockPort(), effect: cutOff, bound: ofASegment, courses: anyCourse},
	{name: "deaf", fault: fault.Deafen(), effect: cutOff, bound: ofASegment, courses: anyCourse},
	{name: "mute", fault: fault.Mute(), effect: cutOff, bound: ofASegment, courses: anyCourse},
	{name: "light-loss", fault: fault.Loss(3), effect: impaired, bound: ofADetector, courses: anyCourse},
	{name: "heavy-loss", fault: fault.Loss(85), effect: cutOff, bound: ofADetector, courses: anyCourse},
	{name: "small-mtu", fault: fault.SmallMTU(), effect: impaired, bound: ofTheMTU, courses: onlyStaying},
	{name: "mac-filtered", fault: fault.FilterClusterMAC(), effect: noClients, bound: ofASegment, courses: anyCourse, losesClusterMAC: true, needs: hasClusterMAC},
	{name: "port-filtered", fault: fault.FilterService, effect: noClients, bound: ofADetector, courses: anyCourse},
	{name: "no-tcp", fault: fault.BlockTCP(), effect: noPeers, bound: ofAFailover, courses: anyCourse},
	{name: "agents-blocked", fault: fault.BlockAgents(), effect: noPeers, bound: ofAFailover, courses: anyCourse},
	{name: "isolated", fault: fault.Isolate(), effect: noPeers, bound: ofAnIsolation, courses: anyCourse},
	{name: "switch-reboot", fault: fault.SwitchReboot(2 * time.Second), effect: cutOff, bound: ofASegment, courses: onlyPassing, brief: 14 * time.Second, needs: hitsAll},
	{name: "hypervisors", fault: fault.Hypervisors, effect: cutOff, bound: ofASegment, courses: onlyPassing, brief: 14 * time.Second, needs: hitsAll},

	// A node's firewall.
	{name: "drops-input", fault: fault.DropForeignInput(), effect: cutOff, bound: ofADetector, courses: anyCourse},
	{name: "only-open-connections", fault: fault.KeepOnlyConnections(), effect: cutOff, bound: ofADetector, courses: anyCourse},
	{name: "port-closed", fault: fault.ClosePort, effect: noClients, bound: ofADetector, courses: anyCourse},
	{name: "firewall-reload", fault: fault.ReloadFirewalld(), bound: ofADetector, courses: onlyPassing, brief: 4 * time.Second, delaysClients: true},
	{name: "ruleset-flush", fault: fault.FlushRuleset(2000), bound: ofAFailover, courses: onlyMomentary},
	{name: "conntrack-flush", fault: fault.FlushConntrack(), bound: ofAFailover, courses: onlyMomentary},
	{name: "ban", fault: fault.Ban(), bound: ofADetector, courses: onlyStaying},

	// Routes.
	{name: "no-route", ofRoute: true, fault: fault.NoRoute(), effect: noClients, bound: ofASegment, courses: anyCourse, needs: hasRoutedClients},
	{name: "tunnel", ofRoute: true, fault: fault.Tunnel(), effect: noClients, bound: ofADetector, courses: anyCourse, needs: hasRoutedClients},
	{name: "wrong-card", ofRoute: true, fault: fault.WrongCard(), effect: noClients, bound: ofADetector, courses: anyCourse, needs: hasRoutedClients},
	{name: "unused-route-lost", ofRoute: true, fault: fault.NoRoute(), bound: ofADetector, courses: anyCourse, needs: hasLocalClients},
	{name: "unused-tunnel", ofRoute: true, fault: fault.Tunnel(), bound: ofADetector, courses: anyCourse, needs: hasLocalClients},
	{name: "second-uplink", ofRoute: true, fault: fault.SecondUplink(), bound: ofADetector, courses: anyCourse, needs: hasGateway},
	{name: "gateway-down", ofRoute: true, fault: fault.GatewayDown, effect: noGatewayReplies, bound: ofADetector, courses: notAtBoot,
		needs: func(c cell) bool { return hitsAll(c) && c.Gateway == ownGateway }},

	// Servers and checks.
	{name: "server-dead", fault: fault.Server(site.Trouble{Dead: true}), effect: serverDead, bound: ofASocketCheck, courses: anyCourse},
	{name: "server-on-loopback", fault: fault.Server(site.Trouble{OnLoopback: true}), effect: serverDead, bound: ofASocketCheck, courses: anyCourse},
	{name: "server-hangs", fault: fault.Server(site.Trouble{Hung: true}), effect: serverFails, bound: ofAHang, courses: anyCourse},
	{name: "server-errors", fault: defect(load.AnswersErrors), effect: serverFails, bound: ofARequest, courses: anyCourse},
	{name: "application-hangs", fault: defect(load.ApplicationHangs), effect: serverFails, bound: ofADeadlock, courses: anyCourse, needs: isHTTP},
	{name: "wrong-check", fault: defect(load.IgnoresLoopback), effect: checkFails, bound: ofARequest, courses: onlyStaying},
	{name: "refused-check", fault: defect(load.RefusesLoopback), effect: checkFails, bound: ofARequest, courses: onlyStaying,
		needs: func(c cell) bool { return c.Protocol != "mysql" }},
	{name: "late-check", fault: defect(load.LateForLoopback), effect: checkFails, bound: ofARequest, courses: onlyStaying, needs: isHTTP},
	{name: "second-port-dead", fault: fault.Server(site.Trouble{SideIsDead: true}), effect: checkFails, bound: ofASocketCheck, courses: onlyStaying,
		needs: func(c cell) bool { return c.Shape == secondPort }},
}, multicastEvents()...)

func defect(d load.Defect) fault.Fault { return fault.Server(site.Trouble{Defect: d}) }

// reinstall gives the config the service of the site's `earshot init`.
func reinstall(ctx context.Context, s *site.Site, nodes ...*lab.Node) (fault.End, error) {
	port, keys := s.Init[0], strings.ReplaceAll(strings.Join(s.Init[2:], ", "), "=", ": ")
	services := fmt.Sprintf("{%s: {initial: true, address: %s, ports: [%s], %s}}", serviceName, s.Address, port, keys)
	return fault.Reinstall(services)(ctx, s, nodes...)
}

func (e event) passesIn() time.Duration { return cmp.Or(e.brief, hiccup) }
