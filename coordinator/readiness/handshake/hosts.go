package handshake

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A Host is a client of a virtual IP, on whatever port.
type Host struct {
	Addr netip.Addr
	// Came is when its last sampled flow began.
	Came time.Time
	// Received is when the host last showed that it gets this node's replies. Missed is when its last unanswered
	// handshake began. Only TCP shows either.
	Received, Missed time.Time
	// Dropped: that handshake did not get as far as a server.
	Dropped bool
	// Admitted: one of its flows has got as far as a server. Banned hosts and most scanners are not.
	Admitted bool
}

// keptHosts limits what is kept of each virtual IP.
const keptHosts = 128

// hosts are the most recently sampled hosts, the oldest first. Its methods read no clock.
type hosts []Host

func (all hosts) note(r result) hosts {
	received := r.Protocol == spec.TCP && (r.step == spec.StepComplete || r.step == spec.StepAborted)
	if r.early && !received {
		return all
	}
	h := Host{Addr: r.Client.Addr()}
	i := slices.IndexFunc(all, func(was Host) bool { return was.Addr == h.Addr })
	if i >= 0 {
		h = all[i]
		all = slices.Delete(all, i, i+1)
	}
	refused := r.step == spec.StepReset || r.step == spec.StepUnreachable
	h.Came = protocol.Latest(h.Came, r.began)
	h.Admitted = h.Admitted || !refused && r.step != spec.StepDropped
	switch {
	case received:
		h.Received = protocol.Latest(h.Received, r.began)
	case r.Protocol == spec.TCP && r.proven && !refused:
		h.Missed, h.Dropped = protocol.Latest(h.Missed, r.began), r.step == spec.StepDropped
	}
	if len(all) == keptHosts { // a scan must not push the clients out
		stranger := slices.IndexFunc(all, func(was Host) bool { return !was.Admitted })
		all = slices.Delete(all, max(stranger, 0), max(stranger, 0)+1)
	}
	return append(all, h)
}

// Sampled returns the last hosts that have come to a virtual IP on this node.
func (m *Monitor) Sampled(to netip.Addr) []Host {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.addresses[to]
	if a == nil {
		return nil
	}
	return slices.Clone(a.hosts)
}

// Connected returns hosts that have a connection to a virtual IP on this node. It lists the machine's sockets.
func (m *Monitor) Connected(to netip.Addr) (all []Host) {
	idle := map[netip.Addr]time.Duration{}
	now := time.Now()
	for _, server := range m.servers(to, func(spec.Port) bool { return true }) {
		for host, since := range m.Network.OpenConnections(server) {
			least, known := idle[host]
			if !known || since < least {
				idle[host] = since
			}
		}
	}
	for _, host := range slices.SortedFunc(maps.Keys(idle), netip.Addr.Compare) {
		all = append(all, Host{Addr: host, Received: now.Add(-idle[host]), Admitted: true})
	}
	slices.SortStableFunc(all, func(a, b Host) int { return b.Received.Compare(a.Received) })
	return all[:min(len(all), keptHosts)]
}

// servers returns the wanted TCP ports of a virtual IP that have a server on this machine.
func (m *Monitor) servers(at netip.Addr, wanted func(spec.Port) bool) (all []netip.AddrPort) {
	listening, _ := m.Network.Listening(at) // then no connection is known
	m.mu.Lock()
	defer m.mu.Unlock()
	for number := range listening {
		server, port := netip.AddrPortFrom(at, number), spec.Port{Protocol: spec.TCP, Number: number}
		s := m.serviceOf(spec.Flow{Protocol: spec.TCP, Server: server})
		if s != nil && s.has(port) && wanted(port) {
			all = append(all, server)
		}
	}
	return all
}
