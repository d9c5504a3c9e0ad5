package segment

import (
	"net/netip"
	"time"

	"earshot/nft/spec"
)

// Two nodes that lose each other's beacons have no majority that could say whose link is bad. The gateway can (S22).

// gatewaySigns are what the probes have found since the survivor began to ask for it.
type gatewaySigns struct {
	asked   time.Time // when it last did
	replied time.Time
	silent  time.Time
	needed  time.Time // it was silent, and most clients come through a router
}

// ProbeGateway reports what the gateways have done since some time: one has replied, one has been silent, and most
// clients need the silent gateway. The node probes for as long as ProbeGateway is called several times a second.
func (m *Monitor) ProbeGateway(since time.Time) (replied, silent, needed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.signs.asked = time.Now()
	return m.signs.replied.After(since), m.signs.silent.After(since), m.signs.needed.After(since)
}

func (m *Monitor) signsAreAsked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.signs.asked) < m.pace.Window()
}

// noteSigns records the state of a path's probe.
func (m *Monitor) noteSigns(p *path, state spec.GatewayState) {
	if !m.signsAreAsked() {
		return
	}
	silent := state == spec.GatewaySilent
	needed := silent && m.hasMostlyRoutedClients(p)
	m.mu.Lock()
	defer m.mu.Unlock()
	if state == spec.GatewayAnswers {
		m.signs.replied = time.Now()
	}
	if silent {
		m.signs.silent = time.Now()
	}
	if needed {
		m.signs.needed = time.Now()
	}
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
