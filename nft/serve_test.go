package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A client learns the cluster MAC and is served over TCP. The node's own connections do not use the
// virtual IP.
func TestServing(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		t.Run("multicast", func(t *testing.T) { serving(t, service) })
		t.Run("stealth", func(t *testing.T) { serving(t, stealthy(service)) })
	})
}

// serveEcho makes the node an echo server at TCP port 80.
func (f *planeFixture) serveEcho() {
	f.T.Helper()
	f.Node.Do(func() {
		l, err := net.Listen("tcp", ":80") // both families, as most servers do
		require.NoError(f.T, err)
		f.T.Cleanup(func() { l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(c, c); c.Close() }()
			}
		}()
	})
}

func serving(t *testing.T, service spec.Service) {
	f := newPlaneFixture(t)
	p := f.plane()
	v6 := service.Address.Is6()
	sources := f.sources()
	leased(t, p, 1, service)
	f.forgetClient()
	f.serveEcho()
	var client net.Conn
	f.Client.Do(func() {
		var err error
		client, err = net.DialTimeout("tcp", netip.AddrPortFrom(service.Address, 80).String(), 5*time.Second)
		require.NoError(t, err)
		_, err = client.Write([]byte("hello"))
		require.NoError(t, err)
		_, err = io.ReadFull(client, make([]byte, 5))
		require.NoError(t, err)
	})
	if mac := f.neighbour(service.Address); mac != service.MAC.String() {
		t.Errorf("the client learned %s", mac)
	}
	f.Node.Do(func() {
		c, err := net.Dial("udp", netip.AddrPortFrom(nfttest.ClientAddr(v6), 9).String())
		require.NoError(t, err)
		defer c.Close()
		if got := c.LocalAddr().(*net.UDPAddr).AddrPort().Addr(); got != nfttest.NodeAddr(v6) {
			t.Errorf("own connections come from %s", got)
		}
	})
	f.assertFlowCounts(p, service, client)
	f.probeNeighbour(service)
	if got := sources(); got[service.MAC.String()] || !got[f.NodeMAC.String()] {
		t.Errorf("frames came from %v", got)
	}
}

// sources returns a function that lists the MACs from which frames have come since.
func (f *planeFixture) sources() func() map[string]bool {
	f.T.Helper()
	conn, _ := f.Raw()
	return func() map[string]bool {
		macs := map[string]bool{}
		require.NoError(f.T, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
		for {
			_, from, err := conn.ReadFrom(make([]byte, 2000))
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return macs
			}
			require.NoError(f.T, err)
			macs[from.(*packet.Addr).HardwareAddr.String()] = true
		}
	}
}

// probeNeighbour makes the client check the MAC that it knows.
func (f *planeFixture) probeNeighbour(s spec.Service) {
	f.T.Helper()
	f.Client.Do(func() {
		require.NoError(f.T, os.WriteFile("/proc/sys/net/"+ipVersion(s.Address)+"/neigh/c1/delay_first_probe_time", []byte("0"), 0))
		link, err := netlink.LinkByName("c1")
		require.NoError(f.T, err)
		require.NoError(f.T, netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: s.Address.AsSlice(), HardwareAddr: s.MAC, State: netlink.NUD_STALE}))
		c, err := net.Dial("udp", netip.AddrPortFrom(s.Address, 9).String())
		require.NoError(f.T, err)
		defer c.Close()
		_, err = c.Write([]byte("anybody there?"))
		require.NoError(f.T, err)
	})
	nfttest.Eventually(f.T, "reachability confirmed", func() bool {
		n := f.entry(s.Address)
		return n.State == netlink.NUD_REACHABLE && n.HardwareAddr.String() == s.MAC.String()
	})
}

// A node that does not know the MAC of a client asks for it before it answers. The client must not
// learn the node's own MAC from that question: it would send all its frames only to this node.
func TestNeighbourRequestsHideTheNodesMAC(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, f.plane(), 1, service)
		f.Believe(service.Address, service.MAC)
		f.forgetClient()
		f.Client.Do(func() {
			c, err := net.DialTimeout("tcp", netip.AddrPortFrom(service.Address, 80).String(), 5*time.Second)
			require.NoError(t, err)
			require.NoError(t, c.Close())
		})
		if mac := f.neighbour(service.Address); mac != service.MAC.String() {
			t.Errorf("the client learned %s", mac)
		}
	})
}

