package nft

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// ProbeRoute warns if replies to clients in the network of a virtual IP do not leave by its interface. The virtual IP
// brings no route of its own, so this concerns a virtual IP outside the node's networks.
func ProbeRoute(service string, vip netip.Prefix, iface string) []spec.Finding {
	network := vip.Masked()
	client := network.Addr().Next()
	if client == vip.Addr() {
		client = client.Next()
	}
	link, err := netlink.LinkByName(iface)
	if err != nil || !network.Contains(client) {
		return nil // Probe names a missing interface
	}
	var in, what string
	domain := conn.VRFOf(&netlink.Handle{}, link.Attrs().Index)
	if domain.Name != "" {
		in = " vrf " + domain.Name
	}
	switch routes, err := netlink.RouteGetWithOptions(client.AsSlice(), &netlink.RouteGetOptions{OifIndex: domain.Index}); {
	case errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EHOSTUNREACH): // a VRF often ends in a route "unreachable"
		what = fmt.Sprintf("this node has no route to %s, so clients in that network get no replies", network)
	case err == nil && len(routes) > 0 && routes[0].Type != unix.RTN_LOCAL && routes[0].LinkIndex != link.Attrs().Index:
		what = fmt.Sprintf("replies to clients in %s do not leave by %s", network, iface)
	default:
		return nil
	}
	return []spec.Finding{{
		Service: service, Severity: spec.Warn, What: what,
		Fix: fmt.Sprintf("run `sudo ip route add %s dev %s%s` on every node, and add the route to its network configuration", network, iface, in),
	}}
}

// ReplyRouteCommand is [spec.ReplyRouteCommand] for this machine's networks, and for the virtual IP's own.
func ReplyRouteCommand(vip netip.Prefix, iface string) string {
	networks := route.Networks(&netlink.Handle{}, vip.Addr())
	if !vip.IsSingleIP() && !slices.Contains(networks, vip.Masked()) {
		networks = append(networks, vip.Masked())
	}
	return spec.ReplyRouteCommand(vip.Addr(), iface, networks)
}

// DefaultSource is the address from which this machine reaches other networks by IPv4, if it has a route there.
func DefaultSource() netip.Addr { return route.DefaultSource(&netlink.Handle{}) }
