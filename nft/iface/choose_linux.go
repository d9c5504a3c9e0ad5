package iface

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"earshot/nft/spec"
)

// InterfacesFor returns the interface by which this machine meets the network of each address. A name stands if nothing
// speaks against it, and after an error.
func (s *Addresses) InterfacesFor(names map[netip.Addr]spec.InterfaceName) map[netip.Addr]string {
	links, all, _ := s.listWithLinks()
	m := machine{links: links, hasRoute: s.hasRoute}
	m.own = slices.DeleteFunc(all, func(a assigned) bool {
		ones, bits := a.Mask.Size()
		return ones == bits || !a.ofNode() || m.isPort(m.byIndex(a.LinkIndex))
	})
	found := map[netip.Addr]string{}
	for address, name := range names {
		found[address] = m.interfaceFor(address, name)
	}
	return found
}

func (s *Addresses) hasRoute(index int, v6 bool) bool {
	routes, _ := s.routesBy(index, v6)
	return slices.ContainsFunc(routes, leadsToClients)
}

// A machine has the interfaces at one moment.
type machine struct {
	links []netlink.Link
	// own are the node's addresses that have a network. Those on a port are left out: no packet for them arrives there.
	own      []assigned
	hasRoute func(index int, v6 bool) bool
}

// interfaceFor leaves the named interface only for one that has the network of the address:
//
//   - for any, if the named one is a port. Also if only another node has named it, and it is missing, unused or in another
//     network;
//   - otherwise for one above it, such as a VLAN. A connected card without an address was named on purpose, and a missing
//     interface that this node has named may return.
//
// If no interface has that network, a port gives way to its bridge or bond, as soon as the machine has set that up.
func (m machine) interfaceFor(address netip.Addr, name spec.InterfaceName) string {
	named := m.byName(name.Name)
	var above []netlink.Link
	isFree := !name.Own
	if named != nil {
		index := named.Attrs().Index
		if slices.ContainsFunc(m.own, func(a assigned) bool { return a.LinkIndex == index && a.Contains(address.AsSlice()) }) {
			return name.Name
		}
		isNumbered := slices.ContainsFunc(m.own, func(a assigned) bool { return a.LinkIndex == index && a.ip.Is6() == address.Is6() })
		isUnused := named.Attrs().Flags&net.FlagRunning == 0
		above, isFree = stackedOn(named, m.links), m.isPort(named) || isFree && (isNumbered || isUnused)
	}
	isAbove := func(a assigned) bool { return slices.Contains(above, m.byIndex(a.LinkIndex)) }
	if found := m.withNetwork(address, isAbove); found != "" {
		return found
	}
	if found := m.withNetwork(address, func(assigned) bool { return isFree }); found != "" {
		return found
	}
	if top := m.topmost(named); top != named && m.hasRoute(top.Attrs().Index, address.Is6()) {
		return top.Attrs().Name
	}
	return name.Name
}

// withNetwork names the interface with the longest prefix that has the address, or is "".
func (m machine) withNetwork(address netip.Addr, counts func(assigned) bool) (name string) {
	longest := -1
	for _, a := range m.own {
		if length, _ := a.Mask.Size(); length > longest && a.Contains(address.AsSlice()) && counts(a) {
			name, longest = a.ifname, length
		}
	}
	return name
}

func (m machine) isPort(link netlink.Link) bool { return m.topmost(link) != link }

// topmost is the highest bridge or bond of which a link is a port, or the link itself. A VRF only routes for its
// interfaces.
func (m machine) topmost(link netlink.Link) netlink.Link {
	for link != nil {
		master := m.byIndex(link.Attrs().MasterIndex)
		if master == nil || master.Type() == "vrf" {
			break
		}
		link = master
	}
	return link
}

func (m machine) byName(name string) netlink.Link {
	return m.find(func(l netlink.Link) bool { return l.Attrs().Name == name })
}

func (m machine) byIndex(index int) netlink.Link {
	return m.find(func(l netlink.Link) bool { return l.Attrs().Index == index })
}

func (m machine) find(is func(netlink.Link) bool) netlink.Link {
	if i := slices.IndexFunc(m.links, is); i >= 0 {
		return m.links[i]
	}
	return nil
}
