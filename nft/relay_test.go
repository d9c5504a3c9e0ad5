package nft

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

const toAll = "2* 3*"

// assertMap checks the map of nfttest.Unicast with one bucket of each kind.
func (r *relayFixture) assertMap() {
	r.T.Helper()
	r.assertPacketGoesTo("an own bucket", r.syn(1), "here")
	r.assertPacketGoesTo("a bucket of node 2", r.syn(5), "2")
	r.assertPacketGoesTo("a bucket of node 3", r.syn(9), "3")
	r.assertPacketGoesTo("a bucket of several nodes", r.syn(13), toAll+" here")
}

// Rule U1, for every kind of packet.
func TestRelayGoesByTheMapU1(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		r := newRelayFixture(t, nfttest.Unicast(v6))
		r.assertMap()
		if n, err := r.p.Packets(); err != nil || n[spec.Packets{Reason: spec.Relayed}] != 2 || n[spec.Packets{Reason: spec.Copied}] != 1 {
			t.Errorf("counted %v, %v", n, err)
		}
		client := r.client(5)
		r.assertPacketGoesTo("a datagram", nfttest.UDPTo(client, 80), "2")
		r.assertPacketGoesTo("a ping", nfttest.Echo(client, r.s.Address, 1, 1), "2")
		r.assertPacketGoesTo("a ping of an own bucket", nfttest.Echo(r.client(1), r.s.Address, 1, 1), "here")
		r.assertPacketGoesTo("a packet to another port", nfttest.UDPTo(client, 81), "2")
		options := r.syn(5)
		options.Options = true
		r.assertPacketGoesTo("a packet with options", options, "2")
		split := nfttest.UDPTo(client, 80)
		split.Fragments = 16
		r.assertPacketGoesTo("two fragments", split, toAll+" "+toAll)
		answer := nfttest.Packet{From: nfttest.ToShared(client, 80), To: client, Protocol: nfttest.TCP, Flags: nfttest.ACK}
		r.assertPacketGoesTo("an ICMP error", nfttest.TooBig(client.Addr(), answer), toAll)
		r.assertPacketGoesTo("a test frame", nfttest.Packet{From: client, To: nfttest.ToShared(client, 0), Protocol: spec.TestProtocol, Payload: []byte{0x1d, 0x10, 0x1d, 0x10}}, "")
		if v6 {
			r.assertPacketGoesTo("a neighbour solicitation", nfttest.Solicit(client, r.s.Address, r.ClientMAC), "here")
		}
		r.assertFramesGoTo("a foreign frame to the cluster MAC", r.syn(5).Frames(r.ClientMAC, r.s.MAC), "")
		r.assertFramesGoTo("an own frame to the cluster MAC", r.syn(13).Frames(r.ClientMAC, r.s.MAC), "here")

		rules, moved := r.handles(), nfttest.Unicast(v6)
		moved.Relay.Sole = map[spec.NodeMAC]hashmode.Set{nfttest.NodeMAC(3): hashmode.Range(4, 7)}
		r.apply(moved)
		r.assertPacketGoesTo("a bucket that has moved", r.syn(5), "3")
		r.assertPacketGoesTo("a bucket that has left the map", r.syn(9), toAll)
		r.assertPacketGoesTo("an own bucket that has left the map", r.syn(1), toAll+" here")
		sets := r.sets()
		require.NoError(t, r.planeWithLease(relayLease).Apply(r.ruleset()))
		if r.handles() != rules || r.sets() != sets {
			t.Error("a move, or the next agent, has rewritten rules or sets")
		}
	})
}

