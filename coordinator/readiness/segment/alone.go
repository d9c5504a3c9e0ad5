package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// A node that serves alone cannot tell a dead peer from one that serves alone, too. If both give clients the cluster MAC,
// both answer each SYN. With their own MACs, a client's ARP cache chooses one of them (N9).

// alone is what only Run knows of that.
type alone struct {
	heard    time.Time    // when another node's beacons last came
	ownMAC   []netip.Addr // as the kernel was last told
	unmapped []*path      // see [Monitor.claimedPaths]
}

// servesAlone reports that this node has no living peer, by the log or by its claim.
func (m *Monitor) servesAlone() bool {
	m.mu.Lock()
	peers := len(m.peers)
	m.mu.Unlock()
	return peers == 0 || m.Claims()
}

// claimedPaths stand in for the paths of a node that has started alone. It claims by its log, and has applied no state.
func (m *Monitor) claimedPaths() []*path {
	if m.Kernel.HasMap() || !m.Claims() {
		m.alone.unmapped = nil
	} else if m.alone.unmapped == nil {
		st := m.Logged()
		for _, t := range targetsOf(st, m.Kernel.Addresses(st)) {
			m.alone.unmapped = append(m.alone.unmapped, &path{Address: t.Address, services: t.services, addresses: t.addresses, unicast: t.unicast})
		}
	}
	return m.alone.unmapped
}

// followAlone tells the kernel for which addresses it is to give the node's own MAC.
func (m *Monitor) followAlone(paths []*path) {
	paths = slices.Concat(paths, m.claimedPaths())
	company := len(paths) == 0 || slices.ContainsFunc(paths, func(p *path) bool { return m.Bus.HearsAny(p.Addr) })
	if company || m.alone.heard.IsZero() {
		m.alone.heard = time.Now()
	}
	var addresses []netip.Addr
	for _, p := range paths {
		if company || p.unicast || p.Single() || !m.servesAlone() {
			continue
		}
		// It stays whatever else happens to this node: the cluster MAC would also draw the clients of the other side.
		if slices.Contains(m.alone.ownMAC, p.Addr) || m.needsOwnMAC(p) {
			addresses = append(addresses, p.addresses...)
		}
	}
	m.useOwnMAC(addresses)
}

func (m *Monitor) useOwnMAC(addresses []netip.Addr) {
	if !slices.Equal(addresses, m.alone.ownMAC) {
		m.alone.ownMAC = addresses
		m.Kernel.UseOwnMAC(addresses)
	}
}

// needsOwnMAC is for a node that serves alone.
func (m *Monitor) needsOwnMAC(p *path) bool {
	silence, st := time.Since(m.alone.heard), m.state
	if m.alone.unmapped != nil {
		st = m.Logged()
	}
	if silence < cluster.DefaultGrace/2 || !m.HasLease() || !mayBeSplit(st, m.Node, p.services) {
		return false
	}
	notReady, _ := m.Ready.NotReady()
	if slices.ContainsFunc(p.services, func(s string) bool { return notReady[s] != "" && st.Services[s].Allows(m.Node) }) {
		return false
	}
	wait := cluster.DefaultGrace
	for _, s := range p.services {
		wait = max(wait, st.Services[s].Grace) // the peer's kernel may still serve its connections
	}
	if m.alone.unmapped != nil { // nothing watches such a path
		return silence >= wait && !m.HearsNoClient()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.contactAsked = time.Now()
	if p.clientContact.lapsed { // after the boot of a switch, the peer's port may open a moment later
		silence = min(silence, time.Since(p.clientContact.regained))
	}
	return silence >= wait && p.clientContact.receives()
}

// mayBeSplit reports whether another node may serve one of the services without a quorum, or beside this node's claim.
func mayBeSplit(st *cluster.State, self string, services []string) bool {
	for name, n := range st.Nodes {
		rivals := func(s string) bool { return st.Services[s].Allows(name) && st.ClaimableBy(name, st.Services[s]) }
		if name != self && !n.Witness && !cluster.IsAway(n) && slices.ContainsFunc(services, rivals) {
			return true
		}
	}
	return false
}

// receives reports that frames from the clients' side have come. A node that only sends must draw no client.
func (r clientContact) receives() bool { return r.shown && (r.clients || !r.replied.IsZero()) }
