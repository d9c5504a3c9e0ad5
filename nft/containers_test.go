package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// answers reports whether an echo server answers at an address.
func answers(t *testing.T, from *nfttest.Namespace, network string, to netip.AddrPort) (ok bool) {
	t.Helper()
	from.Do(func() {
		conn, err := net.DialTimeout(network, to.String(), 500*time.Millisecond)
		if err != nil {
			return
		}
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(500*time.Millisecond)))
		_, err = conn.Write([]byte("hello"))
		require.NoError(t, err)
		_, err = io.ReadFull(conn, make([]byte, 5))
		ok = err == nil
	})
	return ok
}

// serveBack makes the node an echo server for UDP.
func (f *planeFixture) serveBack(at netip.AddrPort) {
	f.T.Helper()
	f.Node.Do(func() {
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		require.NoError(f.T, err)
		f.T.Cleanup(func() { conn.Close() })
		go func() {
			b := make([]byte, 100)
			for {
				n, from, err := conn.ReadFromUDPAddrPort(b)
				if errors.Is(err, net.ErrClosed) {
					return
				}
				_, _ = conn.WriteToUDPAddrPort(b[:n], from)
			}
		}()
	})
}

// container makes a host behind the node, on a network of its own.
func (f *planeFixture) container(v6 bool) *nfttest.Namespace {
	f.T.Helper()
	container := nfttest.New(f.T)
	nfttest.Veth(f.Node, "guests", container, "c2")
	gateway := nfttest.Pick(v6, "172.17.0.1", "fd17::1")
	bits := map[bool]string{false: "/24", true: "/64"}[v6]
	f.Node.Address("guests", gateway.String()+bits)
	container.Address("c2", nfttest.Pick(v6, "172.17.0.2", "fd17::2").String()+bits)
	container.Do(func() {
		link, err := netlink.LinkByName("c2")
		require.NoError(f.T, err)
		require.NoError(f.T, netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.AsSlice()}))
	})
	return container
}

// Only this node hears its own containers and virtual machines, so it answers them whatever their
// bucket is. It needs no lease for them.
func TestClientsBehindThisNode(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		container := f.container(v6)
		f.serveEcho()
		server := netip.AddrPortFrom(nfttest.SharedIP(v6), 80)
		for i, s := range []spec.Service{
			nfttest.InState(v6, "", 0), // every bucket is another node's
			nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, all16()),
		} {
			leased(t, p, uint64(i+1), s)
			if i == 0 {
				f.serveBack(server)
			}
			for _, network := range []string{"tcp", "udp"} {
				if !answers(t, container, network, server) {
					t.Errorf("%s, draining %q: a client behind this node is not answered", network, s.Draining)
				}
				if answers(t, f.Client, network, server) {
					t.Errorf("%s, draining %q: another node's client is answered", network, s.Draining)
				}
			}
		}
		leased(t, p, 3, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		endLease(t, p)
		for _, network := range []string{"tcp", "udp"} {
			assert.True(t, answers(t, container, network, server), "%s: a client behind this node needs a lease", network)
			if answers(t, f.Client, network, server) {
				t.Errorf("%s: a client of the network is answered without a lease", network)
			}
		}
	})
}

// A node may hear a frame by two interfaces, as with macvlan beside its parent. It answers once.
func TestAFrameThatTwoInterfacesHear(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		nfttest.Veth(f.Node, "eth2", f.Client, "c2")
		leased(t, f.plane(), 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		o := f.Observer()
		datagram := nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, 3, 0), 80)
		before, _ := o.Counters()
		second, _ := f.RawOn(f.Client, "c2")
		mac := f.ClusterMAC(datagram.To.Addr())
		_, err := second.WriteTo(datagram.Frames(f.ClientMAC, mac)[0], &packet.Addr{HardwareAddr: mac})
		require.NoError(t, err)
		o.Passed(datagram)
		if after, _ := o.Counters(); after-before != 1 {
			t.Errorf("%d of the same packet by two interfaces were taken", after-before)
		}
	})
}

