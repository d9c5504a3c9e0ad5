package firewall

import (
	"net/netip"
	"slices"

	"earshot/nft"
	"earshot/nft/spec"
)

// Obstacles finds the ports of services that the rules close or exempt from conntrack. The agent and `earshot check`
// both go by it.
func (r Rules) Obstacles(q spec.FirewallQuery) (all []spec.Obstacle) {
	for _, port := range q.Ports {
		client := FromClient(port, q.Nodes)
		exemption, untracked := r.untracks(client)
		if untracked {
			all = append(all, spec.Obstacle{FirewallPort: port, Kind: spec.PortUntracked, By: exemption.By(), Cure: exemption.deleteNoTrack()})
		}
		block, closed := r.Blocks(client)
		if !closed {
			continue
		}
		admitsNodes := slices.ContainsFunc(q.Nodes, func(node netip.Addr) bool { return r.admits(node, client) })
		all = append(all, spec.Obstacle{
			FirewallPort: port, Kind: spec.PortClosed, By: block.By(), Cure: block.Cure(port.Numbers),
			AdmitsNodes: admitsNodes, SparesOpen: r.sparesOpen(client), Loading: block.loading,
		})
	}
	return all
}

// FromClient is the packet of any host that is not one of the nodes.
func FromClient(port spec.FirewallPort, nodes []netip.Addr) Packet {
	p := Packet{From: netip.PrefixFrom(port.Address, 0).Masked(), NotFrom: nodes, To: port.Address, Ports: port.Numbers}
	if !nft.InVRF(port.Interface) { // there, some hooks see the name of the VRF
		p.Interface = port.Interface
	}
	return p
}

// admits reports whether the packet may pass if a host sends it.
func (r Rules) admits(host netip.Addr, p Packet) bool {
	p.From, p.NotFrom = netip.PrefixFrom(host, host.BitLen()), nil
	_, blocked := r.Blocks(p)
	return host.Is4() == p.To.Is4() && !blocked
}

// sparesOpen reports whether a connection may go on that the packet has opened under other rules.
func (r Rules) sparesOpen(p Packet) bool {
	p.open = true
	_, blocked := r.Blocks(p)
	return p.Ports.Protocol == "tcp" && !blocked
}
