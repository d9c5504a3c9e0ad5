package route

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// routeTimeout is how long the kernel may take to reply to a request about routes or links.
const routeTimeout = 5 * time.Second

// WithHandle runs f with a netlink socket of the present namespace.
func WithHandle(f func(*netlink.Handle) error) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.SetSocketTimeout(routeTimeout); err != nil {
		return err
	}
	return f(h)
}

// remoteHost stands for a client in any other network. It is only looked up, and no packet goes there.
// Sites often block or route the ranges for documentation, so these are the last public addresses.
func remoteHost(like netip.Addr) net.IP {
	if like.Is6() {
		return net.ParseIP("3ffd:ffff::1")
	}
	return net.IPv4(223, 255, 255, 1)
}

// replyRoute returns the route of a reply from a virtual IP on an interface to a remote client; nil if there
// is none. A look-up follows the rules of policy routing, which a list of the main table would not.
func replyRoute(h *netlink.Handle, from spec.Address, index int) (*netlink.Route, error) {
	return routeTo(h, remoteHost(from.Addr), replyOptions(h, from, index))
}

func replyOptions(h *netlink.Handle, from spec.Address, index int) *netlink.RouteGetOptions {
	return &netlink.RouteGetOptions{SrcAddr: replySource(h, from, index), OifIndex: conn.VRFOf(h, index).Index}
}

// routeTo returns nil if there is no route.
func routeTo(h *netlink.Handle, host net.IP, options *netlink.RouteGetOptions) (*netlink.Route, error) {
	routes, err := h.RouteGetWithOptions(host, options)
	for _, none := range []error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL} { // also prohibit and blackhole
		if errors.Is(err, none) {
			return nil, nil
		}
	}
	if err != nil || len(routes) == 0 {
		return nil, err
	}
	return &routes[0], nil
}

// replySource returns the source for the look-up. IPv4 has no route from an address that the node lacks, so a standby
// uses another address of the interface.
func replySource(h *netlink.Handle, from spec.Address, index int) net.IP {
	virtual := net.IP(from.Addr.AsSlice())
	if !from.Single() || from.Addr.Is6() {
		return virtual
	}
	own, _ := h.AddrList(&netlink.Device{Index: index}, netlink.FAMILY_V4) // without any, the kernel chooses
	var source net.IP
	for _, a := range own {
		if a.IP.Equal(virtual) {
			return virtual
		}
		if source == nil || a.Contains(virtual) {
			source = a.IP
		}
	}
	return source
}

// FiltersRequests reports whether rp_filter drops the requests of hosts whose replies go this way.
func FiltersRequests(to spec.Address, way spec.Way) bool {
	const off, strict = "0", "1"
	if way == spec.WayDirect || to.Addr.Is6() {
		return false
	}
	mode := off
	for _, name := range []string{"all", to.Interface} {
		text, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/rp_filter") // an interface that is gone gets no requests
		mode = max(mode, strings.TrimSpace(string(text)))
	}
	return mode == strict || mode != off && way == spec.WayNone
}

// linkIndex is 0 for an interface that is missing.
func linkIndex(h *netlink.Handle, name string) int {
	link, err := h.LinkByName(name)
	if err != nil {
		return 0
	}
	return link.Attrs().Index
}

// ForReplies reports how replies from a virtual IP leave for a remote client.
func ForReplies(from spec.Address) (found spec.ReplyRoute, _ error) {
	err := WithHandle(func(h *netlink.Handle) error {
		index := linkIndex(h, from.Interface)
		r, err := replyRoute(h, from, index)
		switch {
		case r == nil:
			found.Way = spec.WayNone
		case r.LinkIndex == index:
			found.Way = spec.WayDirect
		default:
			found, err = judgeDetour(h, from, index, r)
		}
		return err
	})
	return found, err
}

// judgeDetour describes a route that does not leave by the interface with the index.
func judgeDetour(h *netlink.Handle, from spec.Address, index int, r *netlink.Route) (spec.ReplyRoute, error) {
	other, err := h.LinkByIndex(r.LinkIndex)
	if err != nil {
		return spec.ReplyRoute{}, err
	}
	found := spec.ReplyRoute{Way: spec.WayOtherNetwork, By: other.Attrs().Name}
	if len(other.Attrs().HardwareAddr) != len(spec.NodeMAC{}) {
		found.Way = spec.WayTunnel
	}
	// A second port in the clients' network, such as Wi-Fi beside Ethernet, leads to the same router.
	addresses, _ := h.AddrList(other, netlink.FAMILY_ALL)
	sameNetwork := slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.Contains(from.Addr.AsSlice()) })
	// Of several next hops, the look-up has chosen one by chance.
	own, _ := h.RouteGetWithOptions(remoteHost(from.Addr), &netlink.RouteGetOptions{OifIndex: index, FIBMatch: true})
	multipath := len(own) > 0 && slices.ContainsFunc(own[0].MultiPath, func(hop *netlink.NexthopInfo) bool { return hop.LinkIndex == r.LinkIndex })
	if found.Way == spec.WayOtherNetwork && (sameNetwork || multipath) {
		return spec.ReplyRoute{Way: spec.WayDirect}, nil
	}
	found.Overrides = len(own) > 0 && own[0].LinkIndex == index
	found.Networks = Networks(h, from.Addr)
	return found, nil
}

