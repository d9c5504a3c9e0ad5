package frames

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// correctionGap keeps the requests to hosts below the rate that ARP inspection allows.
const correctionGap = 200 * time.Millisecond

// CorrectNeighbours gives the cluster MACs to the hosts that may have this node's own MAC for the virtual IPs. Some hosts
// ignore announcements, but each learns from a request for its own address. The gateways come first, and then the other
// neighbours, the most recent first. It returns when it has asked all, or ctx ends.
func CorrectNeighbours(ctx context.Context, ns *conn.Namespace, all []spec.Address) {
	type correction struct {
		a spec.Address
		p prober
	}
	var later []correction
	for _, in := range spec.OnePerNetwork(all) {
		var p prober
		var gateway netip.Addr
		var hosts []netip.Addr
		err := ns.Do(func() (err error) {
			p.ifi, err = net.InterfaceByName(in.Interface)
			if err != nil {
				return err
			}
			gateway, hosts = route.DefaultGateway(p.ifi, in.Addr.Is6()), neighboursOn(p.ifi.Index, in.Addr.Is6())
			p.conn, err = rawsock.Listen(p.ifi, 0, rawsock.AllOf())
			return err
		})
		if err != nil {
			continue // no host reaches this node there
		}
		defer p.conn.Close()
		here := slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return a.Interface != in.Interface || a.Addr.Is6() != in.Addr.Is6() })
		p.Addr = gateway
		for _, a := range here {
			if gateway.IsValid() {
				_ = p.askAs(a) // if the gateway goes on sending to this node, rule H8 finds that
			}
		}
		for _, p.Addr = range hosts {
			for _, a := range here {
				later = append(later, correction{a, p})
			}
		}
	}
	for _, c := range later {
		select {
		case <-ctx.Done():
			return
		case <-time.After(correctionGap):
			_ = c.p.askAs(c.a) // the host asks by itself when its connections stall
		}
	}
}

// neighboursOn lists the hosts that this node has exchanged packets with, the most recent first.
func neighboursOn(index int, v6 bool) (hosts []netip.Addr) {
	var all []netlink.Neigh
	_ = route.WithHandle(func(h *netlink.Handle) (err error) { // after an error there are none
		all, err = h.NeighList(index, netlink.FAMILY_ALL)
		return err
	})
	slices.SortStableFunc(all, func(a, b netlink.Neigh) int { return cmp.Compare(a.Used, b.Used) })
	for _, n := range all {
		ip, _ := netip.AddrFromSlice(n.IP)
		ip = ip.Unmap()
		if ip.IsValid() && ip.Is6() == v6 && len(n.HardwareAddr) > 0 && n.State != netlink.NUD_NOARP {
			hosts = append(hosts, ip)
		}
	}
	return hosts
}
