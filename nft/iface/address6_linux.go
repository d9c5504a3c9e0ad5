package iface

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	route "github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nlenc"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// metricMark marks shared IPv6 addresses, which have no label. The kernel keeps the metric and does
// not use it, because these addresses make no route. Package netlink cannot read or write it: this
// is why IPv6 has messages of its own here.
const metricMark = 7440

// list6 lists all IPv6 addresses. Those with the mark get the label that shared IPv4 addresses
// have.
func (s *Addresses) list6() ([]netlink.Addr, error) {
	answers, err := s.ask(route.Message{
		Header: route.Header{Type: unix.RTM_GETADDR, Flags: route.Request | route.Dump},
		Data:   addressHeader(0, 0),
	})
	if err != nil {
		return nil, err
	}
	var all []netlink.Addr
	for _, m := range answers {
		if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < unix.SizeofIfAddrmsg || m.Data[0] != unix.AF_INET6 { // a kernel without IPv6 lists the IPv4 addresses
			continue
		}
		a, err := parseAddress6(m.Data)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}

func parseAddress6(data []byte) (netlink.Addr, error) {
	a := netlink.Addr{Scope: int(data[3]), LinkIndex: int(nlenc.Uint32(data[4:8])), IPNet: &net.IPNet{Mask: net.CIDRMask(int(data[1]), 128)}}
	ad, err := route.NewAttributeDecoder(data[unix.SizeofIfAddrmsg:])
	if err != nil {
		return a, err
	}
	var local net.IP // only addresses of point-to-point links have it
	metric := uint32(0)
	for ad.Next() {
		switch ad.Type() {
		case unix.IFA_ADDRESS:
			a.IP = ad.Bytes()
		case unix.IFA_LOCAL:
			local = ad.Bytes()
		case unix.IFA_FLAGS:
			a.Flags = int(ad.Uint32())
		case unix.IFA_RT_PRIORITY:
			metric = ad.Uint32()
		}
	}
	if local != nil {
		a.IP = local
	}
	const want = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	if metric == metricMark && a.Flags&want == want {
		a.Label = labelSuffix[1:]
	}
	return a, ad.Err()
}

// put6 gives an interface a shared IPv6 address and the membership in the group of its MAC. It
// reports whether the address was missing. here are the addresses of the interface.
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

// assign6 gives an interface a shared address for some seconds, or renews it. Duplicate address
// detection is off, because it would fail on the second node. The address is deprecated from the
// start, so that the kernel does not choose it for the node's own connections. The node becomes a
// member of an address that is a multicast group.
func (s *Addresses) assign6(index int, addr netip.Addr, seconds uint32, renew bool) error {
	s.known = nil
	ae := route.NewAttributeEncoder()
	ae.Bytes(unix.IFA_LOCAL, addr.AsSlice())
	ae.Bytes(unix.IFA_ADDRESS, addr.AsSlice())
	flags := uint32(unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE)
	if addr.IsMulticast() {
		flags |= unix.IFA_F_MCAUTOJOIN
	}
	ae.Uint32(unix.IFA_FLAGS, flags)
	ae.Uint32(unix.IFA_RT_PRIORITY, metricMark)
	preferred, valid := nlenc.Uint32Bytes(0), nlenc.Uint32Bytes(seconds)
	ae.Bytes(unix.IFA_CACHEINFO, append(append(preferred, valid...), make([]byte, 8)...))
	attributes, err := ae.Encode()
	if err != nil {
		return err
	}
	how := route.Create | route.Excl
	if renew {
		how = route.Replace
	}
	_, err = s.ask(route.Message{
		Header: route.Header{Type: unix.RTM_NEWADDR, Flags: route.Request | route.Acknowledge | how},
		Data:   append(addressHeader(128, index), attributes...),
	})
	if err == nil && !renew && !addr.IsMulticast() {
		s.awaitRoute(addr)
	}
	return err
}

// routeWait is ten times what the kernel took on a busy machine.
const routeWait = 100 * time.Millisecond

// awaitRoute waits until packets to the address are for this host. The kernel adds that route in a
// worker, after its answer. Before, it would forward or drop the packets. An interface that is down
// gets no route, so the wait has a limit.
func (s *Addresses) awaitRoute(addr netip.Addr) {
	for deadline := time.Now().Add(routeWait); time.Now().Before(deadline); <-time.After(time.Millisecond) {
		routes, err := s.links.RouteGet(addr.AsSlice())
		if err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			return
		}
	}
}

// addressHeader is struct ifaddrmsg.
func addressHeader(length byte, index int) []byte {
	return append([]byte{unix.AF_INET6, length, 0, 0}, nlenc.Uint32Bytes(uint32(index))...)
}

// ask sends a message to the kernel's rtnetlink.
func (s *Addresses) ask(m route.Message) (answers []route.Message, err error) {
	err = s.ns.Do(func() error {
		c, err := route.Dial(unix.NETLINK_ROUTE, nil)
		if err != nil {
			return err
		}
		defer c.Close()
		answers, err = c.Execute(m)
		return err
	})
	return answers, err
}
