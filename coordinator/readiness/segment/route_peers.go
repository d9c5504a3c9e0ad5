package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/readiness/handshake"
	"earshot/nft/spec"
)

// A standby, or a node that has just booted, has no client that could speak for its route. So its peers tell it who
// their clients are.

// A Route is the default route of the node that sends a Request.
type Route struct {
	Way spec.Way `json:"way"`
}

// maxHosts limits the clients in a report, and those that a node takes from its peers.
const maxHosts = 128

// doubtfulRoutes are this node's routes that a peer's may be better than. The caller holds the lock.
func (m *Monitor) doubtfulRoutes() map[netip.Addr]Route {
	all := map[netip.Addr]Route{}
	for addr, p := range m.paths {
		r := p.route
		if r.effect != delivers && (r.last == spec.WayNone || r.last.Detour()) {
			all[addr] = Route{Way: r.last}
		}
	}
	return all
}

// addRouteFacts adds to a report what its asker needs to judge its routes.
func (m *Monitor) addRouteFacts(r Report, q Request) {
	for addr, theirs := range q.Routes {
		path, tests := r.Paths[addr]
		if !tests || path.Way <= theirs.Way {
			continue
		}
		path.Helps, path.Hosts = true, m.hostsOf(addr)
		r.Paths[addr] = path
	}
}

// hostsOf returns this node's present clients at a virtual IP, or else its former ones.
func (m *Monitor) hostsOf(addr netip.Addr) (all []netip.Addr) {
	if m.Clients == nil {
		return nil
	}
	sampled := slices.DeleteFunc(m.Clients.Sampled(addr), func(h handshake.Host) bool { return !h.Admitted })
	hosts := presentAmong(time.Now(), m.connectedTo(addr), sampled)
	if len(hosts) == 0 {
		hosts = sampled
	}
	for _, h := range hosts[max(len(hosts)-maxHosts, 0):] {
		all = append(all, h.Addr)
	}
	return all
}

// connectedTo lists the connections at most once in listEvery.
func (m *Monitor) connectedTo(addr netip.Addr) []handshake.Host {
	m.mu.Lock()
	p, last := m.paths[addr], connections{}
	if p != nil {
		last = p.connected
	}
	m.mu.Unlock()
	if p == nil || time.Since(last.listed) < listEvery {
		return last.connected
	}
	last = connections{m.Clients.Connected(addr), time.Now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.connected = last
	return last.connected
}

func reportsWithBetterRoute(peers []peer, addr netip.Addr, than spec.Way) (better []PathReport) {
	for _, of := range peers {
		if r := of.report.Paths[addr]; r.Way > than {
			better = append(better, r)
		}
	}
	return better
}

// peersClients returns some clients of each report, as if they had just come to this node.
func peersClients(reports []PathReport, now time.Time) (all []handshake.Host) {
	for _, r := range reports {
		for _, addr := range r.Hosts[:min(len(r.Hosts), max(maxHosts/len(reports), 1))] {
			all = append(all, handshake.Host{Addr: addr, Came: now, Admitted: true})
		}
	}
	return all
}
