package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/internal/absence"
	"earshot/raftstore/cluster"
)

// A node that serves alone cannot tell a dead peer from one that serves alone, too. If both give clients the cluster MAC,
// both answer each SYN. With their own MACs, a client's ARP cache chooses one of them (N9).

// alone is what a path knows of that.
type alone struct {
	heard  time.Time // when another node's beacons last came
	ownMAC bool
}

// servesAlone reports that this node has no living peer, by the log or by its claim.
func (m *Monitor) servesAlone() bool {
	m.mu.Lock()
	peers := len(m.peers)
	m.mu.Unlock()
	return peers == 0 || m.Claims()
}

// followAlone tells the kernel for which addresses it is to give the node's own MAC.
func (m *Monitor) followAlone(paths []*path) {
	var addresses []netip.Addr
	for _, p := range paths {
		if p.unicast || p.Single() {
			continue
		}
		if p.alone.heard.IsZero() || m.Bus.HearsAny(p.Addr) {
			p.alone = alone{heard: time.Now()}
		}
		// It stays whatever else happens to this node: the cluster MAC would also draw the clients of the other side.
		p.alone.ownMAC = m.servesAlone() && (p.alone.ownMAC || m.needsOwnMAC(p))
		if p.alone.ownMAC {
			addresses = append(addresses, p.addresses...)
		}
	}
	if !slices.Equal(addresses, m.ownMAC) {
		m.ownMAC = addresses
		m.Kernel.UseOwnMAC(addresses)
	}
}

// needsOwnMAC is for a node that serves alone.
func (m *Monitor) needsOwnMAC(p *path) bool {
	silence := time.Since(p.alone.heard)
	if silence < cluster.DefaultGrace/2 || !m.Answers() || !mayBeSplit(m.state, m.Node, p.services) {
		return false
	}
	notReady, _ := m.Ready.NotReady()
	if slices.ContainsFunc(p.services, func(s string) bool { return notReady[s] != "" && m.state.Services[s].Allows(m.Node) }) {
		return false
	}
	wait := cluster.DefaultGrace
	for _, s := range p.services {
		wait = max(wait, m.state.Services[s].Grace) // the peer's kernel may still serve its connections
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.contactAsked = time.Now()
	return silence >= wait && p.clientContact.receives()
}

// mayBeSplit reports whether another node may serve one of the services without a quorum, or beside this node's claim.
func mayBeSplit(st *cluster.State, self string, services []string) bool {
	for name, n := range st.Nodes {
		rivals := func(s string) bool { return st.Services[s].Allows(name) && st.ClaimableBy(name, st.Services[s]) }
		if name != self && !n.Witness && !absence.Away(n) && slices.ContainsFunc(services, rivals) {
			return true
		}
	}
	return false
}

// receives reports that frames from the clients' side have come. A node that only sends must draw no client.
func (r clientContact) receives() bool { return r.shown && (r.clients || !r.replied.IsZero()) }
