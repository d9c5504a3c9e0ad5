package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
	"earshot/hashmode"
	specpkg "earshot/nft/spec"
)

const (
	wayMulticast = "multicast, dropped"
	wayBeside    = "the same beside a unicast service"
	wayWas       = "the same after a change from unicast"
	wayRelayed   = "unicast, relayed"
	wayCopied    = "unicast, copied to all"
	wayDNAT      = "kernel DNAT"
)

func relayPart() part {
	return part{
		name:    "relay",
		doc:     "time in the kernel for a frame that mac_mode unicast relays, compared with DNAT",
		prepare: needRuleTools,
		run:     measureRelay,
		limit:   func(options) time.Duration { return time.Minute },
	}
}

// frameMAC is the MAC of the i-th node. That of each way is the first.
func frameMAC(i byte) specpkg.NodeMAC { return specpkg.NodeMAC{2, 0xea, 9, 0, i - 1, 1} }

func measureRelay(ctx context.Context, _ *environment) (t table, err error) {
	f, notes, err := newFrameLab(ctx, relayWays())
	if err != nil {
		return table{}, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	if _, err = f.measure(ctx); err == nil {
		err = f.checkAll()
	}
	if err != nil {
		return table{}, err
	}
	t = f.relayTable()
	t.Notes = append(t.Notes, notes...)
	return t, nil
}

func relayWays() []*frameWay {
	one := []netip.AddrPort{netip.AddrPortFrom(shared, framePort)}
	multicast := func(name string, change func([]specpkg.Service) []specpkg.Service) *frameWay {
		w := earshotWay(name, 1, 1)
		w.services, w.kinds = change(w.services), []frameKind{foreignFrames}
		return w
	}
	return []*frameWay{
		{name: wayIngressDrop, rules: dropAtIngress, to: one, kinds: []frameKind{foreignFrames}},
		multicast(wayMulticast, func(all []specpkg.Service) []specpkg.Service { return all }),
		multicast(wayBeside, func(all []specpkg.Service) []specpkg.Service {
			other := all[0]
			other.Name, other.Address, other.Relay = "other", shared.Prev(), relayOfThree(true)
			return append(all, other)
		}),
		multicast(wayWas, func(all []specpkg.Service) []specpkg.Service {
			all[0].Relay = relayOfThree(false)
			all[0].Relay.Unicast = false
			return all
		}),
		relayWay(wayRelayed, true), relayWay(wayCopied, false),
		{name: wayDNAT, base: wayIngressDrop, rules: dnatRules, to: one, kinds: []frameKind{knownFrames}, sendsOn: 1},
	}
}

// relayOfThree is that of the first of three nodes, with a full map or an empty one.
func relayOfThree(full bool) specpkg.Relay {
	r := specpkg.Relay{Self: frameMAC(1), Peers: []specpkg.NodeMAC{frameMAC(2), frameMAC(3)}, Unicast: true, Entry: true}
	r.Sole = map[specpkg.NodeMAC]hashmode.Set{}
	for b := 0; full && b < buckets; b++ {
		mac := frameMAC(byte(1 + b%frameNodes))
		sole := r.Sole[mac]
		sole.Add(hashmode.Bucket(b))
		r.Sole[mac] = sole
	}
	return r
}

// relayWay gets the frames of other nodes' buckets at its own MAC.
func relayWay(name string, full bool) *frameWay {
	w := earshotWay(name, 1, 1)
	own := w.owns
	w.owns = func(from, to netip.AddrPort) bool { return !own(from, to) }
	w.services[0].Relay, w.kinds, w.sendsOn = relayOfThree(full), []frameKind{knownFrames}, 1
	if !full {
		w.sendsOn = frameNodes - 1
	}
	return w
}

// dnatRules make the node a router that translates the virtual IP to one of two servers. It does not
// translate the source, and so sees only the clients' frames, as a relay does.
func dnatRules(ctx context.Context, n *lab.Namespace) error {
	err := n.Do(func() error {
		link, err := netlink.LinkByName(frameDevice)
		if err != nil {
			return err
		}
		for i := range byte(2) {
			mac := frameMAC(2 + i)
			err = errors.Join(err, netlink.NeighSet(&netlink.Neigh{
				LinkIndex: link.Attrs().Index, IP: net.IPv4(192, 168, 56, 12+i), HardwareAddr: mac[:], State: netlink.NUD_PERMANENT,
			}))
		}
		return errors.Join(err, netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 168, 56, 1)}))
	})
	return errors.Join(err, translate(ctx, n, frameDevice, shared, "", netip.MustParseAddr("192.168.56.12"), netip.MustParseAddr("192.168.56.13")))
}

// translate makes a host a balancer by DNAT. postrouting is a rule for what leaves.
func translate(ctx context.Context, n *lab.Namespace, device string, address netip.Addr, postrouting string, servers ...netip.Addr) error {
	var choices string
	for i, s := range servers {
		choices += fmt.Sprintf("%d : %s, ", i, s)
	}
	return errors.Join(
		n.Sysctl("net/ipv4/ip_forward", "1"), n.Sysctl("net/ipv4/conf/all/send_redirects", "0"), n.Sysctl("net/ipv4/conf/"+device+"/send_redirects", "0"),
		command(ctx, n, "nft", fmt.Sprintf(`table ip balancer {
	chain prerouting {
		type nat hook prerouting priority dstnat;
		ip daddr %s dnat to numgen inc mod %d map { %s}
	}
	chain postrouting {
		type nat hook postrouting priority srcnat;
		%s
	}
}
`, address, len(servers), choices, postrouting), "-f", "-"))
}

// sent returns how many frames the node has sent.
func (w *frameWay) sent() (n uint64, err error) {
	err = w.node.Do(func() error {
		link, err := netlink.LinkByName(frameDevice)
		if err != nil {
			return err
		}
		n = link.Attrs().Statistics.TxPackets
		return nil
	})
	return n, err
}

func (f *frameLab) relayTable() table {
	t := table{
		Columns: []column{{Name: "time", Unit: "ns"}, {Name: "÷ multicast", digits: 2}, {Name: "÷ DNAT", digits: 2}},
		Notes: []string{
			fmt.Sprintf("A frame of another node's client, minus the time of a drop at netdev ingress. Frames that are sent on include the sending over veth. Medians of %d rounds of %d frames; ratios are calculated for each round.", frameRounds, frameBurst),
			fmt.Sprintf("Three nodes. DNAT knows all its %d flows, and translates only the clients' direction. That is its best case.", knownPool),
		},
	}
	over := func(w *frameWay) (diffs []float64) {
		if w == nil {
			return nil
		}
		for i, ns := range w.took[w.kinds[0]] {
			diffs = append(diffs, ns-f.way(wayIngressDrop).took[foreignFrames][i])
		}
		return diffs
	}
	for _, w := range f.ways[1:] {
		ns := over(w)
		t.Rows = append(t.Rows, row{Name: w.name, Samples: ns, Values: []figure{figure(median(ns)), ratio(ns, over(f.way(wayMulticast))), ratio(ns, over(f.way(wayDNAT)))}})
	}
	return t
}
