package segment

import (
	"fmt"
	"slices"

	"earshot/internal/cause"
	"earshot/internal/warning"
	"earshot/nft/spec"
)

// A switch reboots, and its ports get their carriers before its uplink opens. No node has probed the gateway meanwhile,
// and a new probe needs over a second to find it silent. So a node whose link is back awaits the gateway's reply,
// unless it knows that a peer has gone on probing. Only the leader warns meanwhile: if its link has stayed, the fault
// was not the switch's (N6).

// awaitedGateways has the networks in which this node awaits a reply, each with the service whose link was down.
type awaitedGateways map[network]string

// followLinks notes the networks in which all nodes may have lost their links. down are the targets without a link, and
// tested are those with a path.
func (m *Monitor) followLinks(down, tested []target) {
	leased := m.Answers()
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.awaited
	m.awaited = awaitedGateways{}
	for _, t := range slices.Concat(down, tested) {
		in := networkOf(t.Address)
		if service, awaited := before[in]; awaited {
			m.awaited[in] = service
		}
	}
	for _, t := range down {
		in, service := networkOf(t.Address), t.services[0]
		peerProbes := leased && m.hasPeerWithLink(service) // without a lease, the log may be old
		if m.gateways[in].replied && !peerProbes {
			m.awaited[in] = service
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

func (m *Monitor) awaitsGateway(in network) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, awaits := m.awaited[in]
	return awaits
}

// noteReply ends the wait when the gateway replies, or when this node does not probe it. A peer does then, and warns
// for all: otherwise each node would page for one fault.
func (m *Monitor) noteReply(p *path, state spec.GatewayState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if state == spec.GatewayAnswers || state == spec.GatewayNone {
		delete(m.awaited, p.network())
	}
}

// withAwaited adds a warning for each link that is back. That cannot wait for the next step, because the node is ready
// from the moment of the link's return.
func (m *Monitor) withAwaited(found []warning.Warning, awaited awaitedGateways) []warning.Warning {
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
