package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
)

// Segment is an Ethernet segment: a bridge in the switches' namespace. A veth pair connects each
// host to it.
type Segment struct {
	Name   string       // of the bridge, "service" or "cluster"
	Prefix netip.Prefix // the IPv4 network
	IPv6   netip.Prefix // the IPv6 network

	device   string // name of the hosts' interfaces in this segment
	number   byte   // in MAC addresses
	switches *Namespace
	ports    []*Port
	strict   bool // see SetStrict
}

// Port is a host's connection to a segment.
type Port struct {
	Device string           // the interface inside the host, "eth1"
	MAC    net.HardwareAddr // of the interface
	Addr   netip.Addr       // the host's own IPv4 address
	IPv6   netip.Addr

	segment    *Segment
	switchPort string // the switch's end of the cable
}

// newSegment creates the bridge. With snooping it also gets a querier, because without one a switch
// forwards all multicast.
func newSegment(fabric *Namespace, s Segment, snooping bool) (*Segment, error) {
	s.switches = fabric
	err := fabric.Do(func() error {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = s.Name
		bridge := &netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: &snooping}
		if err := netlink.LinkAdd(bridge); err != nil {
			return err
		}
		// With br_netfilter, each frame would pass the firewall of the switches' namespace.
		for _, family := range []string{"ip", "ip6", "arp"} {
			_ = writeSysctl("net/bridge/bridge-nf-call-"+family+"tables", "0") // only costs time
		}
		return netlink.LinkSetUp(bridge)
	})
	if err == nil && snooping {
		err = s.querier()
	}
	if err != nil {
		return nil, fmt.Errorf("make bridge %s: %w", s.Name, err)
	}
	return &s, nil
}

func (s *Segment) querier() error {
	return s.Set("multicast_querier", "1")
}

// Set writes a setting of the switch, such as "multicast_snooping".
func (s *Segment) Set(setting, value string) error {
	return s.switches.onThread(func() error { return writeSys(s.Name, "bridge/"+setting, value) })
}

// SetPort writes a setting of the switch's end of the cable, such as "multicast_router".
func (p *Port) SetPort(setting, value string) error {
	return p.segment.switches.onThread(func() error { return writeSys(p.switchPort, "brport/"+setting, value) })
}

// QuickQuerier restarts the switch's querier with short times: it asks every second, and an answer
// is valid for three.
func (s *Segment) QuickQuerier() error {
	for _, set := range [][2]string{
		{"multicast_query_interval", "100"}, // hundredths of a second
		{"multicast_query_response_interval", "100"},
		{"multicast_startup_query_interval", "100"},
		{"multicast_membership_interval", "300"},
		{"multicast_querier_interval", "300"},
		{"multicast_querier", "0"},
		{"multicast_querier", "1"},
	} {
		if err := s.Set(set[0], set[1]); err != nil {
			return fmt.Errorf("set %s of bridge %s: %w", set[0], s.Name, err)
		}
	}
	return nil
}

// connect connects a host. The last byte of its addresses is host.
func (s *Segment) connect(n *Namespace, host byte) (*Port, error) {
	p := s.BarePort(n.Name, host)
	if err := p.Attach(n); err != nil {
		return nil, err
	}
	if s.ports = append(s.ports, p); s.strict {
		if err := s.SetStrict(true); err != nil {
			return nil, err
		}
	}
	if err := n.Do(p.configure); err != nil {
		return nil, fmt.Errorf("configure %s of %s: %w", p.Device, n.Name, err)
	}
	return p, nil
}

// addVeth creates the veth pair. It runs in the switches' namespace.
func (p *Port) addVeth(n *Namespace) error {
	bridge, err := netlink.LinkByName(p.segment.Name)
	if err != nil {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = p.switchPort
	attrs.MasterIndex = bridge.Attrs().Index
	veth := netlink.NewVeth(attrs)
	veth.PeerName = p.Device
	veth.PeerHardwareAddr = p.MAC
	veth.PeerNamespace = netlink.NsFd(int(n.netns.Fd()))
	if err := netlink.LinkAdd(veth); err != nil {
		return err
	}
	return netlink.LinkSetUp(veth)
}

// configure sets the addresses and brings the interface up. It runs in the host's namespace. IPv6
// addresses can be used at once, without duplicate address detection.
func (p *Port) configure() error {
	prefixes := []netip.Prefix{netip.PrefixFrom(p.Addr, p.segment.Prefix.Bits())}
	_, err := os.Stat("/proc/sys/net/ipv6")
	hasIPv6 := err == nil // not with ipv6.disable=1
	if hasIPv6 {
		if err := writeSysctl("net/ipv6/conf/"+p.Device+"/accept_dad", "0"); err != nil {
			return err
		}
		prefixes = append(prefixes, netip.PrefixFrom(p.IPv6, p.segment.IPv6.Bits()))
	}
	link, err := netlink.LinkByName(p.Device)
	if err != nil {
		return err
	}
	for _, prefix := range prefixes {
		if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: ipNet(prefix)}); err != nil {
			return fmt.Errorf("add address %s: %w", prefix, err)
		}
	}
	if err := netlink.LinkSetUp(link); err != nil || !hasIPv6 {
		return err
	}
	return p.awaitCarrier(link)
}

// add adds an address to the interface.
func (p *Port) add(n *Namespace, prefix string) error {
	return n.Do(func() error {
		link, err := netlink.LinkByName(p.Device)
		if err != nil {
			return err
		}
		addr, err := netlink.ParseAddr(prefix)
		if err != nil {
			return err
		}
		return netlink.AddrAdd(link, addr)
	})
}

// awaitCarrier waits until the new link has its link-local address. That is the last step that the
// kernel does by itself.
func (p *Port) awaitCarrier(link netlink.Link) error {
	return Poll(context.Background(), time.Minute, func() error { // the kernel takes seconds if it is busy
		addrs, err := netlink.AddrList(link, netlink.FAMILY_V6)
		if err != nil {
			return err
		}
		for _, a := range addrs {
			if a.IP.IsLinkLocalUnicast() {
				return nil
			}
		}
		return fmt.Errorf("no link-local address on %s", p.Device)
	})
}

// setUp sets a link up or down.
func setUp(n *Namespace, name string, up bool) error {
	return n.Do(func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return fmt.Errorf("find link %s: %w", name, err)
		}
		if up {
			return netlink.LinkSetUp(link)
		}
		return netlink.LinkSetDown(link)
	})
}

func (p *Port) SwitchPort() string { return p.switchPort }

// Unplug sets the switch's end of the cable down, so that the host loses its carrier.
func (p *Port) Unplug() error { return setUp(p.segment.switches, p.switchPort, false) }

// Replug undoes Unplug.
func (p *Port) Replug() error { return setUp(p.segment.switches, p.switchPort, true) }

// withHost returns the address of a prefix whose last byte is host.
func withHost(p netip.Prefix, host byte) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	b[len(b)-1] = host
	a, _ := netip.AddrFromSlice(b) // cannot fail: the bytes are those of an address
	return a
}

// ipNet converts a prefix for the netlink package.
func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// Do calls f in the namespace of the switch.
func (s *Segment) Do(f func() error) error { return s.switches.Do(f) }

// Run runs a command in the switches' namespace.
func (s *Segment) Run(ctx context.Context, c Command) (Result, error) { return s.switches.Run(ctx, c) }
