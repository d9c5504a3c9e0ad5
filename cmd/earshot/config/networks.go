package config

import (
	"net"
	"net/netip"
	"slices"
)

// ownNetwork is an address of this machine, with its network and interface.
type ownNetwork struct {
	netip.Prefix
	iface string
}

type ownNetworks []ownNetwork

// findNetworks lists the addresses of this machine, without loopback.
func findNetworks() (all ownNetworks) {
	interfaces, _ := net.Interfaces() // without them a service must name its interface
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && i.Flags&net.FlagLoopback == 0 {
				all = append(all, ownNetwork{p, i.Name})
			}
		}
	}
	return all
}

// interfaceOf names the one interface with the longest prefix that has a virtual IP, or "".
func (all ownNetworks) interfaceOf(vip netip.Addr) string {
	name, longest := "", -1
	for _, n := range all {
		switch {
		case n.IsSingleIP() || !n.Contains(vip):
		case n.Bits() > longest:
			name, longest = n.iface, n.Bits()
		case n.Bits() == longest && n.iface != name:
			name = ""
		}
	}
	return name
}

func (all ownNetworks) has(address netip.Addr) bool {
	return slices.ContainsFunc(all, func(n ownNetwork) bool { return n.Addr() == address })
}