// The relay computes the bucket that the receiver does, also with many services and buckets.
func TestRelayInEveryHashMode(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		r := newRelayFixture(t, nfttest.Unicast(v6))
		var services []spec.Service
		for i, mode := range hashmode.Modes() {
			s := nfttest.Unicast(v6)
			s.Name, s.Hash.Mode, s.Hash.Buckets, s.Own = fmt.Sprint("s", i), mode, 1500, hashmode.Range(0, 499)
			s.Ports = []spec.Port{{Protocol: spec.UDP, Number: uint16(1000 * (i + 1)), Last: uint16(1000*(i+1) + 99)}}
			s.Relay.Sole = map[spec.NodeMAC]hashmode.Set{nfttest.NodeMAC(1): s.Own, nfttest.NodeMAC(2): hashmode.Range(500, 999), nfttest.NodeMAC(3): hashmode.Range(1000, 1499)}
			if mode == hashmode.SourceNet {
				s.Hash.Prefix = hashmode.DefaultPrefix(v6)
			}
			services = append(services, s)
		}
		require.NoError(t, r.p.Apply(spec.Ruleset{Index: 2, Services: services}))
		for _, s := range services {
			for i := range uint16(20) {
				client, port := netip.AddrPortFrom(nfttest.Remote(v6, 1+uint32(i)*1001), 2000+i), s.Ports[0].Number+i
				r.assertPacketGoesTo(string(s.Hash.Mode), nfttest.UDPTo(client, port), []string{"here", "2", "3"}[s.Hash.Bucket(client, port)/500])
			}
		}
	})
}

// Rule U2.
func TestFramesAreRelayedOnceU2(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		r := newRelayFixture(t, nfttest.Unicast(v6))
		r.assertFramesGoTo("a peer's frame", r.syn(5).Frames(macOf(3), r.NodeMAC), "")
		r.assertFramesGoTo("a peer's frame of a bucket with flows here", r.syn(13).Frames(macOf(3), r.NodeMAC), "here")
		// A device between the nodes has changed the source MAC. The copy must also be a valid packet.
		for _, f := range r.exchange(r.syn(13).Frames(r.ClientMAC, r.NodeMAC)...) {
			if bytes.Equal(f[:6], macOf(2)) {
				copy(f, r.NodeMAC)
				copy(f[6:], r.ClientMAC)
				r.assertFramesGoTo("a copy from an unknown MAC", [][]byte{f}, "here")
				return
			}
		}
		t.Error("there was no copy")
	})
}

// Rule U3, whether packets or transactions renew the lease.
func TestRelayTrustsItsMapOnlyUnderAnOrdinaryLeaseU3(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(*Plane, time.Time) error{"lease": (*Plane).Lease, "extend": (*Plane).Extend} {
		for _, packets := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " packets=", packets), func(t *testing.T) {
				r := newRelayFixture(t, nfttest.Unicast(false), func(r *relayFixture) {
					if !packets {
						r.link("lo", netlink.LinkSetDown)
					}
				})
				if !packets && r.p.KernelLease.LeaseProblem() == nil {
					t.Fatal("packets renew the lease")
				}
				for range 2 { // once for each slot
					r.lease(relayLease)
					r.assertMap()
				}
				require.NoError(t, restart(r.p, time.Now().Add(time.Hour)))
				r.assertPacketGoesTo("a foreign bucket during a restart", r.syn(5), toAll)
				r.assertPacketGoesTo("an own bucket during a restart", r.syn(1), toAll+" here")
				r.lease(relayLease)
				r.assertMap()
				require.NoError(t, r.p.EndLease())
				r.assertPacketGoesTo("a foreign bucket without a lease", r.syn(5), toAll)
				r.assertPacketGoesTo("an own bucket without a lease", r.syn(1), toAll)
			})
		}
	}
}

// Rules U5, U8 and U9.
func TestOnlyTheEntryTellsItsMACU5U8U9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := nfttest.Unicast(v6)
		r := newRelayFixture(t, s)
		r.awaitAnswers()
		announced := func() string { require.NoError(t, r.p.Announce([]spec.Service{r.s})); return r.told() }
		check := r.question(r.ClientMAC) // of an entry in the client's cache
		if copy(check, r.NodeMAC); v6 {
			check = nfttest.Solicit(netip.AddrPortFrom(netip.MustParseAddr("fd56::2"), 0), s.Address, r.ClientMAC).Frames(r.ClientMAC, r.NodeMAC)[0]
		}
		own := r.NodeMAC.String()
		assert.Equal(t, own, r.told(r.question(r.ClientMAC)), "a client asks the entry")
		assert.Equal(t, own, announced(), "the entry announces")
		assert.NotEmpty(t, r.exchange(check), "the entry does not confirm its MAC")

		s.Relay.Entry = false
		r.apply(s)
		assert.Equal(t, "", r.told(r.question(r.ClientMAC)), "a client asks another node")
		assert.Equal(t, "", announced(), "another node announces")
		assert.Equal(t, own, r.told(r.question(macOf(2))), "a peer asks")
		for _, f := range r.exchange(check) {
			if bytes.Equal(f[:6], r.ClientMAC) && (f[13] == 6 || len(f) > 54 && f[54] == 136) {
				t.Errorf("another node confirms its MAC: %x", f)
			}
		}

		s.Relay.Unicast, s.Relay.Sole = false, nil
		r.apply(s)
		assert.Equal(t, s.MAC.String(), r.told(r.question(r.ClientMAC)), "after a change to multicast")
		r.assertPacketGoesTo("a frame of a client that has not noticed", r.syn(5), toAll)
		r.assertFramesGoTo("a foreign frame to the cluster MAC", r.syn(5).Frames(r.ClientMAC, s.MAC), "")

		r.apply(nfttest.Unicast(v6))
		require.NoError(t, r.p.EndLease())
		assert.Equal(t, "", r.told(r.question(r.ClientMAC), r.question(macOf(2))), "without a lease")
	})
}

