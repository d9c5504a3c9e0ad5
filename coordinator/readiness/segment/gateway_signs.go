package segment

import (
	"net/netip"
	"time"
)

// Two nodes that lose each other's beacons have no majority that could say whose link is bad. The gateway can (S22).

// ProbeGateway reports what the gateways have done since some time: one has replied, one has been silent, and most
// clients need the silent gateway. The node probes for as long as ProbeGateway is called several times a second.
func (m *Monitor) ProbeGateway(since time.Time) (replied, silent, needed bool) {
	m.mu.Lock()
	m.signsAsked = time.Now()
	m.mu.Unlock()
	return m.gatewaysSince(since)
}

func (m *Monitor) signsAreAsked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.signsAsked) < m.pace.Window()
}

// mostLookUps is how many clients stand for all.
const mostLookUps = 32

func (m *Monitor) hasMostlyRoutedClients(p *path) bool {
	if m.Clients == nil {
		return false
	}
	var hosts []netip.Addr
	for _, addr := range p.addresses {
		for _, h := range m.Clients.Sampled(addr) {
			if h.Admitted {
				hosts = append(hosts, h.Addr)
			}
		}
	}
	hosts = hosts[max(len(hosts)-mostLookUps, 0):]
	routed, err := m.Network.Routed(p.Address, hosts)
	if err != nil {
		m.Log.Debug("cannot look up the routes to clients", "address", p.Addr, "error", err)
	}
	return 2*len(routed) > len(hosts)
}
