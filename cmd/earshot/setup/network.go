package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"earshot/cmd/earshot/hint"
	"earshot/internal/container"
	"earshot/nft"
	"earshot/nft/spec"
)

// link is an interface with its networks.
type link struct {
	name     string
	networks []netip.Prefix // with this machine's own addresses
	// lone are addresses without a network, as DHCPv6 assigns them.
	lone []netip.Prefix
	// first is the address that `listen: NAME` would stand for.
	first netip.Addr
}

// links lists the interfaces, without loopback.
func links() ([]link, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	temporary := temporaryAddresses()
	var found []link
	for _, i := range all {
		addresses, err := i.Addrs()
		if err != nil || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		l := link{name: i.Name}
		own := sync.OnceValue(func() []netip.Addr { all, _ := nft.OwnAddresses(i.Index); return all })
		for _, a := range addresses {
			p, err := netip.ParsePrefix(a.String())
			if err != nil || p.Addr().IsLinkLocalUnicast() || p.Addr().IsMulticast() {
				continue
			}
			if p.IsSingleIP() && !slices.Contains(own(), p.Addr()) { // a virtual IP
				continue
			}
			l.first = cmp.Or(l.first, p.Addr())
			switch {
			case slices.Contains(temporary, p.Addr()):
			case p.IsSingleIP():
				l.lone = append(l.lone, p)
			default:
				l.networks = append(l.networks, p)
			}
		}
		found = append(found, l)
	}
	return found, nil
}

// temporaryAddresses are the IPv6 privacy addresses. They change every day, so no peer can rely on them.
func temporaryAddresses() (all []netip.Addr) {
	table, _ := os.ReadFile("/proc/net/if_inet6") // it is missing without IPv6
	for line := range strings.Lines(string(table)) {
		var raw []byte
		var index, length, scope, flags uint
		_, err := fmt.Sscanf(line, "%x %x %x %x %x", &raw, &index, &length, &scope, &flags)
		if ip, ok := netip.AddrFromSlice(raw); err == nil && ok && flags&unix.IFA_F_TEMPORARY != 0 {
			all = append(all, ip)
		}
	}
	return all
}

// lasting returns an address of this machine that stays, in place of a temporary one.
func lasting(all []link, own netip.Addr) netip.Addr {
	if !slices.Contains(temporaryAddresses(), own) {
		return own
	}
	if at, err := findPlace(all, own, ""); err == nil {
		return at.own.Addr()
	}
	return own
}

// place is where a machine meets an address: an interface, with the machine's own address there if it has one.
type place struct {
	iface string
	own   netip.Prefix
}

func (p place) String() string {
	if !p.own.IsValid() {
		return p.iface + ", on which this machine has no address"
	}
	return fmt.Sprintf("%s, on which this machine is %s", p.iface, p.own.Addr())
}

// placeNamed is findPlace for a name that the operator or another node has given. It may name a card below the
// interface.
func placeNamed(all []link, address netip.Addr, name string) (place, error) {
	if slices.ContainsFunc(all, func(l link) bool { return l.name == name }) {
		name = nft.InterfaceFor(address, name)
	}
	return findPlace(all, address, name)
}

// findPlace returns the interface whose network has the address, by the longest prefix. A name chooses
// one of several, or one that has no such network.
func findPlace(all []link, address netip.Addr, name string) (place, error) {
	var found []place
	var seen []string
	for _, l := range all {
		for _, p := range l.networks {
			if network := l.name + " " + p.Masked().String(); !slices.Contains(seen, network) {
				seen = append(seen, network)
			}
			switch {
			case p.Addr() == address:
				return place{}, hint.Add(fmt.Errorf("this machine has %s itself", address), l.freeHint(p))
			case name != "" && l.name != name || !p.Contains(address):
			case len(found) > 0 && found[0].own.Bits() > p.Bits():
			case len(found) > 0 && found[0].own.Bits() < p.Bits():
				found = []place{{l.name, p}}
			default:
				found = append(found, place{l.name, p})
			}
		}
	}
	switch {
	case len(found) == 0 && name != "":
		return placeOn(all, address, name)
	case len(found) == 0:
		err := hint.Misusef("no interface has a network with %s: there is %s", address, cmp.Or(strings.Join(seen, ", "), "none"))
		return place{}, hint.Add(err, "if the address is right, name the interface towards its clients: --interface NAME")
	case found[0].iface != found[len(found)-1].iface:
		err := hint.Misusef("%s is in the network of %s and of %s", address, found[0].iface, found[len(found)-1].iface)
		return place{}, hint.Add(err, "say which: --interface "+found[0].iface)
	}
	return found[0], nil
}