// mostRouted keeps a printed command readable on a node with a routing daemon.
const mostRouted = 16

// Networks lists where the main table leads, in the family of an address: the connected networks first, and the widest
// among equals. It leaves out the default route, and the two halves by which a VPN overrides that.
func Networks(h *netlink.Handle, like netip.Addr) (all []netip.Prefix) {
	family, routed := netlink.FAMILY_V4, []netip.Prefix(nil)
	if like.Is6() {
		family = netlink.FAMILY_V6
	}
	_ = h.RouteListFilteredIter(family, &netlink.Route{}, 0, func(r netlink.Route) bool { // those that it could list are worth naming
		p, err := netip.ParsePrefix(r.Dst.String())
		switch {
		case err != nil, p.Bits() <= 1, p.Addr().IsLinkLocalUnicast(), r.Type != unix.RTN_UNICAST:
		case r.Gw == nil:
			all = append(all, p)
		default:
			routed = append(routed, p)
		}
		return len(all)+len(routed) < 1000
	})
	widest := func(a, b netip.Prefix) int { return cmp.Or(a.Bits()-b.Bits(), a.Addr().Compare(b.Addr())) }
	slices.SortFunc(all, widest)
	slices.SortFunc(routed, widest)
	return slices.Compact(append(all, routed[:min(len(routed), mostRouted)]...))
}

// DefaultSource is the address from which this machine reaches other networks by IPv4, if it has a route there.
func DefaultSource(h *netlink.Handle) (source netip.Addr) {
	if r, _ := routeTo(h, remoteHost(netip.IPv4Unspecified()), nil); r != nil {
		source, _ = netip.AddrFromSlice(r.Src)
	}
	return source.Unmap()
}

// GatewayOn returns the gateway for replies from a virtual IP, and the node's own address towards
// it. Both are zero if the route does not lead through the interface.
func GatewayOn(ifi *net.Interface, virtual spec.Address) (gateway, own netip.Addr) {
	_ = WithHandle(func(h *netlink.Handle) error { // after an error there is no gateway
		r, err := replyRoute(h, virtual, ifi.Index)
		if r == nil || r.LinkIndex != ifi.Index || r.Gw == nil {
			return err
		}
		to, err := h.RouteGetWithOptions(r.Gw, &netlink.RouteGetOptions{OifIndex: ifi.Index})
		if len(to) > 0 {
			gateway, _ = netip.AddrFromSlice(r.Gw)
			own, _ = netip.AddrFromSlice(to[0].Src)
		}
		return err
	})
	// A request from the virtual IP would put this node's MAC into the gateway's cache.
	gateway, own = gateway.Unmap(), own.Unmap()
	if own == virtual.Addr || gateway.Is6() != virtual.Addr.Is6() {
		return netip.Addr{}, netip.Addr{}
	}
	return gateway, own
}

// A Link is an interface, whether it runs an XDP program, and whether it is a bridge.
type Link struct {
	*net.Interface
	XDP, Bridge bool
}

// FindLink returns the interface with a name.
func FindLink(name string) (l Link, err error) {
	err = WithHandle(func(h *netlink.Handle) error {
		found, err := h.LinkByName(name)
		if err != nil {
			return fmt.Errorf("find interface %s: %w", name, err)
		}
		a := found.Attrs()
		l = Link{&net.Interface{Index: a.Index, Name: a.Name, MTU: a.MTU, HardwareAddr: a.HardwareAddr}, a.Xdp != nil && a.Xdp.Attached, found.Type() == "bridge"}
		return nil
	})
	return l, err
}

// RepliesBy returns the hosts to which replies from a virtual IP leave by an interface. With an empty name, it returns
// the hosts to which there is no route.
func RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) (found []netip.Addr, err error) {
	err = WithHandle(func(h *netlink.Handle) error {
		wanted := linkIndex(h, ifname)
		takes := func(r *netlink.Route) bool { return r == nil && ifname == "" || r != nil && r.LinkIndex == wanted }
		found, err = hostsByRoute(h, from, hosts, takes)
		return err
	})
	return found, err
}

// Routed returns the hosts to which replies from a virtual IP go through a router.
func Routed(from spec.Address, hosts []netip.Addr) (found []netip.Addr, err error) {
	err = WithHandle(func(h *netlink.Handle) error {
		found, err = hostsByRoute(h, from, hosts, func(r *netlink.Route) bool { return r != nil && (r.Gw != nil || r.Via != nil) })
		return err
	})
	return found, err
}

// hostsByRoute returns the hosts whose replies take a chosen route. That is nil for a host without one.
func hostsByRoute(h *netlink.Handle, from spec.Address, hosts []netip.Addr, chosen func(*netlink.Route) bool) (found []netip.Addr, _ error) {
	options := replyOptions(h, from, linkIndex(h, from.Interface))
	for _, host := range hosts {
		r, err := routeTo(h, host.AsSlice(), options)
		if err != nil {
			return nil, err
		}
		if chosen(r) && !host.IsLinkLocalUnicast() {
			found = append(found, host)
		}
	}
	return found, nil
}
