package iface

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// put6 gives an interface an IPv6 virtual IP and the membership in the group of its MAC. It reports whether the address
// was missing. here are the addresses of the interface.
func (s *Addresses) put6(link netlink.Link, a spec.Address, here []assigned) (added bool, err error) {
	s.join6(link, a, here)
	if slices.ContainsFunc(here, func(have assigned) bool { return have.ip == a.Addr }) {
		return false, nil
	}
	err = s.assign6(link.Attrs().Index, a.Addr, s.seconds(), false)
	if errors.Is(err, unix.EEXIST) {
		err = nil
	}
	return err == nil, err
}

// assign6 gives an interface a virtual IP for some seconds, or renews it. Duplicate address
// detection is off, because it would fail on the second node. The address is deprecated from the
// start, so that the kernel does not choose it for the node's own connections. The node becomes a
// member of an address that is a multicast group.
func (s *Addresses) assign6(index int, addr netip.Addr, seconds uint32, renew bool) error {
	flags := uint32(unix.IFA_F_NODAD)
	if addr.IsMulticast() {
		flags |= unix.IFA_F_MCAUTOJOIN
	}
	err := s.assign(request{index: index, local: addr, flags: flags, valid: seconds}, renew)
	if err == nil && !renew && !addr.IsMulticast() {
		s.awaitRoute(index, addr)
	}
	return err
}

// routeWait is ten times what the kernel took on a busy machine.
const routeWait = 100 * time.Millisecond

// awaitRoute waits until packets to the address are for this host. The kernel adds that route in a worker, after its
// reply. Until then it would forward or drop the packets. An interface that is down gets no route, so the wait has a
// limit.
func (s *Addresses) awaitRoute(index int, addr netip.Addr) {
	in := &netlink.RouteGetOptions{OifIndex: conn.VRFOf(s.links, index).Index}
	for deadline := time.Now().Add(routeWait); time.Now().Before(deadline); <-time.After(time.Millisecond) {
		routes, err := s.links.RouteGetWithOptions(addr.AsSlice(), in)
		if err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			return
		}
	}
}
