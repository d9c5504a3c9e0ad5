package handshake

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A switch between the router and the nodes may drop the cluster MAC, while the nodes still hear each other. That looks
// like a site without clients. So a node without clients pings the gateway from the virtual IP (H9).

// A gatewayPinger is a Network that can do that. It takes up to 1.2 s.
type gatewayPinger interface {
	PingGateway(a spec.Address, last spec.Ping) spec.Ping
}

const (
	// pingAfter is the pause of the clients after which pings begin, and pingAgain the time between two that get a reply.
	pingAfter, pingAgain = 2 * time.Second, 5 * time.Second
	// minLost is how many pings in a row must be lost.
	minLost = 2
)

// pings is the record of one network. Its methods read no clock.
type pings struct {
	last    spec.Ping
	ended   time.Time // of the last one
	running bool
	replied bool // some ping has got a reply
	lost    int  // in a row, since then
}

func (p *pings) areLost() bool { return p != nil && p.lost >= minLost }

// isDue takes the time of the last client. A busy node pings once a minute, to learn whether the gateway replies.
func (p *pings) isDue(now, client time.Time) bool {
	pause := gatewayAgain
	switch {
	case p.lost > 0 && !p.areLost():
		pause = 0
	case p.areLost():
		pause = gatewayGap
	case p.replied && now.Sub(client) >= pingAfter:
		pause = pingAgain
	}
	return !p.running && now.Sub(p.ended) >= pause
}

// note takes the time of the gateway's last frame. A frame between two lost pings shows a filter for pings.
func (p *pings) note(now time.Time, got spec.Ping, fromGateway time.Time) {
	filtered := p.lost > 0 && fromGateway.After(p.ended)
	p.last, p.ended, p.running = got, now, false
	switch {
	case got.Lost && filtered:
		p.replied, p.lost = false, 0
	case got.Lost && p.replied:
		p.lost++
	default:
		p.replied, p.lost = p.replied || got.Replied, 0
	}
}

// followPings gives all addresses of a network the record of its first one. The caller holds the lock.
func (m *Monitor) followPings(all []spec.Address) {
	for _, a := range m.addresses {
		a.pings = nil
	}
	for _, n := range m.state.Nodes {
		if n.Failed && !n.Witness && !cluster.IsAway(n) { // it may serve alone, and get the replies (N9)
			all = nil
		}
	}
	flooded := slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return a.Relay().Unicast || a.Single() })
	before := m.pings
	m.pings = map[netip.Addr]*pings{}
	for _, first := range spec.OnePerNetwork(flooded) {
		p := before[first.Addr]
		if p == nil {
			p = &pings{}
		}
		m.pings[first.Addr] = p
		for _, a := range flooded {
			if a.Interface == first.Interface && a.Addr.Is6() == first.Addr.Is6() {
				m.addresses[a.Addr].pings = p
			}
		}
	}
}

// pingGatewaysIfDue starts the pings that are due. The caller holds the lock.
func (m *Monitor) pingGatewaysIfDue(now time.Time) {
	pinger, able := m.Network.(gatewayPinger)
	for from, p := range m.pings {
		a := m.addresses[from]
		if !able || !p.isDue(now, a.lastArrival()) {
			continue
		}
		at, last := a.Address, p.last
		p.running = true
		m.work.Go(func() {
			var got spec.Ping
			_ = supervisor.Do(Part, func() { got = pinger.PingGateway(at, last) })
			m.mu.Lock()
			defer m.mu.Unlock()
			p.note(time.Now(), got, a.lastFrom(got.Gateway))
		})
	}
}

func (a *address) lastArrival() (last time.Time) {
	for _, arrived := range a.arrived {
		last = protocol.Latest(last, arrived)
	}
	return last
}

func (a *address) lastFrom(host net.HardwareAddr) time.Time {
	var mac [6]byte
	copy(mac[:], host)
	return a.arrived[mac]
}
