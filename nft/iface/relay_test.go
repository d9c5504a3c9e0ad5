package iface

import (
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

// No virtual interface has LRO, and not every kernel has bonds, so these interfaces are made up.
func TestRelayObstaclesAreFoundBelowTheInterface(t *testing.T) {
	attrs := func(index int, name string, master, parent int) netlink.LinkAttrs {
		return netlink.LinkAttrs{Index: index, Name: name, MasterIndex: master, ParentIndex: parent, NetNsID: -1}
	}
	for _, c := range []struct {
		mode     netlink.BondMode
		lro, fix string
	}{
		{netlink.BOND_MODE_802_3AD, "", ""},
		{netlink.BOND_MODE_ACTIVE_BACKUP, "eth9", ""},
		{netlink.BOND_MODE_ACTIVE_BACKUP, "bond0", ""},
		{netlink.BOND_MODE_ACTIVE_BACKUP, "eth0", "ethtool -K eth0 lro off"},
		{netlink.BOND_MODE_ACTIVE_BACKUP, "bond0.7", "ethtool -K bond0.7 lro off"},
		{netlink.BOND_MODE_BALANCE_ALB, "", "active-backup"},
		{netlink.BOND_MODE_BALANCE_TLB, "", "active-backup"},
	} {
		vlan := &netlink.Vlan{LinkAttrs: attrs(4, "bond0.7", 0, 3)}
		links := []netlink.Link{
			&netlink.Device{LinkAttrs: attrs(2, "eth0", 3, 0)}, &netlink.Bond{LinkAttrs: attrs(3, "bond0", 0, 0), Mode: c.mode},
			vlan, &netlink.Device{LinkAttrs: attrs(5, "eth9", 0, 0)},
		}
		found := relayObstacles(vlan, links, func(name string) bool { return name == c.lro })
		if c.fix == "" && len(found) > 0 || c.fix != "" && (len(found) != 1 || !strings.Contains(found[0].Fix, c.fix)) {
			t.Errorf("%+v: found %+v", c, found)
		}
	}
}