// Rule U7: the kernel announces all addresses of an interface on some events, here when it comes up.
func TestKernelAnnouncesNoUnicastAddressU7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := nfttest.Unicast(v6)
		s.Relay.Entry = false
		r := newRelayFixture(t, s)
		r.awaitAnswers()
		r.Node.Do(func() {
			require.NoError(t, os.WriteFile(map[bool]string{false: "/proc/sys/net/ipv4/conf/eth1/arp_notify", true: "/proc/sys/net/ipv6/conf/eth1/ndisc_notify"}[v6], []byte("1"), 0))
		})
		r.link("eth1", func(l netlink.Link) error {
			return errors.Join(netlink.LinkSetHardwareAddr(l, macOf(9)), netlink.LinkSetHardwareAddr(l, r.NodeMAC))
		})
		ownAnnounced := false
		nfttest.Eventually(t, "an announcement of the node's own address", func() bool {
			for _, f := range r.exchange() {
				ownAnnounced = ownAnnounced || nfttest.ClaimedMAC(f, nfttest.NodeAddr(v6)) != nil
				require.Nil(t, nfttest.ClaimedMAC(f, s.Address), "the node announces the shared address: %x", f)
			}
			return ownAnnounced
		})
	})
}

// Rule U7: a node that asks for a client's MAC does not do it from the virtual IP. The client's kernel
// takes the question, so its checksum is right.
func TestNodeAsksFromItsOwnAddressU7(t *testing.T) {
	t.Parallel()
	s := nfttest.Unicast(true)
	s.Own, s.Relay.Entry = hashmode.Range(0, 15), false
	r := newRelayFixture(t, s)
	r.awaitAnswers()
	r.link("eth1", func(l netlink.Link) error { // the change of the MAC may have removed the entry
		_ = netlink.NeighDel(&netlink.Neigh{LinkIndex: l.Attrs().Index, IP: nfttest.ClientAddr(true).AsSlice()})
		return nil
	})
	ping := nfttest.Echo(netip.AddrPortFrom(nfttest.ClientAddr(true), 0), s.Address, 1, 1).Frames(macOf(2), r.NodeMAC)
	nfttest.Eventually(t, "an answer to the client", func() (answered bool) {
		for _, f := range r.exchange(ping...) {
			if len(f) > 54 && f[20] == nfttest.ICMP6 && bytes.Equal(f[22:38], s.Address.AsSlice()) {
				if f[54] == 135 {
					t.Fatalf("the node asks from the shared address: %x", f)
				}
				answered = answered || f[54] == 129
			}
		}
		return answered
	})
}