// forgetClient removes the client from the node's neighbour cache.
func (f *planeFixture) forgetClient() {
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(f.T, err)
		for _, ip := range []string{nfttest.ClientIP, nfttest.ClientIP6} {
			require.NoError(f.T, netlink.NeighDel(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: net.ParseIP(ip)}))
		}
	})
}

func (f *planeFixture) neighbour(a netip.Addr) string { return f.entry(a).HardwareAddr.String() }

// entry returns what the client's neighbour cache has for an address.
func (f *planeFixture) entry(a netip.Addr) (entry netlink.Neigh) {
	f.Client.Do(func() {
		link, err := netlink.LinkByName("c1")
		require.NoError(f.T, err)
		all, err := netlink.NeighList(link.Attrs().Index, netlink.FAMILY_ALL)
		require.NoError(f.T, err)
		for _, n := range all {
			if n.IP.String() == a.String() {
				entry = n
			}
		}
	})
	return entry
}

// assertFlowCounts follows a connection: active, half closed, half closed without its conntrack entry,
// gone.
func (f *planeFixture) assertFlowCounts(p *Plane, service spec.Service, client net.Conn) {
	t := f.T
	t.Helper()
	from := client.LocalAddr().(*net.TCPAddr).AddrPort()
	bucket := service.Hash.Bucket(from, 80)
	count := func() string {
		flows, err := p.Flows([]spec.Service{service, other()})
		require.NoError(t, err)
		return fmt.Sprint(flows)
	}
	formatted := func(c spec.FlowCount) string {
		m := map[string]map[hashmode.Bucket]spec.FlowCount{service.Name: {bucket: c}, "all-ports": {}}
		if c == (spec.FlowCount{}) {
			m[service.Name] = map[hashmode.Bucket]spec.FlowCount{}
		}
		return fmt.Sprint(m)
	}
	require.Equal(t, formatted(spec.FlowCount{Active: 1}), count(), "active")
	f.Node.Do(func() { require.NoError(t, flushConntrack()) })
	require.Equal(t, formatted(spec.FlowCount{Active: 1}), count(), "active, without conntrack")
	require.NoError(t, client.(*net.TCPConn).Close())
	nfttest.Eventually(t, "gone: "+formatted(spec.FlowCount{}), func() bool { return count() == formatted(spec.FlowCount{}) })
}

func flushConntrack() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) } // both families

// Two services share an address. The first by name decides about ports that none of them has (rule
// P22).
func TestServicesOfOneAddressP22(t *testing.T) { nfttest.EachIP(t, servicesOfOneAddress) }

func servicesOfOneAddress(t *testing.T, v6 bool) {
	f := newPlaneFixture(t)
	p := f.plane()
	none := hashmode.Set{}
	a := nfttest.Web(v6, hashmode.NewSet(1), none, none)
	a.Name, a.Ports = "a", []spec.Port{{Protocol: spec.TCP, Number: 80}}
	b := nfttest.Web(v6, hashmode.NewSet(2), none, none)
	b.Name, b.Ports, b.Hash.Seed = "b", []spec.Port{{Protocol: spec.TCP, Number: 443}, {Protocol: spec.UDP, Number: 53}, {Protocol: spec.SCTP, Number: 36412}}, 77
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{b, a, other()}}))
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	o := f.Observer()
	all, err := spec.Addresses([]spec.Service{b, a})
	require.NoError(t, err)
	for i := range 300 {
		client := netip.AddrPortFrom(nfttest.Remote(v6, 1<<16+uint32(i)), uint16(2000+i))
		for _, k := range []spec.Port{{Protocol: spec.TCP, Number: 80}, {Protocol: spec.TCP, Number: 443}, {Protocol: spec.UDP, Number: 53}, {Protocol: spec.TCP, Number: 22}, {Protocol: spec.UDP, Number: 80}, {Protocol: spec.SCTP, Number: 36412}, {Protocol: spec.SCTP, Number: 80}, {Protocol: nfttest.ICMP, Number: 0}} {
			p := nfttest.Packet{From: client, To: nfttest.ToShared(client, k.Number), Protocol: uint8(k.Protocol), Flags: nfttest.SYN}
			if k.Protocol == nfttest.ICMP {
				p = nfttest.Echo(client, a.Address, 1, 1)
			}
			service, spec := all[0].Decider(uint8(k.Protocol), k.Number)
			want := service.Own.Has(spec.Bucket(client, k.Number))
			if got := o.Passed(p) == 1; got != want {
				t.Fatalf("%s from %s: passed is %v, want %v by %s", k.Protocol, client, got, want, service.Name)
			}
		}
	}
}

