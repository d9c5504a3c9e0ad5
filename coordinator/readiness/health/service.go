package health

import (
	"context"
	"net/netip"
)

// A Service says where the clients of a service arrive. The zero value knows nothing.
type Service struct {
	Address netip.Addr
	// Has reports whether a port of "tcp" or "udp" is one of the service's.
	Has func(network string, port uint16) bool
	// AsksRole: the checks pass on a database's primary, and their answers may show a replica.
	AsksRole bool
	// OneActive: a standby does not have the address, so its server may have no socket there.
	OneActive bool
	// PeersBusy reports that no other node serves the service without being overloaded. Nil: one does.
	PeersBusy func(context.Context) bool
}

func (s Service) peersBusy(ctx context.Context) bool { return s.PeersBusy != nil && s.PeersBusy(ctx) }

func (s Service) has(p port) bool { return s.Has != nil && s.Has(p.network, p.number) }

// addressAt is the address at which a server on a port must listen. There is none for another port than the
// service's, such as a backend's.
func (s Service) addressAt(p port) netip.Addr {
	if !s.has(p) {
		return netip.Addr{}
	}
	return s.Address
}

// Locate says where the clients of the services arrive, by name. The checks keep their verdicts.
func (m *Monitor) Locate(services map[string]Service) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.located = services
}

func (m *Monitor) service(name string) Service {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.located[name]
}
