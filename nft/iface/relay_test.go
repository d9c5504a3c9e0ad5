package iface

import (
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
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

// card answers as the driver of a card with LRO and one other offload does.
func card(flags *uint32, changeable uint32) ethtool {
	return func(_ string, words []uint32) error {
		switch words[0] {
		case unix.ETHTOOL_GFEATURES:
			words[2], words[4] = changeable, *flags
		case unix.ETHTOOL_GFLAGS:
			words[1] = *flags
		case unix.ETHTOOL_SFLAGS:
			*flags = words[1]
		}
		return nil
	}
}

func TestLROIsTurnedOffUnlessItIsFixed(t *testing.T) {
	const other = 1 << 8
	for changeable, want := range map[uint32]uint32{flagLRO: other, 0: other | flagLRO} {
		flags := uint32(other | flagLRO)
		driver := card(&flags, changeable)
		if fixed := driver.fixedLRO("eth0"); fixed != (changeable == 0) || flags&flagLRO == 0 {
			t.Errorf("a probe finds it fixed: %v, and leaves the flags %x", fixed, flags)
		}
		if was, is := driver.turnOffLRO("eth0"); !was || is != (changeable == 0) || flags != want {
			t.Errorf("it was %v and is %v, with the flags %x", was, is, flags)
		}
	}
}
