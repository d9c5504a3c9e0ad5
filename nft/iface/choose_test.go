package iface

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/vishvananda/netlink"

	"earshot/nft/spec"
)

func TestWhichInterfaceANameStandsFor(t *testing.T) {
	attrs := func(index int, name string, master, parent int) netlink.LinkAttrs {
		return netlink.LinkAttrs{Index: index, Name: name, MasterIndex: master, ParentIndex: parent, NetNsID: -1, Flags: net.FlagRunning}
	}
	links := []netlink.Link{
		&netlink.Device{LinkAttrs: attrs(1, "eth0", 0, 0)}, &netlink.Vlan{LinkAttrs: attrs(2, "eth0.7", 0, 1)},
		&netlink.Device{LinkAttrs: attrs(3, "eth1", 4, 0)}, &netlink.Bond{LinkAttrs: attrs(4, "bond0", 5, 0)}, &netlink.Bridge{LinkAttrs: attrs(5, "br0", 0, 0)},
		&netlink.Device{LinkAttrs: attrs(6, "eth2", 7, 0)}, &netlink.Vrf{LinkAttrs: attrs(7, "blue", 0, 0)},
		&netlink.Device{Index: 8, Name: "eth3"},
	}
	for name, c := range map[string]struct {
		named     spec.InterfaceName
		addresses string // "NAME=PREFIX …"
		routed    bool
		want      string
	}{
		"it has the network":                {named: spec.InterfaceName{Name: "eth0"}, addresses: "eth2=10.0.0.3/25 eth0=10.0.0.2/24", want: "eth0"},
		"a bond in a bridge":                {named: spec.InterfaceName{Name: "eth1", Own: true}, addresses: "eth0=10.0.0.3/24 br0=10.0.0.2/24", want: "br0"},
		"a VLAN":                            {named: spec.InterfaceName{Name: "eth0", Own: true}, addresses: "eth0.7=10.0.0.2/24", want: "eth0.7"},
		"it is missing":                     {named: spec.InterfaceName{Name: "ens3"}, addresses: "eth2=10.0.0.2/24", want: "eth2"},
		"this node's choice is missing":     {named: spec.InterfaceName{Name: "br1", Own: true}, addresses: "eth2=10.0.0.2/24", want: "br1"},
		"a card without a cable":            {named: spec.InterfaceName{Name: "eth3"}, addresses: "eth2=10.0.0.2/24", want: "eth2"},
		"another node's name":               {named: spec.InterfaceName{Name: "eth0"}, addresses: "eth0=10.9.0.2/24 eth2=10.0.0.2/24", want: "eth2"},
		"this node's choice":                {named: spec.InterfaceName{Name: "eth0", Own: true}, addresses: "eth0=10.9.0.2/24 eth2=10.0.0.2/24", want: "eth0"},
		"a card without an address":         {named: spec.InterfaceName{Name: "eth0"}, addresses: "eth2=10.0.0.2/24", want: "eth0"},
		"a bridge that is not set up yet":   {named: spec.InterfaceName{Name: "eth1"}, want: "eth1"},
		"a bridge with a route, no address": {named: spec.InterfaceName{Name: "eth1"}, routed: true, want: "br0"},
		"a card in a VRF":                   {named: spec.InterfaceName{Name: "eth2"}, routed: true, want: "eth2"},
	} {
		m := machine{links: links, hasRoute: func(int, bool) bool { return c.routed }}
		for item := range strings.FieldsSeq(c.addresses) {
			ifname, text, _ := strings.Cut(item, "=")
			a, _ := netlink.ParseAddr(text)
			a.LinkIndex = m.byName(ifname).Attrs().Index
			m.own = append(m.own, assigned{Addr: *a, ip: netip.MustParsePrefix(text).Addr(), ifname: ifname})
		}
		assert.Equal(t, c.want, m.interfaceFor(netip.MustParseAddr("10.0.0.50"), c.named), name)
	}
}
