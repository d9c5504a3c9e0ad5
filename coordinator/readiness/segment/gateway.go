package segment

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
)

// Nodes that lose the clients together still hear each other, so beacons do not show that fault. The default gateway
// stands for all that is beyond the nodes' switch (N6).

// gateway is a path's probe of the default gateway.
type gateway struct {
	probing bool      // Network.Gateway sends probes, although no beacon is lost
	next    time.Time // no probe before this time
	found   time.Time // when the interface last had a default gateway
	silent  time.Time // since when it does not reply; zero: it does, or nothing is known
	onDuty  time.Time // when the probe was last this node's job
}

// A network has one default gateway.
type network struct {
	ifname string
	ipv6   bool
}

func networkOf(a spec.Address) network { return network{a.Interface, a.Addr.Is6()} }

func (p *path) network() network { return networkOf(p.Address) }

// warning is about the network's interface. IPv6 has a gateway and routes of its own there.
func (n network) warning(k warning.Kind, text string) warning.Warning {
	if n.ipv6 {
		return k.Of(n.ifname+"/ipv6", "%s", text)
	}
	return k.Of(n.ifname, "%s", text)
}

// note records the state of the probe, and reports whether the gateway is back.
func (g *gateway) note(now time.Time, state spec.GatewayState) (back bool) {
	switch {
	case state == spec.GatewayPending: // a new probe knows no better than the last one
	case state != spec.GatewaySilent:
		back, g.silent = !g.silent.IsZero() && state == spec.GatewayAnswers, time.Time{}
	case g.silent.IsZero():
		g.silent = now
	}
	return back
}

// schedule pauses the probes if the default route uses another interface, which seldom changes. A route that has
// just gone may be back in a moment, and no peer probes meanwhile.
func (g *gateway) schedule(now time.Time, state spec.GatewayState, pace pace) {
	switch {
	case state != spec.GatewayNone:
		g.found = now
	case now.Sub(g.found) >= pace.stale():
		g.next = now.Add(pace.stale())
	}
}

// lost reports whether the silence has outlasted the probe's quick retries. A lossy link passes one.
func (g *gateway) lost(now time.Time, pace pace) bool {
	return !g.silent.IsZero() && now.Sub(g.silent) >= pace.Suspect()
}

// probeGateways probes the gateway of each network in which that is this node's job. A gateway that is back may have
// missed the MAC of a new entry node, so the node then announces its addresses (U6).
func (m *Monitor) probeGateways(paths []*path) {
	var asked []spec.Address
	announce := false
	for _, p := range paths {
		first := len(spec.OnePerNetwork(append(slices.Clip(asked), p.Address))) > len(asked)
		state := spec.GatewayNone
		switch {
		case !p.outside.polled.IsZero():
			state = p.outside.gateway
		case first && m.goesOnProbing(p):
			asked = append(asked, p.Address)
			state = m.probeGateway(p)
		case p.gateway.probing:
			m.unwatch(p)
		}
		back := p.gateway.note(time.Now(), state)
		announce = announce || back && (p.unicast || p.Single())
		m.noteGateway(p, state, first)
	}
	if announce {
		m.Kernel.AnnounceAgain()
	}
}

// hearsAll reports whether there are living peers, and the beacons of all of them arrive. The caller holds the lock.
func (m *Monitor) hearsAll(p *path) bool {
	for name := range m.peers {
		if time.Since(p.heard[name].at) >= m.pace.Suspect() {
			return false
		}
	}
	return len(m.peers) > 0
}

// goesOnProbing is probesGateway, with an overlap: while the gateway does not reply, a node leaves the probe to a peer
// only when that peer has had the time to warn. The status would be healthy in between.
func (m *Monitor) goesOnProbing(p *path) bool {
	if m.probesGateway(p) {
		p.gateway.onDuty = time.Now()
		return true
	}
	lacksReply := !p.gateway.silent.IsZero() || m.gatewayIn(p.network()).awaitedBy != ""
	return lacksReply && p.route.present() && time.Since(protocol.Latest(p.gateway.onDuty, p.listens)) < 2*m.pace.Window()
}

// probesGateway reports whether this node probes the gateway. Of the nodes that hear each other and have a default
// route, the first by name does: probes are broadcasts, so their number must not grow with the cluster. An entry node
// probes, too, and so does each node until its first reply, and each of two nodes that lose beacons.
func (m *Monitor) probesGateway(p *path) bool {
	if !p.route.present() {
		return false
	}
	if !m.gatewayIn(p.network()).isKnown || m.signsAreAsked() {
		return true
	}
	if (p.unicast || p.Single()) && slices.ContainsFunc(p.addresses, func(a netip.Addr) bool { return m.entries[a] == m.Node }) {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, h := range p.heard {
		if name < m.Node && h.route && time.Since(h.at) < m.pace.Suspect() {
			return false
		}
	}
	return true
}

func (m *Monitor) probeGateway(p *path) spec.GatewayState {
	if time.Now().Before(p.gateway.next) {
		return spec.GatewayNone
	}
	state, err := m.Network.Gateway(p.Address)
	p.gateway.probing = true
	if err != nil {
		m.Log.Debug("cannot probe the gateway", "address", p.Addr, "error", err)
	}
	p.gateway.schedule(time.Now(), state, m.pace)
	return state
}

func gatewayFault(p *path) string {
	protocol := "ARP"
	if p.Addr.Is6() {
		protocol = "neighbour solicitations"
	}
	return fmt.Sprintf("the default gateway on %s does not reply to %s, so clients may not reach the cluster: check the router, and the uplink and VLAN of the nodes' switch",
		p.Interface, protocol)
}
