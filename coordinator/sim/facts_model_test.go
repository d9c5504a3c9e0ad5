package sim

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/coordinator"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// machineFacts are what an agent can read of its machine: routes, firewall and sockets. What becomes of the clients is a blockage.
type machineFacts struct {
	mu sync.Mutex
	factValues
}

// factValues are the machineFacts at one moment.
type factValues struct {
	routes []*spec.ReplyRoute // that have taken the default route's place, the newest last
	closed int                // rules that close all ports of the services
	loads  int                // reloads of the firewall
	// connected: a client has a connection to each server. It is idle, unless inUse.
	connected, inUse bool
	// hasRules: the operator has routed the replies of the virtual IPs by their own interface.
	hasRules bool
	// rerouted: a fault has replaced the default route for a while.
	rerouted bool
	// read is what an agent has read since the last look of its watch.
	read *firewallRules
}

func (f *machineFacts) change(do func(*factValues)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(&f.factValues)
}

var (
	bySecondUplink = spec.ReplyRoute{Way: spec.WayOtherNetwork, By: "wan0", Overrides: true}
	byTunnel       = spec.ReplyRoute{Way: spec.WayTunnel, By: "wg0", Overrides: true}
	byNoRoute      = spec.ReplyRoute{Way: spec.WayNone}
)

// hasSecondUplink reports whether a node prefers a second card from its boot on. Either router reaches the clients.
// Of seven sites with random faults, one has such a node, and on one all are so.
func (n *node) hasSecondUplink() bool {
	sim := n.sim
	return sim.randomFaults && (sim.seed%7 == 2 && n.i == 1 || sim.seed%7 == 5)
}

// hookOpensPort reports whether the port of db is open only while on_role runs its server, as a container's is.
func (sim *simCluster) hookOpensPort() bool { return sim.asInit && sim.roles() && sim.seed%3 == 1 }

func (n *node) defaultRoute() spec.ReplyRoute {
	r := spec.ReplyRoute{Way: spec.WayDirect}
	n.facts.change(func(f *factValues) {
		if n.hasSecondUplink() && !f.hasRules {
			r = bySecondUplink
		}
		if len(f.routes) > 0 {
			r = *f.routes[len(f.routes)-1]
		}
	})
	return r
}

// followRouteHints adds the routing rules that the status prints for a second uplink. A node needs them if its route has got
// worse than a peer's while no client came. The node then takes its share, as
// after `earshot in`, so the rules of each node count as one command for I2.
func (sim *simCluster) followRouteHints() {
	leader := sim.leader()
	if leader == nil || sim.active.Load() > 0 {
		return
	}
	st := leader.running().store.State()
	for _, n := range sim.all() {
		yields := strings.Contains(fmt.Sprint(st.Nodes[n.name].NotReady), cause.DetourText)
		if n.hasSecondUplink() && (yields || sim.doubtsReturnedRoute(leader, n)) {
			had := false
			n.facts.change(func(f *factValues) { had, f.hasRules = f.hasRules, true })
			if !had {
				sim.log.fault("operator: adds the routing rules on %s", n.name)
				sim.checker.noteCommand()
			}
		}
	}
}

// doubtsReturnedRoute reports that the status warns of a node's second uplink, which a fault had replaced. That lasts
// until a routed client is served again, and a site at rest has none.
func (sim *simCluster) doubtsReturnedRoute(leader, n *node) (doubts bool) {
	n.facts.change(func(f *factValues) { doubts = f.rerouted && !f.hasRules })
	if !doubts {
		return false
	}
	s, _ := sim.status(leader)
	return slices.ContainsFunc(s.Details, func(w warning.Warning) bool { return w.Is(warning.RouteDetour) && w.Node == n.name })
}

// RepliesBy takes all hosts for routed, unless the clients are local. Banned hosts never are.
func (p *wirePort) RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) ([]netip.Addr, error) {
	route, err := p.ReplyRoute(from)
	if err != nil || ifname == "" && route.Way != spec.WayNone {
		return nil, err
	}
	return p.Routed(from, hosts)
}

func (p *wirePort) Routed(_ spec.Address, hosts []netip.Addr) (routed []netip.Addr, _ error) {
	if !p.pass() {
		return nil, errGone
	}
	p.node.sim.handshakes.change(func(h *handshakeModel) {
		routed = slices.DeleteFunc(slices.Clone(hosts), func(host netip.Addr) bool {
			number := int(host.As4()[2])<<8 + int(host.As4()[3])
			return h.local > 0 && number < h.clients
		})
	})
	return routed, nil
}

func (p *wirePort) OpenConnections(netip.AddrPort) (idle map[netip.Addr]time.Duration) {
	p.node.facts.change(func(f *factValues) {
		if f.connected {
			idle = map[netip.Addr]time.Duration{netip.MustParseAddr("198.19.0.0"): time.Hour}
		}
		if f.inUse {
			idle[netip.MustParseAddr("198.19.0.0")] = 0
		}
	})
	return idle
}

// configureFirewall gives an agent the firewall of its machine, if the services name ports.
func (sim *simCluster) configureFirewall(p *process, cfg *coordinator.Config) {
	if sim.asInit && !p.node.witness {
		cfg.Firewall = firewallPort{p}
	}
}

// firewallPort is a process's way to its machine's firewall.
type firewallPort struct{ *process }

