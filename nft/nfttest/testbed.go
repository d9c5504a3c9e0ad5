package nfttest

import (
	"encoding/binary"
	"encoding/hex"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
)

// The hosts' own addresses.
const (
	NodeIP    = "192.168.56.11"
	ClientIP  = "192.168.56.1"
	NodeIP6   = "fd56::11"
	ClientIP6 = "fd56::1"
)

// NodeAddr is the node's own address.
func NodeAddr(v6 bool) netip.Addr { return Pick(v6, NodeIP, NodeIP6) }

// ClientAddr is the client's own address.
func ClientAddr(v6 bool) netip.Addr { return Pick(v6, ClientIP, ClientIP6) }

// SharedIP is the address that tests share.
func SharedIP(v6 bool) netip.Addr { return Pick(v6, "192.168.56.20", "fd56::20") }

// Pick returns the address of the family.
func Pick(v6 bool, ip4, ip6 string) netip.Addr {
	if v6 {
		return netip.MustParseAddr(ip6)
	}
	return netip.MustParseAddr(ip4)
}

// EachIP runs a test with IPv4 and with IPv6.
func EachIP(t *testing.T, test func(t *testing.T, v6 bool)) {
	t.Run("ip", func(t *testing.T) { test(t, false) })
	t.Run("ip6", func(t *testing.T) { test(t, true) })
}

// Testbed is a node and a client joined by a veth pair: eth1 is the node's end,
// c1 the client's. Every client address beyond 192.168.56.0/24 and fd56::/64
// lies behind the client.
type Testbed struct {
	T            testing.TB
	Node, Client *Namespace
	ClientMAC    net.HardwareAddr
	NodeMAC      net.HardwareAddr
	ClusterMAC   func(netip.Addr) net.HardwareAddr // that senders use
}

// NewTestbed makes a testbed that lives as long as the test.
func NewTestbed(t testing.TB) *Testbed {
	t.Helper()
	w := &Testbed{T: t, Node: New(t), Client: New(t), ClusterMAC: spec.DefaultMAC}
	Veth(w.Node, "eth1", w.Client, "c1")
	w.Addresses()
	w.ClientMAC = w.MAC(w.Client, "c1")
	w.NodeMAC = w.MAC(w.Node, "eth1")
	w.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		for _, ip := range []string{ClientIP, ClientIP6} {
			require.NoError(t, netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: net.ParseIP(ip), HardwareAddr: w.ClientMAC, State: netlink.NUD_PERMANENT}))
			require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.ParseIP(ip)}))
		}
	})
	w.Client.Do(func() {
		// Without it the client tells the node that it has no route to the hosts behind it.
		require.NoError(t, netlink.RouteAdd(&netlink.Route{Dst: &net.IPNet{IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)}, Type: unix.RTN_BLACKHOLE}))
	})
	return w
}

// Addresses gives both hosts their own addresses.
func (w *Testbed) Addresses() {
	w.Node.Address("eth1", NodeIP+"/24")
	w.Node.Address("eth1", NodeIP6+"/64")
	w.Client.Address("c1", ClientIP+"/24")
	w.Client.Address("c1", ClientIP6+"/64")
}

// Share gives the node the virtual IPs, for tests without a data plane that does.
func (w *Testbed) Share() {
	w.Node.Address("eth1", SharedIP(false).String()+"/32")
	w.Node.Address("eth1", SharedIP(true).String()+"/128")
}

// MAC returns the MAC of an interface.
func (w *Testbed) MAC(n *Namespace, ifname string) (mac net.HardwareAddr) {
	n.Do(func() {
		ifi, err := net.InterfaceByName(ifname)
		require.NoError(w.T, err)
		mac = ifi.HardwareAddr
	})
	return mac
}

// IsMember reports whether the node is in the multicast group of a MAC.
func (w *Testbed) IsMember(mac net.HardwareAddr) bool {
	w.T.Helper()
	file, group := "igmp", spec.GroupOf(mac).AsSlice()
	if spec.GroupOf(mac).Is6() {
		file += "6"
	} else { // as a number in the machine's byte order
		group = binary.NativeEndian.AppendUint32(nil, binary.BigEndian.Uint32(group))
	}
	return strings.Contains(strings.ToLower(w.Node.Net(file)), hex.EncodeToString(group))
}

// Believe writes an entry into the client's neighbour cache.
func (w *Testbed) Believe(a netip.Addr, mac net.HardwareAddr) {
	w.Client.Do(func() {
		link, err := netlink.LinkByName("c1")
		require.NoError(w.T, err)
		require.NoError(w.T, netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: a.AsSlice(), HardwareAddr: mac, State: netlink.NUD_REACHABLE}))
	})
}

// Loadable returns a list of rules as this kernel can load it. Some kernels have no expression
// "queue", but a target of xtables. nft prints that as "queue" or "xt target", and loads neither.
func Loadable(list string, queue spec.QueueKind) string {
	if queue == spec.QueueExpression {
		return list
	}
	return regexp.MustCompile(` (queue (num|to) \d+|xt target "NFQUEUE")`).ReplaceAllString(list, "")
}

// List is nft's listing of the node's ruleset.
func (w *Testbed) List() string {
	w.T.Helper()
	out, err := w.Node.NFT("", "list", "ruleset")
	if err != nil {
		w.T.Fatalf("nft list ruleset: %v\n%s", err, out)
	}
	return out
}

// Eventually is [testenv.Eventually].
func Eventually(t testing.TB, what string, met func() bool) {
	t.Helper()
	testenv.Eventually(t, what, met)
}

// Web is a service on tcp/80 and udp/80 of the virtual IP with 16 buckets.
func Web(v6 bool, own, inherit, drain hashmode.Set) spec.Service {
	name := "web"
	if v6 {
		name = "web6"
	}
	return spec.Service{
		Name: name, Address: SharedIP(v6), Interface: "eth1", MAC: spec.DefaultMAC(SharedIP(v6)),
		Hash:  hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: 16, Seed: 0x12345678},
		Ports: []spec.Port{{Protocol: spec.TCP, Number: 80}, {Protocol: spec.UDP, Number: 80}},
		Own:   own, TakenOver: inherit, Draining: drain,
	}
}

// ClientOf finds a client of Web behind the test's client whose packets to port 80,
// and whose packets without ports, are both in the bucket; skip passes over so many.
func ClientOf(v6 bool, spec hashmode.Spec, b hashmode.Bucket, skip int) netip.AddrPort {
	for i := uint32(1); ; i++ {
		addr := Remote(v6, i)
		if spec.SourceOnly().Bucket(netip.AddrPortFrom(addr, 0), 0) != b {
			continue
		}
		for port := uint16(1024); port < 2048; port++ {
			client := netip.AddrPortFrom(addr, port)
			if spec.Bucket(client, 80) != b {
				continue
			}
			if skip == 0 {
				return client
			}
			skip--
		}
	}
}

// Remote is one of the addresses behind the client.
func Remote(v6 bool, i uint32) netip.Addr {
	if v6 {
		a := netip.MustParseAddr("2001:db8::").As16()
		binary.BigEndian.PutUint32(a[12:], i)
		return netip.AddrFrom16(a)
	}
	var a [4]byte
	binary.BigEndian.PutUint32(a[:], 10<<24|i)
	return netip.AddrFrom4(a)
}
