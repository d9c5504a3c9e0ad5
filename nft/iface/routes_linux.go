package iface

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// routesBy lists the routes of a family that leave by an interface, in all tables.
func (s *Addresses) routesBy(index int, v6 bool) (routes []netlink.Route, err error) {
	family := netlink.FAMILY_V4
	if v6 {
		family = netlink.FAMILY_V6
	}
	err = s.links.RouteListFilteredIter(family, &netlink.Route{}, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		by := r.LinkIndex == index || slices.ContainsFunc(r.MultiPath, func(hop *netlink.NexthopInfo) bool { return hop.LinkIndex == index })
		if by && r.Type == unix.RTN_UNICAST {
			routes = append(routes, r)
		}
		return true
	})
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // a routing daemon may never rest
		return nil, fmt.Errorf("%w: list routes: %w", errUnread, err)
	}
	return routes, nil
}

// leadsToClients is false for the routes that come with a link-local address.
func leadsToClients(r netlink.Route) bool {
	return !r.Src.IsLinkLocalUnicast() && (r.Dst == nil || !r.Dst.IP.IsLinkLocalUnicast() && !r.Dst.IP.IsMulticast())
}

// keepingRoutes removes an IPv4 address of ours by a function. With the last address of an interface, the kernel
// deletes all its routes. keepingRoutes puts them back if the interface never had an address of its own.
func (s *Addresses) keepingRoutes(link *netlink.LinkAttrs, remove func() error) error {
	here, err := s.listOn(link.Index)
	s.known = nil
	if err != nil || s.had[side{link.Index, false}] || slices.ContainsFunc(here, func(a assigned) bool { return a.ip.Is4() && !a.shared() }) {
		return remove()
	}
	routes, _ := s.routesBy(link.Index, false) // the address has to go in any case
	if err := remove(); err != nil {
		return err
	}
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(b.Scope, a.Scope) }) // a gateway needs its route
	for _, r := range routes {
		r.Flags &= unix.RTNH_F_ONLINK // the other flags are the kernel's remarks
		if err := s.links.RouteAdd(&r); err != nil && !errors.Is(err, unix.EEXIST) {
			s.log.Warn("cannot restore a route that the kernel deleted with the last address of "+link.Name, "interface", link.Name, "route", r.String(), "error", err)
		}
	}
	return nil
}