// A frame to the MAC of another host stays that host's.
func TestFramesToOtherHosts(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll())
	o := f.Observer()
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.SetPromiscOn(link))
	})
	mine := nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 3, 0), 4711)
	before, _ := o.Counters()
	f.sendTo(net.HardwareAddr{2, 0, 0, 0, 0, 9}, mine)
	o.Passed(mine)
	if after, _ := o.Counters(); after-before != 1 {
		t.Fatalf("%d packets of one to another host and one to the cluster MAC were taken", after-before)
	}
}

func (f *planeFixture) sendTo(mac net.HardwareAddr, p nfttest.Packet) {
	f.T.Helper()
	conn, _ := f.Raw()
	for _, frame := range p.Frames(f.ClientMAC, mac) {
		_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: mac})
		require.NoError(f.T, err)
	}
}

// SYN-ACKs do not leave from buckets that were given away, during the drain or after it (rule P17).
func TestSYNACKsLeaveOnlyFromOwnBucketsP17(t *testing.T) {
	t.Parallel()
	none, three := hashmode.Set{}, hashmode.NewSet(3)
	for name, tc := range map[string]struct {
		service spec.Service
		stays   bool
	}{
		"drain":   {service: nfttest.Web(false, all16().Minus(three), none, three), stays: true},
		"foreign": {service: nfttest.Web(false, all16().Minus(three), none, none), stays: true},
		"inherit": {service: nfttest.Web(false, all16().Minus(three), three, none), stays: false},
		"own":     {service: nfttest.Web(false, all16(), none, none), stays: false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			f.Serve()
			leased(t, p, 1, ownAll())
			o := f.Observer()
			if o.Passed(nfttest.TCPTo80(nfttest.ClientOf(false, ownAll().Hash, 3, 0), nfttest.SYN)) != 1 {
				t.Fatal("SYN did not pass")
			}
			require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{tc.service}}))
			require.NoError(t, p.Barrier())
			dropped := func() uint64 { return f.dropped("SYN-ACK: another node's bucket") }
			if tc.stays {
				// The kernel sends its SYN-ACK again after a second.
				nfttest.Eventually(t, "a dropped SYN-ACK", func() bool { return dropped() > 0 })
				return
			}
			if o.Passed(nfttest.TCPTo80(nfttest.ClientOf(false, ownAll().Hash, 3, 1), nfttest.SYN)) != 1 || dropped() > 0 {
				t.Errorf("%d SYN-ACKs of its own were dropped", dropped())
			}
		})
	}
}

// dropped counts the packets that rules with a comment have dropped.
func (f *planeFixture) dropped(comment string) uint64 { return f.droppedIn(comment, families()...) }

func (f *planeFixture) droppedIn(comment string, in ...nftables.TableFamily) (packets uint64) {
	f.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(f.T, err)
		for _, family := range in {
			chains, err := c.ListChainsOfTableFamily(family)
			require.NoError(f.T, err)
			for _, ch := range chains {
				rules, err := c.GetRules(ch.Table, ch)
				require.NoError(f.T, err)
				for _, r := range rules {
					if text, _ := userdata.GetString(r.UserData, userdata.TypeComment); !strings.HasPrefix(text, comment) {
						continue
					}
					for _, e := range r.Exprs {
						if n, ok := e.(*expr.Counter); ok {
							packets += n.Packets
						}
					}
				}
			}
		}
	})
	return packets
}
