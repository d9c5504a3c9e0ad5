package segment

import (
	"fmt"
	"slices"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
)

// A switch reboots, and its ports get their carriers before its uplink opens. No node has probed the gateway meanwhile,
// and a new probe needs over a second to find it silent. So a node whose link is back awaits the gateway's reply,
// unless it knows that a peer has gone on probing. Only the leader warns meanwhile: if its link has stayed, the fault
// was not the switch's (N6).

// followLinks notes the networks in which all nodes may have lost their links. down are the targets without a link, and
// tested are those with a path.
func (m *Monitor) followLinks(down, tested []target) {
	leased := m.HasLease()
	m.mu.Lock()
	defer m.mu.Unlock()
	targets := slices.Concat(down, tested)
	for in, g := range m.gateways {
		if !slices.ContainsFunc(targets, func(t target) bool { return networkOf(t.Address) == in }) {
			g.awaitedBy = ""
		}
	}
	for _, t := range down {
		g, service := m.recordOf(networkOf(t.Address)), t.services[0]
		peerProbes := leased && m.hasPeerWithLink(service) // without a lease, the log may be old
		if g.isKnown && !peerProbes {
			g.awaitedBy = service
		}
	}
}

// hasPeerWithLink reports whether the log has a living peer with a link for the service. The caller holds the lock.
func (m *Monitor) hasPeerWithLink(service string) bool {
	for name := range m.peers {
		if m.state.Services[service].Allows(name) && m.state.Nodes[name].Cause(service) != cause.Link {
			return true
		}
	}
	return false
}

// awaitedGateways has the networks in which this node awaits a reply, each with the service whose link was down. The
// caller holds the lock.
func (m *Monitor) awaitedGateways() map[network]string {
	all := map[network]string{}
	for in, g := range m.gateways {
		if g.awaitedBy != "" {
			all[in] = g.awaitedBy
		}
	}
	return all
}

// withAwaited adds a warning for each link that is back. That cannot wait for the next step, because the node is ready
// from the moment of the link's return.
func (m *Monitor) withAwaited(found []warning.Warning, awaited map[network]string) []warning.Warning {
	all := slices.Clone(found)
	for in, service := range awaited {
		text := fmt.Sprintf("its interface %s is back, but the default gateway has not replied yet", in.ifname)
		w := in.warning(warning.GatewaySilent, text)
		known := slices.ContainsFunc(found, func(f warning.Warning) bool { return f.ID() == w.ID() })
		if !known && !m.Ready.LinkDown(service) {
			all = append(all, w)
		}
	}
	warning.Sort(all)
	return all
}
