package handshake

import (
	"context"
	"net/netip"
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

// UsedSince reports whether a client of a port or a range has got data on an open connection since some time. It lists
// the machine's sockets.
func (m *Monitor) UsedSince(since time.Time, to netip.Addr, ports string) bool {
	at, err := spec.ParsePort(ports)
	servers := m.servers(to, func(p spec.Port) bool { return err == nil && p.Meets(at) })
	for _, server := range servers {
		for _, idle := range m.Network.OpenConnections(server) {
			if idle < time.Since(since) {
				return true
			}
		}
	}
	return false
}

// ServedBy reports whether the peer at an address has served clients of a port lately.
func (m *Monitor) ServedBy(ctx context.Context, listen, service, port string) bool {
	all := m.reports(ctx, []string{listen}, Request{Service: service, Port: port, Since: proofLasts})
	return len(all) == 1 && all[0].Completed > 0 && !all[0].Troubled
}
