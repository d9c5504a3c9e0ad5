package nft

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// InterfaceFor returns the interface towards the clients of a virtual IP. That is the interface with the usual name,
// which comes from another node, unless the virtual IP is in the network of another interface here.
func (p *Plane) InterfaceFor(vip netip.Addr, usual string) string {
	family := netlink.FAMILY_V4
	if vip.Is6() {
		family = netlink.FAMILY_V6
	}
	addresses, _ := p.links.AddrList(nil, family) // without them the usual name is the best guess
	index := 0
	if link, err := p.links.LinkByName(usual); err == nil {
		index = link.Attrs().Index
	}
	best := 0
	longest := 0
	numbered := false
	for _, a := range addresses {
		length, all := a.Mask.Size()
		if length == all || a.Scope != unix.RT_SCOPE_UNIVERSE {
			continue
		}
		switch has := a.Contains(vip.AsSlice()); {
		case a.LinkIndex == index && has:
			return usual
		case a.LinkIndex == index:
			numbered = true
		case has && length > longest:
			best, longest = a.LinkIndex, length
		}
	}
	// An interface without an address is in no other network: it was chosen on purpose.
	if link, err := p.links.LinkByIndex(best); best != 0 && err == nil && (index == 0 || numbered) {
		return link.Attrs().Name
	}
	return usual
}