// An agent that starts knows no node's MAC. It takes neither the entry's answer nor its announcement for a
// conflict. But it can ask who has the address, and whether a peer's kernel answers.
func TestEntryIsNoAddressConflict(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		r := newRelayFixture(t, nfttest.Unicast(v6))
		r.awaitAnswers()
		joining := nfttest.Unicast(v6)
		joining.Interface, joining.Relay = "c1", spec.Relay{Unicast: true}
		done := make(chan []spec.Finding)
		go r.Client.Do(func() { done <- Probe([]spec.Service{joining}) })
		for findings := []spec.Finding(nil); findings == nil; {
			select {
			case findings = <-done:
			case <-time.After(20 * time.Millisecond):
				require.NoError(t, r.p.Announce([]spec.Service{r.s}))
			}
			for _, f := range findings {
				assert.NotEqual(t, spec.Fail, f.Severity, "found %+v", f)
			}
		}
		nfttest.Eventually(t, "the entry's MAC", func() (found bool) {
			r.Client.Do(func() {
				mac, err := WhoHas("c1", r.s.Address)
				found = err == nil && bytes.Equal(mac, r.NodeMAC)
			})
			return found
		})

		s := nfttest.Unicast(v6)
		s.Relay.Entry, s.Relay.Peers, s.Relay.Sole = false, []spec.NodeMAC{spec.NodeMAC(r.ClientMAC)}, nil
		r.apply(s)
		joining.Relay = spec.Relay{Unicast: true, Self: spec.NodeMAC(r.ClientMAC), Peers: []spec.NodeMAC{s.Relay.Self}}
		about, err := spec.Addresses([]spec.Service{joining})
		require.NoError(t, err)
		peer := (&planeFixture{&nfttest.Testbed{T: t, Node: r.Client}}).plane().Network()
		r.exchange()
		nfttest.Eventually(t, "the answer of the other kernel", func() bool {
			require.NoError(t, peer.AskKernel(about))
			for _, f := range r.exchange() {
				if nfttest.ClaimedMAC(f, s.Address) != nil && f[0]&1 == 1 {
					t.Fatalf("the node answers to all hosts: %x", f)
				}
			}
			return peer.KernelAnswered()
		})
	})
}

func TestCopiesAreLimited(t *testing.T) {
	t.Parallel()
	r := newRelayFixture(t, nfttest.Unicast(false))
	client := r.client(5)
	split := nfttest.UDPTo(client, 80)
	split.Fragments = 16
	tooBig := nfttest.TooBig(client.Addr(), nfttest.Packet{From: nfttest.ToShared(client, 80), To: client, Protocol: nfttest.TCP})
	for _, c := range []struct {
		packet     nfttest.Packet
		rate, sent uint64
	}{{packet: split, rate: 20_000, sent: 20_000}, {packet: tooBig, rate: 1000, sent: 1000}} {
		frame, began := c.packet.Frames(r.ClientMAC, r.NodeMAC)[0], time.Now()
		before := r.dropped("copied to all nodes")
		for range c.sent {
			_, err := r.out.WriteTo(frame, &packet.Addr{HardwareAddr: r.NodeMAC})
			require.NoError(t, err)
		}
		copied := r.dropped("copied to all nodes") - before
		if most := float64(c.rate) * (0.11 + time.Since(began).Seconds()); copied == 0 || float64(copied) > most {
			t.Errorf("%d of %d frames were copied, want 1 to %.0f", copied, c.sent, most)
		}
	}
}

func TestRelayIsRepaired(t *testing.T) {
	t.Parallel()
	for _, damage := range []string{"flush ruleset", "flush map netdev earshot web_relay", "flush chain netdev earshot copy_eth1", "flush set netdev earshot _nodes_eth1"} {
		t.Run(damage, func(t *testing.T) {
			r := newRelayFixture(t, nfttest.Unicast(false))
			if out, err := r.Node.NFT(damage, "-f", "-"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			r.o = r.Observer()
			r.p.Resync()
			require.NoError(t, r.p.Apply(r.ruleset()))
			r.lease(relayLease)
			r.assertMap()
			r.assertFramesGoTo("a peer's frame", r.syn(5).Frames(macOf(3), r.NodeMAC), "")
			if r.p.Repairs() != 1 {
				t.Errorf("%d repairs", r.p.Repairs())
			}
		})
	}
}

// A machine that boots with saved rules copies to all. Its agent takes the rules over.
func TestSavedRelayRulesLoad(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		before := newRelayFixture(t, nfttest.Unicast(v6))
		require.NoError(t, before.p.EndLease())
		saved := "flush ruleset\n" + nfttest.Loadable(before.List(), before.p.QueueKind())
		r := newRelayFixture(t, nfttest.Unicast(v6))
		if out, err := r.Node.NFT(saved, "-f", "-"); err != nil {
			t.Fatalf("nft -f: %v\n%s", err, out)
		}
		r.assertPacketGoesTo("a frame after the boot", r.syn(5), toAll)
		r.p = r.planeWithLease(relayLease)
		r.apply(r.s)
		r.lease(relayLease)
		r.assertMap()
	})
}