// redirect sends packets for one port to another port of the node, as firewalls do.
func (f *planeFixture) redirect(v6 bool, from, to uint16) {
	f.T.Helper()
	family := nftables.TableFamilyIPv4
	if v6 {
		family = nftables.TableFamilyIPv6
	}
	f.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(f.T, err)
		table := c.AddTable(&nftables.Table{Name: "others", Family: family})
		chain := c.AddChain(&nftables.Chain{
			Name: "redirects", Table: table, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: unix.NFT_REG_1}, nfttest.Equal(unix.IPPROTO_TCP),
			nfttest.Load(expr.PayloadBaseTransportHeader, 2, 2), nfttest.Equal(binary.BigEndian.AppendUint16(nil, from)...),
			&expr.Immediate{Register: unix.NFT_REG_1, Data: binary.BigEndian.AppendUint16(nil, to)},
			&expr.Redir{RegisterProtoMin: unix.NFT_REG_1},
		}})
		require.NoError(f.T, c.Flush())
	})
}

// A firewall may translate ports. The address and port that the client knows decide: a service
// behind another port answers only its own buckets. REDIRECT brings connections to the node's own
// address to the first address of the interface, which is the shared one: they answer all clients.
func TestTranslatedPorts(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, tc := range map[string]struct {
			own    hashmode.Set
			leased bool
		}{
			"own":     {own: all16(), leased: true},
			"foreign": {own: hashmode.Set{}, leased: true},
			"silent":  {own: all16(), leased: false},
		} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				p := f.plane()
				f.serveEcho()
				s := nfttest.Web(v6, tc.own, hashmode.Set{}, hashmode.Set{})
				s.Ports = []spec.Port{{Protocol: spec.TCP, Number: 8080}}
				leased(t, p, 1, s)
				f.redirect(v6, 8080, 80)
				if !tc.leased {
					endLease(t, p)
				}
				if got, want := answers(t, f.Client, "tcp", netip.AddrPortFrom(nfttest.SharedIP(v6), 8080)), name == "own"; got != want {
					t.Errorf("the service is answered: %v", got)
				}
				if !answers(t, f.Client, "tcp", netip.AddrPortFrom(nfttest.NodeAddr(v6), 8080)) {
					t.Error("the node's own address is not answered")
				}
			})
		}
	})
}

// No output hook sees what a server in a container sends. Without a lease it is silent all the
// same.
func TestAServerInAContainer(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	container := nfttest.New(t)
	nfttest.Veth(f.Node, "guests", container, "c2")
	f.Node.Address("guests", "172.17.0.1/24")
	container.Address("c2", "172.17.0.2/24")
	container.Do(func() {
		link, err := netlink.LinkByName("c2")
		require.NoError(t, err)
		require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.IPv4(172, 17, 0, 1)}))
	})
	f.publish(netip.MustParseAddrPort("172.17.0.2:80"))
	leased(t, p, 1, ownAll())
	var server *net.UDPConn
	container.Do(func() {
		var err error
		server, err = net.ListenUDP("udp", &net.UDPAddr{Port: 80})
		require.NoError(t, err)
	})
	defer server.Close()
	f.Client.Do(func() {
		client, err := net.Dial("udp", netip.AddrPortFrom(nfttest.SharedIP(false), 80).String())
		require.NoError(t, err)
		defer client.Close()
		_, err = client.Write([]byte("hello"))
		require.NoError(t, err)
		require.NoError(t, server.SetReadDeadline(time.Now().Add(5*time.Second)))
		_, from, err := server.ReadFromUDPAddrPort(make([]byte, 9))
		require.NoError(t, err)
		heard := func() bool {
			_, err := server.WriteToUDPAddrPort([]byte("news"), from)
			require.NoError(t, err)
			require.NoError(t, client.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
			_, err = client.Read(make([]byte, 9))
			return err == nil
		}
		assert.True(t, heard(), "the server is not heard")
		endLease(t, p)
		assert.False(t, heard(), "the server is heard without a lease")
	})
}

