package fault

import (
	"context"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// These faults need a site with a gateway.

// NoRoute deletes a node's default route.
func NoRoute() Fault {
	return onEach(running("route del default"), func(ctx context.Context, s *site.Site, n *lab.Node) error { return s.AddDefaultRoute(ctx, n) })
}

// Tunnel is a VPN that takes the default route, and does not lead to the clients.
func Tunnel() Fault {
	const up = "tuntap add wg0 mode tun\naddress add 10.99.0.2/32 dev wg0\nlink set wg0 up\nroute add default dev wg0"
	return onEach(running(up), running("link del wg0"))
}

// SecondUplink moves the default route to a second card, which leads to the same gateway.
func SecondUplink() Fault {
	return secondCard(func(s *site.Site) peer { return s.Gateway })
}

// WrongCard moves the default route to a second card. Its router replies to ARP, and does not reach the clients.
func WrongCard() Fault {
	return secondCard(func(s *site.Site) peer { return s.Service })
}

// A peer is the host at the other end of a second card's cable.
type peer interface {
	lab.Host
	Do(func() error) error
}

func secondCard(peerIn func(*site.Site) peer) Fault {
	add := func(ctx context.Context, s *site.Site, n *lab.Node) error {
		router := peerIn(s)
		veth := netlink.NewVeth(netlink.NewLinkAttrs())
		veth.Name = n.Name + ".second"
		veth.PeerName = "eth2"
		veth.PeerNamespace = netlink.NsFd(n.Fd())
		if err := router.Do(func() error { return netlink.LinkAdd(veth) }); err != nil {
			return err
		}
		network := fmt.Sprintf("192.168.%d", 60+slices.Index(s.Nodes, n))
		if err := lab.IP(ctx, router, fmt.Sprintf("address add %s.1/24 dev %s\nlink set %[2]s up", network, veth.Name)); err != nil {
			return err
		}
		return lab.IP(ctx, n.Namespace, fmt.Sprintf("address add %s.2/24 dev eth2\nlink set eth2 up\nroute add default via %[1]s.1", network))
	}
	return onEach(add, running("link del eth2"))
}

// GatewayDown unplugs the gateway, whichever nodes are named.
func GatewayDown(_ context.Context, s *site.Site, _ ...*lab.Node) (End, error) {
	return s.Gateway.Port.Replug, s.Gateway.Port.Unplug()
}

func running(commands string) change {
	return func(ctx context.Context, _ *site.Site, n *lab.Node) error { return lab.IP(ctx, n.Namespace, commands) }
}
