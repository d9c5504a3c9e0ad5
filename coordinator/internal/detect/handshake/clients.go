package handshake

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// SampleDelay is how late the watch may date a flow.
const SampleDelay = 1200 * time.Millisecond

// The methods in this file report to package firewall what clients have shown.

// LastClient says when the last sampled flow to a port or a range began, and when the last served flow did.
func (m *Monitor) LastClient(service, port string) (came, served time.Time) {
	at, err := spec.ParsePort(port)
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.services[service]
	if s == nil || err != nil {
		return came, served
	}
	for _, p := range s.ports {
		if p.Meets(at) {
			came = protocol.Latest(came, p.lastSample)
			served = protocol.Latest(served, p.lastServed)
		}
	}
	return came, served
}

// HasConnections reports whether clients are connected to a port or a range. It lists the machine's sockets.
func (m *Monitor) HasConnections(to netip.Addr, ports string) bool {
	at, err := spec.ParsePort(ports)
	servers := m.servers(to, func(p spec.Port) bool { return err == nil && p.Meets(at) })
	return slices.ContainsFunc(servers, func(server netip.AddrPort) bool { return len(m.Network.OpenConnections(server)) > 0 })
}

// ServedBy reports whether the peer at an address has served clients of a port lately.
func (m *Monitor) ServedBy(ctx context.Context, listen, service, port string) bool {
	all := m.reports(ctx, []string{listen}, Request{Service: service, Port: port, Since: proofLasts})
	return len(all) == 1 && all[0].Completed > 0 && !all[0].Troubled
}