func TestRelayBehindXDP(t *testing.T) {
	t.Parallel()
	nfttest.NeedXDP(t)
	r := newRelayFixture(t, nfttest.Unicast(false), func(r *relayFixture) { r.p.UseXDP() })
	require.NotZero(t, r.program(), "there is no XDP program")
	r.assertMap()
}

// The service's interface is a bridge whose frames meet the inet table first, as beside Docker. A port that
// comes later relays, too.
func TestRelayOnABridge(t *testing.T) {
	t.Parallel()
	loadBridgeFilter(t)
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := nfttest.Unicast(v6)
		s.Interface = "br0"
		r := newRelayFixture(t, s, func(r *relayFixture) {
			r.Node.Do(func() {
				for _, setting := range []string{"iptables", "ip6tables"} {
					err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-"+setting, []byte("1"), 0)
					if errors.Is(err, os.ErrNotExist) {
						t.Skip("this kernel does not filter what bridges pass on")
					}
					require.NoError(t, err)
				}
				require.NoError(t, netlink.LinkAdd(&netlink.Bridge{Name: "br0", HardwareAddr: r.NodeMAC, Flags: net.FlagUp}))
			})
			r.link("eth1", func(l netlink.Link) error {
				own, _ := netlink.ParseAddr(nfttest.NodeIP + "/24")
				own6, _ := netlink.ParseAddr(nfttest.NodeIP6 + "/64")
				return errors.Join(netlink.AddrDel(l, own), netlink.AddrDel(l, own6), netlink.LinkSetHardwareAddr(l, net.HardwareAddr{2, 0, 0, 0, 0, 9}))
			})
			r.Node.Address("br0", nfttest.NodeIP+"/24")
			r.Node.Address("br0", nfttest.NodeIP6+"/64")
		})
		changes := r.watch(r.p)
		r.link("eth1", func(l netlink.Link) error {
			return netlink.LinkSetMaster(l, &netlink.Bridge{Name: "br0"})
		})
		for !strings.Contains(r.rules(), "ingress_eth1") {
			r.next(changes)
			require.NoError(t, r.p.Apply(r.ruleset()))
		}
		r.lease(relayLease)
		r.awaitAnswers()
		r.assertMap()
		split := nfttest.UDPTo(r.client(1), 80)
		split.Fragments = 16
		r.assertPacketGoesTo("two fragments", split, toAll+" "+toAll+" here")
		client := r.client(5)
		test := nfttest.Packet{From: client, To: nfttest.ToShared(client, 0), Protocol: spec.TestProtocol, Payload: []byte{0x1d, 0x10, 0x1d, 0x10}}
		r.assertFramesGoTo("a peer's test frame", test.Frames(macOf(2), r.NodeMAC), "here")
		if out, err := r.Node.NFT("flush ruleset\n"+nfttest.Loadable(r.List(), r.p.QueueKind()), "-c", "-f", "-"); err != nil {
			t.Errorf("nft -f: %v\n%s", err, out)
		}
	})
}

func TestUnicastNeedsAnIPv6AddressOfTheNode(t *testing.T) {
	t.Parallel()
	r := newRelayFixture(t, nfttest.Unicast(true))
	r.link("eth1", func(l netlink.Link) error {
		nfttest.Eventually(t, "a link-local address", func() bool { return strings.Contains(r.Node.Net("if_inet6"), "fe80") })
		all, err := netlink.AddrList(l, netlink.FAMILY_V6)
		for _, a := range all {
			if !a.IP.IsMulticast() && !a.IP.Equal(r.s.Address.AsSlice()) {
				err = errors.Join(err, netlink.AddrDel(l, &a))
			}
		}
		return err
	})
	r.p.Resync()
	var partial *spec.PartialError
	if err := r.p.Apply(r.ruleset()); !errors.As(err, &partial) || !strings.Contains(err.Error(), "link-local") {
		t.Errorf("Apply: %v", err)
	}
}
