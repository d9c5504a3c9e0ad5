package conntrack

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// localClients finds clients that only this node hears: this host, and its containers and virtual
// machines. No other node could take over their connections.
type localClients struct {
	links    *netlink.Handle
	guests   map[int]bool       // interfaces that lead only to guests, by index
	segments map[string]segment // by interface
}

// A segment is the network behind the interface of a service.
type segment struct {
	index    int // of the interface
	networks []netlink.Addr
	local    map[[16]byte]bool // the results so far: a client often has many connections
}

func (t *Table) localClients() localClients {
	links, _ := t.links.LinkList() // without it, guests count as other clients
	return localClients{links: t.links, guests: guestsAmong(links), segments: map[string]segment{}}
}

// guestsAmong returns the interfaces that lead only to guests of this host, by index.
func guestsAmong(links []netlink.Link) map[int]bool {
	guests := map[int]bool{}
	for _, l := range links {
		switch l.Type() {
		case "veth", "tun", "tuntap", "bridge":
			guests[l.Attrs().Index] = true
		}
	}
	for _, l := range links { // a bridge that also has a network card leads to others
		if !guests[l.Attrs().Index] {
			delete(guests, l.Attrs().MasterIndex)
		}
	}
	return guests
}

// has reports whether only this node hears a client of a service on the interface. Replies to other clients, too, may
// leave by another interface than the service's: through a router, or because both hosts are in a second network.
func (l localClients) has(client netip.Addr, ifname string) bool {
	s := l.segment(ifname)
	is, known := s.local[client.As16()]
	if !known {
		is = l.byRoute(client, s)
		s.local[client.As16()] = is
	}
	return is
}

func (l localClients) byRoute(client netip.Addr, s segment) bool {
	routes, err := l.links.RouteGet(client.AsSlice())
	if err != nil || len(routes) == 0 {
		return false
	}
	route := routes[0]
	if route.Type == unix.RTN_LOCAL {
		return true
	}
	return l.guests[route.LinkIndex] && route.LinkIndex != s.index && route.Gw == nil && route.Via == nil &&
		!slices.ContainsFunc(s.networks, func(a netlink.Addr) bool { return a.Contains(client.AsSlice()) })
}

func (l localClients) segment(ifname string) segment {
	if s, known := l.segments[ifname]; known {
		return s
	}
	var s segment
	if link, err := l.links.LinkByName(ifname); err == nil {
		networks, _ := l.links.AddrList(link, netlink.FAMILY_ALL) // none if it cannot be read
		s = segment{index: link.Attrs().Index, networks: networks}
	}
	s.local = map[[16]byte]bool{}
	l.segments[ifname] = s
	return s
}
