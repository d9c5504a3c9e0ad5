package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol/beacon"
	"earshot/nft/spec"
)

// The bus calls PathTo, NoteSent and Hear, the last one under its own lock. So the Monitor never calls the bus while it
// holds its lock.

// sendDue sends a beacon, unless the survivor has just done so.
func (m *Monitor) sendDue(p *path) {
	// A failed node that is still heard needs beacons, too: without them it would report a stall (G3).
	awaited := m.Bus.HearsAny(p.Addr) || m.Bus.Reminds()
	m.mu.Lock()
	due := (awaited || len(m.peers) > 0) && time.Since(p.tried) >= m.pace.Interval/2
	alsoShort := m.asksAnybody()
	m.mu.Unlock()
	if !due {
		return
	}
	var err error
	if p.unicast {
		err = m.Bus.SendRelayTest(p.Address, alsoShort)
	} else {
		err = m.Bus.SendTest(p.Address)
	}
	if err != nil {
		m.Log.Debug("cannot send a beacon", "address", p.Addr, "error", err)
	}
}

// A groupReporter is a Network that can tell switches with snooping of the node's groups.
type groupReporter interface{ ReportGroups(a spec.Address) }

// reportGroups is for a node that hears none of its peers. Their switch may have forgotten the group in a reboot.
func (m *Monitor) reportGroups(p *path) {
	reporter, able := m.Network.(groupReporter)
	if !able || p.unicast || p.Single() || time.Since(p.reported) < m.pace.slow() || m.Bus.HearsAny(p.Addr) || m.servesAlone() {
		return
	}
	p.reported = time.Now()
	reporter.ReportGroups(p.Address)
}

// PathTo implements beacon.Config.Path.
func (m *Monitor) PathTo(address netip.Addr) beacon.Path {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.paths[address]
	if p == nil {
		return beacon.Path{}
	}
	return beacon.Path{Route: p.route.present(), Size: p.size(), Stalled: p.delivery.stall(time.Now(), m.pace), Unicast: p.unicast}
}

// NoteSent implements beacon.Config.OnSent.
func (m *Monitor) NoteSent(address netip.Addr, began time.Time, left bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.paths[address]; p != nil {
		p.noteSent(began, left, m.pace)
	}
}

// Hear implements beacon.Config.OnHeard. A beacon counts only if it has come the way that the path's clients take.
func (m *Monitor) Hear(b beacon.Beacon, kind beacon.Kind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name, p := m.names[b.Server], m.paths[b.Address]
	switch {
	case name == "" || p == nil:
	case kind == beacon.ShortRelayTest:
		p.hearShort(time.Now(), name, b)
	case p.unicast == (kind == beacon.RelayTest):
		p.hear(time.Now(), name, b, m.pace)
	}
}

// Stalled is for how long nothing has reached a node's connections of a service, by that node's own beacons (G3).
func (m *Monitor) Stalled(serverID, service string) time.Duration {
	address, tested := m.testedAddress(service)
	if !tested {
		return 0
	}
	return m.Bus.Stalled(serverID, address)
}

// testedAddress returns the virtual IP whose test stands for a service.
func (m *Monitor) testedAddress(service string) (_ netip.Addr, tested bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for address, p := range m.paths {
		if slices.Contains(p.services, service) {
			return address, true
		}
	}
	return netip.Addr{}, false
}
