package sim

import (
	"encoding/json"
	"math/bits"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// switchPort is a node's way to the clients. Each number counts the faults that last. The agent is
// told of none of them, except of the carrier.
type switchPort struct {
	noCarrier bool
	wrongVLAN int // all such ports are in the same one
	filtered  int // the switch drops frames to the cluster MAC
	mute      int // nothing leaves
	deaf      int // nothing arrives
	noRoute   int
	smallMTU  int // full-size frames pass in neither direction
	blocked   int // handshakes fail: see blockage
}

// reaches reports whether a frame to the cluster MAC gets from this port to another.
func (p switchPort) reaches(to switchPort) bool {
	return p.mute == 0 && to.filtered+to.deaf == 0 && (p.wrongVLAN > 0) == (to.wrongVLAN > 0)
}

func (p switchPort) losesBeacons() bool { return p.wrongVLAN+p.filtered+p.mute+p.deaf > 0 }

// lanEnvironment is what else the clients' network has.
type lanEnvironment struct {
	idle      bool // no client sends anything
	noGateway bool
	// silentGateway: the nodes have a default route, and its router is dead.
	silentGateway bool
}

// answers reports whether the gateway replies to a request from a port.
func (e lanEnvironment) answers(from switchPort) bool {
	return !e.silentGateway && from.wrongVLAN == 0 && from.mute == 0
}

// changePort changes a node's port, and tells the checker whether clients are served through it.
func (sim *simCluster) changePort(n *node, change func(*switchPort)) {
	sim.lan.noteFilter(n)
	var now switchPort
	sim.portOrder.Lock()
	sim.lan.change(func(lan *clientLAN) { change(&lan.ports[n.i]); now = lan.ports[n.i] })
	sim.ports.notePort(sim.all(), n.i, now)
	sim.checker.update(n.i, func(o *opening) { o.unreachable = now != switchPort{smallMTU: now.smallMTU} }) // small requests pass
	sim.portOrder.Unlock()
	sim.fabric.refresh()
}

// portFault is a fault that raises one of a port's numbers.
func portFault(field func(*switchPort) *int) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, _ time.Duration) func() {
		sim.changePort(n, func(p *switchPort) { *field(p)++ })
		return func() { sim.changePort(n, func(p *switchPort) { *field(p)-- }) }
	}
}

var (
	wrongVLAN    = portFault(func(p *switchPort) *int { return &p.wrongVLAN })
	filtered     = portFault(func(p *switchPort) *int { return &p.filtered })
	sendsNothing = portFault(func(p *switchPort) *int { return &p.mute })
	getsNothing  = portFault(func(p *switchPort) *int { return &p.deaf })
	smallMTU     = portFault(func(p *switchPort) *int { return &p.smallMTU })
	routeLost    = portFault(func(p *switchPort) *int { return &p.noRoute })
)

// deadUplink cuts all nodes off from the clients. They still reach each other.
func deadUplink(sim *simCluster, _ *node, length time.Duration) func() {
	var repairs []func()
	for _, n := range sim.all() {
		repairs = append(repairs, wrongVLAN(sim, n, length))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// lasting makes a short fault four times as long: the segment test takes several leases to find it.
func lasting(do func(*simCluster, *node, time.Duration) func()) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		repair := do(sim, n, length)
		if length > sim.longestShort() {
			return repair
		}
		return func() {
			sim.active.Add(1)
			sim.after(3*length, func() {
				repair()
				sim.endFault()
			})
		}
	}
}

// amidClients lets a fault meet clients, and last longer by the time that the agents take to find it.
func amidClients(longer time.Duration, do func(*simCluster, *node, time.Duration) func()) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned, h.clients = h.rate+40, h.banned+10, 2*webBuckets })
		repair := do(sim, n, length)
		return func() {
			sim.active.Add(1)
			sim.after(longer, func() {
				repair()
				sim.handshakes.change(func(h *handshakeModel) { h.rate, h.banned = h.rate-40, h.banned-10 })
				sim.endFault()
			})
		}
	}
}