// firewallRules say what is closed. Open connections always pass.
type firewallRules struct{ all, db, loading bool }

func (p firewallPort) rules() (r firewallRules) {
	n := p.node
	n.facts.change(func(f *factValues) { r.all, r.loading = f.closed+f.loads > 0, f.closed == 0 && f.loads > 0 })
	n.sim.writers.change(n, func(me *writerState) { r.db = n.sim.hookOpensPort() && !me.started })
	return r
}

// Watch hears of a change a little late. That includes one that a reading has seen, and that was undone between two looks.
func (p firewallPort) Watch(ctx context.Context, changed func()) {
	for known := p.rules(); wait(300*time.Millisecond, ctx.Done()) == nil; {
		now := p.rules()
		undone := false
		p.node.facts.change(func(f *factValues) { undone, f.read = f.read != nil && *f.read != now, nil })
		if now != known || undone {
			changed()
		}
		known = now
	}
}

func (p firewallPort) Obstacles(_ context.Context, q spec.FirewallQuery) (found []spec.Obstacle, cpu time.Duration, _ error) {
	cpu = 20 * time.Millisecond
	if !p.sleep(cpu) || !p.pass() {
		return nil, 0, errGone
	}
	r := p.rules()
	p.node.facts.change(func(f *factValues) { f.read = &r })
	for _, port := range q.Ports {
		if r.all || r.db && isRole(port.Service) {
			found = append(found, spec.Obstacle{FirewallPort: port, Kind: spec.PortClosed, By: "ufw", Cure: "open it", SparesOpen: true, Loading: r.loading})
		}
	}
	return found, cpu, nil
}

func (p firewallPort) HasServer(port spec.FirewallPort) (runs bool) {
	n := p.node
	n.sim.writers.change(n, func(me *writerState) { runs = me.started || !n.sim.roles() || !isRole(port.Service) })
	return runs
}

func isRole(service string) bool { return service == "db" || service == "db6" }

// A factChange is what a fault does.
type factChange = func(*simCluster, *node, time.Duration) (repair func())

// reroute gives a node another default route.
func reroute(r spec.ReplyRoute) factChange {
	return func(_ *simCluster, n *node, _ time.Duration) func() {
		mine := r
		n.facts.change(func(f *factValues) { f.routes, f.rerouted = append(f.routes, &mine), true })
		return func() {
			n.facts.change(func(f *factValues) {
				f.routes = slices.DeleteFunc(f.routes, func(other *spec.ReplyRoute) bool { return other == &mine })
			})
		}
	}
}

func closingRule(_ *simCluster, n *node, _ time.Duration) func() {
	n.facts.change(func(f *factValues) { f.closed++ })
	return func() { n.facts.change(func(f *factValues) { f.closed-- }) }
}

func reloadingRules(_ *simCluster, n *node, _ time.Duration) func() {
	n.facts.change(func(f *factValues) { f.loads++ })
	return func() { n.facts.change(func(f *factValues) { f.loads-- }) }
}

func localClients(sim *simCluster, _ *node, _ time.Duration) func() {
	sim.handshakes.change(func(h *handshakeModel) { h.local++ })
	return func() { sim.handshakes.change(func(h *handshakeModel) { h.local-- }) }
}

// together makes several changes at once.
func together(all ...factChange) factChange {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		var repairs []func()
		for _, do := range all {
			repairs = append(repairs, do(sim, n, length))
		}
		return func() {
			for _, repair := range repairs {
				repair()
			}
		}
	}
}

var (
	repliesLost = block(blockage{step: spec.StepNoACK, routed: true})
	synsDropped = block(blockage{step: spec.StepDropped})

	tunnelTakesReplies = together(reroute(byTunnel), repliesLost)
	portClosed         = together(closingRule, synsDropped)
)

// harmless is for a change under which all clients are served. If it comes alone, no node may yield for it (rule F4).
// A node that is taken out gets no client that could speak for it: the model's clients keep no connection.
func harmless(do factChange) factChange {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		repair := do(sim, n, length)
		return func() {
			defer repair()
			p := n.running()
			if p == nil || !sim.checker.oneFault() || sim.operator.mayDropFlows(n) {
				return
			}
			st := p.store.State()
			if st.Nodes[n.name].Out {
				return
			}
			for _, service := range st.ServiceNames() {
				c := st.Nodes[n.name].Cause(service)
				if c == cause.Route || c == cause.Firewall {
					sim.checker.fail("F4: %s serves its clients, and has given up %s: %s", n.name, service, st.Nodes[n.name].NotReady[service])
				}
			}
		}
	}
}

// factFaults change the routes and the firewall of a node.
func (sim *simCluster) factFaults() []fault {
	const judged = 4 * time.Second
	all := []fault{
		{"second uplink takes the route", bounded(4), amidClients(judged, harmless(reroute(bySecondUplink)))},
		{"VPN beside local clients", bounded(4), amidClients(judged, harmless(together(reroute(byTunnel), localClients)))},
		{"VPN takes the replies", handshakeBound, amidClients(judged, tunnelTakesReplies)},
	}
	if sim.asInit {
		all = append(all, fault{"rules are reloaded", bounded(4), lasting(harmless(reloadingRules))})
	}
	if sim.asInit && !sim.hookOpensPort() { // otherwise no standby can show that it does better
		all = append(all, fault{"rules close the ports", handshakeBound, lasting(portClosed)})
	}
	return all
}
