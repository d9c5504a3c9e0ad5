package iface

import (
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Not every kernel has bonds and VLANs, so these are only described.
func TestStealthMACAboveABond(t *testing.T) {
	attrs := func(index int, name string, parent, master int) netlink.LinkAttrs {
		return netlink.LinkAttrs{Index: index, Name: name, ParentIndex: parent, MasterIndex: master, NetNsID: -1}
	}
	links := []netlink.Link{
		&netlink.Bond{LinkAttrs: attrs(2, "alb", 0, 0), Mode: netlink.BOND_MODE_BALANCE_ALB},
		&netlink.Vlan{LinkAttrs: attrs(3, "alb.7", 2, 4)},
		&netlink.Bridge{LinkAttrs: attrs(4, "br7", 0, 0)},
		&netlink.Bond{LinkAttrs: attrs(5, "backup", 0, 0), Mode: netlink.BOND_MODE_ACTIVE_BACKUP},
		&netlink.Veth{LinkAttrs: attrs(6, "veth", 2, 0)},
	}
	ip := nfttest.SharedIP(false)
	for i, link := range links {
		found := probeBonds(spec.Address{Addr: ip, MAC: spec.StealthMAC(ip)}, link, links)
		if warns := len(found) == 1 && strings.Contains(found[0].What, "bond alb "); warns != (i < 3) {
			t.Errorf("%s: %+v", link.Attrs().Name, found)
		}
		if found := probeBonds(spec.Address{Addr: ip, MAC: spec.DefaultMAC(ip)}, link, links); len(found) > 0 {
			t.Errorf("%s with a multicast MAC: %+v", link.Attrs().Name, found)
		}
	}
}