// beaconInterval is that of the segment test.
func (sim *simCluster) beaconInterval() time.Duration {
	return max(200*time.Millisecond, sim.timing.Lease/5)
}

// segmentBound is 3 s at the default lease.
func segmentBound(sim *simCluster) time.Duration {
	return 15*sim.beaconInterval() + sim.timing.AskNewBuckets
}

func (p *wirePort) port() (switchPort, lanEnvironment) {
	lan := &p.node.sim.lan
	if lan.isApart(p.node.i) {
		return switchPort{wrongVLAN: 1}, lanEnvironment{}
	}
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.ports[p.node.i], lan.env
}

func (p *wirePort) ReplyRoute(spec.Address) (spec.ReplyRoute, error) {
	if !p.pass() {
		return spec.ReplyRoute{}, errGone
	}
	port, env := p.port()
	if port.noRoute > 0 || env.noGateway {
		return spec.ReplyRoute{Way: spec.WayNone}, nil
	}
	return p.node.defaultRoute(), nil
}

func (p *wirePort) Watch(a spec.Address) (spec.Outside, error) {
	if !p.pass() {
		return spec.Outside{}, errGone
	}
	port, env := p.port()
	env.idle = env.idle || !p.node.sim.fabric.getsFrames(p.node)
	p.mu.Lock()
	defer p.mu.Unlock()
	since, watched := p.watched[a.Addr]
	if !watched {
		if since = time.Now(); p.watched == nil {
			p.watched = map[netip.Addr]time.Time{}
		}
		p.watched[a.Addr] = since
	}
	clients := !env.idle && switchPort{}.reaches(port) || p.node.sim.lan.hasGuest(p.node)
	got := spec.Outside{Clients: watched && clients, Gateway: spec.GatewayPending}
	switch {
	case port.noRoute > 0 || env.noGateway:
		got.Gateway = spec.GatewayNone
	case watched && env.answers(port):
		got.Gateway = spec.GatewayAnswers
	case time.Since(since) >= 3*p.node.sim.beaconInterval():
		got.Gateway = spec.GatewaySilent
	}
	return got, nil
}

// WatchDelivery: clients answer at once, if the node has any.
func (p *wirePort) WatchDelivery(_ spec.Address, to []netip.Addr) (delivered, dropped bool, err error) {
	sim := p.node.sim
	port, _ := p.port()
	open, _ := sim.connections(p.node)
	if len(to) == 0 || open == 0 || port != (switchPort{blocked: port.blocked}) {
		return false, false, nil
	}
	sim.handshakes.change(func(h *handshakeModel) {
		dropped = slices.ContainsFunc(h.blocked[p.node.i], func(b *blockage) bool { return b.all })
	})
	return !dropped, dropped, nil
}

// WatchClients: clients send all the time, unless the network is idle.
func (p *wirePort) WatchClients(to []spec.Address) (bool, error) {
	port, env := p.port()
	fromOutside := !env.idle && !port.noCarrier && switchPort{}.reaches(port) && p.node.sim.fabric.getsFrames(p.node)
	heard := len(to) > 0 && (fromOutside || p.node.sim.lan.hasGuest(p.node))
	p.mu.Lock()
	defer p.mu.Unlock()
	heard, p.watches = heard && p.watches, len(to) > 0
	return heard, nil
}

