package conn

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// This file finds the routing table in which the routes of an interface are.

// A VRF is a routing domain. The default one has no name, and the index 0.
type VRF struct {
	Name  string
	Index int // as the outgoing interface of a route look-up, it selects the table
	Table int
}

// VRFOf returns the VRF of the interface with an index. It is the default VRF if the kernel reports none.
func VRFOf(h *netlink.Handle, index int) VRF {
	if link, err := h.LinkByIndex(index); err == nil && link.Attrs().MasterIndex != 0 {
		master, _ := h.LinkByIndex(link.Attrs().MasterIndex)
		if v, ok := master.(*netlink.Vrf); ok {
			return VRF{v.Name, v.Index, int(v.Table)}
		}
	}
	return VRF{Table: unix.RT_TABLE_MAIN}
}