// placeOn is the place for an address outside the networks of an interface. The machine's own address
// is of the same family if it has one.
func placeOn(all []link, address netip.Addr, name string) (place, error) {
	i := slices.IndexFunc(all, func(l link) bool { return l.name == name })
	if i < 0 {
		return place{}, hint.Add(hint.Misusef("there is no interface %q", name), "`ip -br addr` lists the interfaces and their addresses")
	}
	own := slices.DeleteFunc(slices.Concat(all[i].networks, all[i].lone), func(p netip.Prefix) bool { return p.Addr() == address })
	hasNetwork := func(l link) bool {
		return slices.ContainsFunc(l.networks, func(p netip.Prefix) bool { return p.Contains(address) })
	}
	switch other := slices.IndexFunc(all, hasNetwork); {
	case len(own) == 0 && other >= 0:
		return place{}, hint.Add(hint.Misusef("%s has no address, and %s has the network of %s", name, all[other].name, address), "--interface "+all[other].name)
	case len(own) == 0:
		return place{iface: name}, nil
	}
	same := slices.IndexFunc(own, func(p netip.Prefix) bool { return p.Addr().Is4() == address.Is4() })
	return place{name, own[max(same, 0)]}, nil
}

// freeHint says how an address becomes free that this machine has. Without its only address in a network
// it could not be reached any more.
func (l link) freeHint(own netip.Prefix) string {
	for _, p := range l.networks {
		if p != own && p.Masked() == own.Masked() {
			return fmt.Sprintf("ip addr del %s dev %s; Earshot adds it itself", own, l.name)
		}
	}
	return "choose an address that no machine has: all nodes share it, and each keeps its own"
}

// otherAddress is where a node listens for the others if the clients' card has no address: where its default route
// leaves, or else at its first address. The bridges of containers and guests lead to no other machine.
func otherAddress(all []link) (netip.Addr, error) {
	var own []netip.Addr
	for _, l := range all {
		for _, p := range slices.Concat(l.networks, l.lone) {
			if !container.IsInnerInterface(l.name) {
				own = append(own, p.Addr())
			}
		}
	}
	if len(own) == 0 {
		return netip.Addr{}, hint.Add(errors.New("this machine has no address at which other nodes could reach it"), "give it one, on any interface")
	}
	if source := nft.DefaultSource(); slices.Contains(own, source) {
		return source, nil
	}
	return own[max(slices.IndexFunc(own, netip.Addr.Is4), 0)], nil
}

// sayRoutes is for a card without an address. It brings no route, and neither does the virtual IP. The probe of the kernel
// has named the route to the virtual IP's own network.
func (m Machine) sayRoutes(at place, vip netip.Prefix) {
	if !at.own.IsValid() && vip.IsSingleIP() {
		m.note("clients on "+at.iface+" need a route for their replies, on each node", "with their network: `sudo ip route add NETWORK/LENGTH dev "+at.iface+"`")
	}
	if !at.own.IsValid() {
		m.note("clients behind a router on "+at.iface+" need a route for their replies, on each node",
			"with the address of that router: `"+nft.ReplyRouteCommand(vip, at.iface)+"`; "+spec.StoreRoutes)
	}
}

// listenOn is the value of listen for an own address: the interface, if that is its first address.
func listenOn(all []link, own netip.Addr) string {
	for _, l := range all {
		if l.first == own {
			return l.name
		}
	}
	return own.String()
}