// publish sends UDP packets for the virtual IP to a container.
func (f *planeFixture) publish(to netip.AddrPort) {
	f.Node.Do(func() {
		require.NoError(f.T, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
		c, err := nftables.New()
		require.NoError(f.T, err)
		table := c.AddTable(&nftables.Table{Name: "others", Family: nftables.TableFamilyIPv4})
		chain := c.AddChain(&nftables.Chain{
			Name: "published", Table: table, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: unix.NFT_REG_1}, nfttest.Equal(unix.IPPROTO_UDP),
			nfttest.Load(expr.PayloadBaseNetworkHeader, 16, 4), nfttest.Equal(nfttest.SharedIP(false).AsSlice()...),
			&expr.Immediate{Register: unix.NFT_REG_1, Data: to.Addr().AsSlice()},
			&expr.Immediate{Register: unix.NFT_REG_2, Data: binary.BigEndian.AppendUint16(nil, to.Port())},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: unix.NFT_REG_1, RegProtoMin: unix.NFT_REG_2},
		}})
		require.NoError(f.T, c.Flush())
	})
}

// An interface may have several names. The rules know only the first.
func TestAnotherNameOfAnInterface(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkAddAltName(link, "enp3s0"))
	})
	s := ownAll()
	s.Interface = "enp3s0"
	err := p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{s}})
	var partial *spec.PartialError
	if !errors.As(err, &partial) || !errors.Is(err, spec.ErrNoInterface) {
		t.Errorf("got %v", err)
	}
	t.Log(err)
}

// A program of the node that connects to a port which is published at the virtual IP has that address as its source.
func TestTheNodeFindsAContainerFromTheVirtualIP(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		container := f.container(v6)
		leased(t, f.plane(), 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		server := netip.AddrPortFrom(nfttest.Pick(v6, "172.17.0.2", "fd17::2"), 80).String()
		container.Do(func() {
			l, err := net.Listen("tcp", server)
			require.NoError(t, err)
			t.Cleanup(func() { l.Close() })
		})
		f.Node.Do(func() {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: nfttest.SharedIP(v6).AsSlice()}, Timeout: 10 * time.Second}
			conn, err := d.Dial("tcp", server)
			require.NoError(t, err)
			conn.Close()
		})
	})
}

// Such a program needs no lease (I4). Nothing else that the node begins from the virtual IP may leave without one.
func TestTheNodeReachesItsContainerWithoutALease(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		container := f.container(v6)
		vip, inside := nfttest.SharedIP(v6), nfttest.Pick(v6, "172.17.0.2", "fd17::2")
		family := map[bool]string{false: "ip", true: "ip6"}[v6]
		_, err := f.Node.NFT(fmt.Sprintf(`table %s engine { chain out { type nat hook output priority -100;
			tcp dport 80 dnat to %s; udp dport 80 dnat to %[2]s; udp dport 81 dnat to %s; }; }`, family, inside, nfttest.ClientAddr(v6)), "-f", "-")
		require.NoError(t, err)
		container.Do(func() {
			l, err := net.Listen("tcp", netip.AddrPortFrom(inside, 80).String())
			require.NoError(t, err)
			t.Cleanup(func() { l.Close() })
		})
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		endLease(t, p)
		f.Node.Do(func() {
			from, err := net.ListenUDP("udp", &net.UDPAddr{IP: vip.AsSlice()})
			require.NoError(t, err)
			defer from.Close()
			for to, want := range map[netip.AddrPort]error{
				netip.AddrPortFrom(vip, 80):    nil,
				netip.AddrPortFrom(vip, 81):    unix.EPERM, // that leads to the clients' network
				netip.AddrPortFrom(inside, 82): unix.EPERM, // that may be a client behind another interface
			} {
				_, err = from.WriteToUDPAddrPort([]byte("hello"), to)
				assert.ErrorIs(t, err, want, "to %s", to)
			}
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: vip.AsSlice()}, Timeout: 20 * time.Second}
			conn, err := d.Dial("tcp", netip.AddrPortFrom(vip, 80).String())
			require.NoError(t, err)
			conn.Close()
		})
	})
}