// Gateway is as slow as the real probe at its worst: a second to the next request, and three without a reply.
func (p *wirePort) Gateway(spec.Address) (spec.GatewayState, error) {
	if !p.pass() {
		return spec.GatewayNone, errGone
	}
	port, env := p.port()
	p.mu.Lock()
	defer p.mu.Unlock()
	now, interval := time.Now(), p.node.sim.beaconInterval()
	if p.probe.until.IsZero() {
		p.probe = gatewayProbe{spec.GatewayPending, now.Add(3 * interval)}
	}
	switch {
	case port.noRoute > 0 || env.noGateway:
		return spec.GatewayNone, nil
	case env.answers(port):
		p.probe = gatewayProbe{spec.GatewayAnswers, now.Add(time.Second + 3*interval)}
	case !now.Before(p.probe.until):
		p.probe.state = spec.GatewaySilent
	}
	return p.probe.state, nil
}

// gatewayProbe is what Gateway says, and until when it does so without a reply.
type gatewayProbe struct {
	state spec.GatewayState
	until time.Time
}

func (p *wirePort) Unwatch(a spec.Address) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.watched, a.Addr)
	p.probe = gatewayProbe{}
}

func (p *wirePort) SetNodes(int) {}

// failingFor is for how long the clients of some bucket have not been served.
func (c *checker) failingFor() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.noteOpen(now)
	for m := c.all; m != 0; m &= m - 1 {
		b := bits.TrailingZeros64(m)
		switch last := c.covered[b]; {
		case last.IsZero():
		case c.several: // the status has an allowance of its own for these
			longest = max(longest, now.Sub(last))
		default:
			longest = max(longest, c.sinceRepair(b, now.Sub(last)))
		}
	}
	return longest
}

// status asks a node as another one would. Only a leader answers; the others print its answer, or that
// there is no quorum.
func (sim *simCluster) status(n *node) (s api.Status, ok bool) {
	ctx, cancel := timeout(sim.timing.Lease + time.Second)
	defer cancel()
	r := &http.Request{Method: http.MethodPost, URL: &url.URL{Path: protocol.PathStatus}, Header: http.Header{}}
	got, err := ask(n, r, []byte("{}"), ctx.Done())
	return s, err == nil && got.Code == http.StatusOK && json.Unmarshal(got.Body.Bytes(), &s) == nil
}

// healthy reports whether `earshot status` prints that word.
func healthy(s api.Status) bool {
	for _, n := range s.Nodes {
		if n.State == api.StateFailed || len(n.Problems) > 0 {
			return false
		}
		if !n.Restarting && n.Role != api.RoleWitness && n.LeaseMS == 0 {
			return false
		}
	}
	return s.Cluster.Quorum && len(s.Warnings) == 0
}

// judgeStatus demands that the status never says "healthy" while clients have failed for 5 s. A longer
// lease makes the limit longer. Of several faults, a new one can follow right on an outage, so there the
// status gets the 3 s that the segment test takes, or 10 s if handshakes were blocked meanwhile.
func (sim *simCluster) judgeStatus() {
	step := 5 * sim.beaconInterval()
	for times, patience := 0, 0; wait(step, sim.ended) == nil; {
		leader := sim.leader()
		if leader == nil || sim.checker.failingFor() < step {
			times = 0
			continue
		}
		if s, ok := sim.status(leader); !ok || !healthy(s) {
			times = 0
			continue
		}
		if times == 0 {
			patience = 3
		}
		if sim.handshakes.anyBlocked() {
			patience = 9
		}
		if times++; sim.checker.failingFor() >= 5*step && !sim.over() && !sim.excusedIf(times <= patience && !sim.checker.oneFault(), statusLate) {
			sim.checker.fail("%s says healthy, and clients have failed for %v", leader.name, sim.checker.failingFor())
		}
	}
}

// oneFault reports whether the gaps come from a single fault.
func (c *checker) oneFault() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bound > 0 && !c.several
}

// starve delays the next beacon of the process.
func (p *wirePort) starve(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starved = d
}

// runs waits while the process is stopped or starved, and reports whether it lives.
func (p *wirePort) runs() bool {
	p.mu.Lock()
	d := p.starved
	p.starved = 0
	p.mu.Unlock()
	p.node.stalls.add(d)
	return (d == 0 || p.sleep(d)) && p.pass()
}
