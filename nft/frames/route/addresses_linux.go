package route

import (
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"

	"earshot/nft/conn"
)

// DefaultGateway returns the zero Addr if no default route leads through the interface.
func DefaultGateway(ifi *net.Interface, v6 bool) netip.Addr {
	family := netlink.FAMILY_V4
	if v6 {
		family = netlink.FAMILY_V6
	}
	defaults := &netlink.Route{LinkIndex: ifi.Index, Dst: nil, Table: conn.VRFOf(&netlink.Handle{}, ifi.Index).Table}
	routes, _ := netlink.RouteListFiltered(family, defaults, netlink.RT_FILTER_OIF|netlink.RT_FILTER_DST|netlink.RT_FILTER_TABLE)
	for _, r := range routes { // without routes there is no gateway
		if addr, ok := netip.AddrFromSlice(r.Gw); ok {
			return addr.Unmap()
		}
	}
	return netip.Addr{}
}

// LinkSource is the source address for IGMP or MLD. MLD needs a link-local one. Both allow the unspecified address.
func LinkSource(ifi *net.Interface, v6 bool) netip.Addr {
	return firstAddress(ifi, v6, func(a netip.Addr) bool { return !v6 || a.IsLinkLocalUnicast() })
}

// OwnAddress returns an address of the node itself of the same family, or the unspecified address.
func OwnAddress(ifi *net.Interface, shared netip.Addr) netip.Addr {
	return firstAddress(ifi, shared.Is6(), func(a netip.Addr) bool { return a != shared })
}

func firstAddress(ifi *net.Interface, v6 bool, suits func(netip.Addr) bool) netip.Addr {
	addrs, _ := ifi.Addrs() // without any, the unspecified address will do
	for _, have := range addrs {
		if n, ok := have.(*net.IPNet); ok {
			addr, _ := netip.AddrFromSlice(n.IP)
			addr = addr.Unmap()
			if addr.Is6() == v6 && suits(addr) {
				return addr
			}
		}
	}
	if v6 {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}
