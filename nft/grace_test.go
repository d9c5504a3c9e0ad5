package nft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// graced is Web with a grace, and with all buckets in one state.
func graced(v6 bool, state string) spec.Service {
	var none hashmode.Set
	s := nfttest.Web(v6, none, none, none)
	switch s.Grace = true; state {
	case "own":
		s.Own = all16()
	case "spared":
		s.Own, s.Spared = all16(), all16()
	case "inherit":
		s.TakenOver = all16()
	case "take":
		s.TakingOver = all16()
	case "drain":
		s.Draining = all16()
	case "fenced":
		s.Draining, s.Fenced = all16(), all16()
	}
	return s
}

// A connPair has both ends of a connection to the virtual IP.
type connPair struct{ client, server net.Conn }

// connected also leaves the listener open. It is bound to the virtual IP.
func (f *planeFixture) connected(v6 bool) (c connPair) {
	at := netip.AddrPortFrom(nfttest.SharedIP(v6), 80).String()
	var listener net.Listener
	var err error
	f.Node.Do(func() { listener, err = net.Listen("tcp", at) })
	require.NoError(f.T, err)
	f.Client.Do(func() { c.client, err = net.DialTimeout("tcp", at, time.Minute) })
	require.NoError(f.T, err)
	c.server, err = listener.Accept()
	require.NoError(f.T, err)
	f.T.Cleanup(func() { c.client.Close(); c.server.Close(); listener.Close() })
	return c
}

// talk has the client speak first.
func (c connPair) talk(t *testing.T) {
	t.Helper()
	for _, way := range [][2]net.Conn{{c.client, c.server}, {c.server, c.client}} {
		_, err := way[0].Write([]byte("x"))
		require.NoError(t, errors.Join(err, way[1].SetReadDeadline(time.Now().Add(20*time.Second))))
		_, err = io.ReadFull(way[1], make([]byte, 1))
		require.NoError(t, err)
	}
}

func (c connPair) flow() spec.Flow {
	return spec.Flow{Protocol: spec.TCP, Client: netip.MustParseAddrPort(c.client.LocalAddr().String()), Server: netip.MustParseAddrPort(c.client.RemoteAddr().String())}
}

// forgetNeighbours has both hosts ask for each other's MAC again.
func (f *planeFixture) forgetNeighbours() {
	for _, host := range []*nfttest.Namespace{f.Node, f.Client} {
		host.Do(func() {
			all, err := netlink.NeighList(0, netlink.FAMILY_ALL)
			require.NoError(f.T, err)
			for _, n := range all {
				_ = netlink.NeighDel(&n) // some are the kernel's own
			}
		})
	}
}

func TestOpenConnectionsNeedNoLeaseG2(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p, o, s := f.plane(), f.Observer(), graced(v6, "own")
		f.forward(v6, true) // with the egress rules
		leased(t, p, 1, s)
		c, from := f.connected(v6), nfttest.ClientOf(v6, s.Hash, 3, 0)
		data := f.Handshake(o, from)
		o.Passed(nfttest.UDPTo(from, 80))
		require.NoError(t, p.EndLease())

		if data.From, data.To = data.To, data.From; o.Passed(nfttest.TooBig(nfttest.ClientAddr(v6), data)) != 1 {
			t.Error("an ICMP error about an open connection is dropped")
		}
		wire, stranger := f.listen(v6), nfttest.ClientOf(v6, s.Hash, 4, 0)
		for _, packet := range []nfttest.Packet{
			nfttest.TCPTo80(stranger, nfttest.SYN), nfttest.TCPTo80(stranger, nfttest.ACK), nfttest.TCPTo80(from, nfttest.SYN),
			nfttest.UDPTo(from, 80), nfttest.Echo(from, s.Address, 1, 1),
		} {
			assert.Zero(t, o.Passed(packet), "%+v passes without a lease", packet)
		}
		f.Probe(s.Address)
		f.speak(v6)
		assert.Empty(t, wire.answers(), "a peer's probe is answered, or a datagram leaves")
		f.forgetNeighbours()
		c.talk(t)
	})
}

// Whichever service is the main one, its grace is not the other's.
func TestEachServiceOfAnAddressHasItsOwnGraceG2(t *testing.T) {
	t.Parallel()
	for _, grace := range []bool{false, true} {
		for _, main := range []bool{false, true} {
			f := newPlaneFixture(t)
			p, o, s, other := f.plane(), f.Observer(), graced(false, "own"), graced(false, "own")
			s.Grace, s.Main = grace, main
			other.Name, other.Ports, other.Grace = "mail", []spec.Port{{Protocol: spec.TCP, Number: 25}}, !grace
			f.Serve()
			leased(t, p, 1, s, other)
			data := f.Handshake(o, nfttest.ClientOf(false, s.Hash, 3, 0))
			if require.NoError(t, p.EndLease()); (o.Passed(data) == 1) != grace {
				t.Errorf("grace %v, main %v: the other service decides", grace, main)
			}
		}
	}
}

func TestAnEntryWithoutALeaseAnswersTheSecondQuestionG2(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := nfttest.Unicast(v6)
		s.Grace, s.Relay.Entry = true, true
		r := newRelayFixture(t, s)
		r.awaitAnswers()
		require.NoError(t, r.p.EndLease())
		if client := r.question(macOf(77)); r.told(client) != "" || r.told(client, client) == "" {
			t.Error("a client's first question is answered, or its next one is not")
		}
		if peer := r.question(macOf(2)); r.told(peer, peer) != "" {
			t.Error("a peer is answered, and takes that for a lease")
		}
	})
}

func TestSparedAndFencedBucketsG1(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, state := range []string{"spared", "fenced"} {
			f := newPlaneFixture(t)
			p, o := f.plane(), f.Observer()
			f.Serve()
			leased(t, p, 1, graced(v6, "own"))
			client := func(i int) netip.AddrPort { return nfttest.ClientOf(v6, ownAll().Hash, 3, i) }
			open, foreignFIN := f.Handshake(o, client(0)), f.HalfOpen(o, client(1))
			foreignFIN.Flags, foreignFIN.Ack = nfttest.FIN|nfttest.ACK, foreignFIN.Ack-1<<30
			o.Passed(nfttest.UDPTo(client(0), 80))
			require.NoError(t, p.Apply(nfttest.WithQueue(2, graced(v6, state))))
			spared := state == "spared"
			for name, c := range map[string]struct {
				packet nfttest.Packet
				passes bool
			}{
				"an open connection":                 {packet: open, passes: true},
				"another node's connection":          {packet: nfttest.TCPTo80(client(2), nfttest.ACK), passes: false},
				"its FIN, after a released SYN here": {packet: foreignFIN, passes: false},
				"a SYN":                              {packet: nfttest.TCPTo80(client(3), nfttest.SYN), passes: spared},
				"an old UDP flow":                    {packet: nfttest.UDPTo(client(0), 80), passes: spared},
				"a new UDP flow":                     {packet: nfttest.UDPTo(client(4), 80), passes: spared},
			} {
				if passes := o.Passed(c.packet) == 1; passes != c.passes {
					t.Errorf("%s: %s: passes is %v", state, name, passes)
				}
			}
			name := graced(v6, state).Name
			if found, err := f.plane().OpenBuckets([]string{name}); err != nil || found[name].Empty() == spared {
				t.Errorf("%s: the next agent finds %v open, %v", state, found, err)
			}
		}
	})
}

func TestTheNextAgentFindsTheDrainingBuckets(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	s := graced(false, "own")
	s.Own, s.TakenOver, s.TakingOver = hashmode.NewSet(0), hashmode.NewSet(1), hashmode.NewSet(2)
	s.Draining, s.Fenced = hashmode.NewSet(3, 4), hashmode.NewSet(4)
	require.NoError(t, f.plane().Apply(nfttest.WithQueue(1, s)))
	found, err := f.plane().DrainingBuckets([]string{s.Name})
	require.NoError(t, err)
	assert.Equal(t, "2-3", found[s.Name].String(), "the next agent finds %v draining", found)
}

// lose has the node forget a connection without a word.
func (f *planeFixture) lose(p *Plane, c connPair) {
	raw, err := c.server.(*net.TCPConn).SyscallConn()
	require.NoError(f.T, err)
	const repair = 19 // TCP_REPAIR
	require.NoError(f.T, raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, repair, 1) }))
	require.NoError(f.T, errors.Join(err, c.server.Close(), p.RemoveFlows([]spec.Flow{c.flow()})))
}

func (c connPair) awaitReset(t *testing.T) {
	t.Helper()
	require.NoError(t, c.client.SetReadDeadline(time.Now().Add(20*time.Second)))
	_, err := c.client.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET, "no reset")
}

func TestAnUnknownConnectionIsResetOnlyAfterALeaseG7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		leased(t, p, 1, graced(v6, "own"))
		c := f.connected(v6)
		f.lose(p, c)
		sent := time.Now()
		_, err := c.client.Write([]byte("x"))
		require.NoError(t, err)
		if c.awaitReset(t); time.Since(sent) < 270*time.Millisecond {
			t.Errorf("reset after %v, within the lease that a paused node may have left", time.Since(sent))
		}
	})
}

func TestATicklePassesStrictFirewallsK5(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p, s := f.plane(), graced(v6, "own")
		leased(t, p, 1, s)
		c := f.connected(v6)
		f.lose(p, c)
		for host, rule := range map[*nfttest.Namespace]string{
			f.Node:   "ct state new tcp flags & syn == 0 drop",
			f.Client: "tcp flags & syn != 0 drop", // as pf does outside of the window
		} {
			_, err := host.NFT("table inet strict {\nchain input {\ntype filter hook input priority 0\n"+rule+"\n}\n}\n", "-f", "-")
			require.NoError(t, err)
		}
		require.NoError(t, p.Successor().Tickle([]spec.Tickle{{Flow: c.flow()}}, map[netip.Addr]string{s.Address: s.Interface}))
		c.awaitReset(t)
	})
}

func TestAFlushOfConntrackStopsNoConnectionG8(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		leased(t, p, 1, graced(v6, "own"))
		c := f.connected(v6)
		for i, state := range []string{"drain", "inherit", "fenced", "spared", "own"} {
			if leased(t, p, uint64(2+i), graced(v6, state)); state == "own" {
				require.NoError(t, p.EndLease())
			}
			f.Node.Do(func() { require.NoError(t, netlink.ConntrackTableFlush(netlink.ConntrackTable)) })
			require.NoError(t, p.RemoveFlows([]spec.Flow{c.flow()})) // the library flushes only IPv4
			(&restorer{plane: p}).look()
			c.talk(t)
		}
	})
}

// After a time without any rule, conntrack learns a connection's windows anew from the next segment.
func TestAQuestionToAnIdleClientStopsNoConnectionS21(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		leased(t, p, 1, graced(v6, "own"))
		c := f.connected(v6)
		f.change(func(c *nftables.Conn) { c.FlushRuleset() })
		p.Resync()
		s := graced(v6, "drain")
		leased(t, p, 2, s)
		watch, at := p.Network(), spec.Address{Addr: s.Address, Interface: s.Interface}
		for _, to := range [][]netip.Addr{{s.Address}, nil} {
			_, _, err := watch.WatchDelivery(at, to)
			require.NoError(t, err)
		}
		c.talk(t)
	})
}

// The lease ends between a request and its reply.
func TestARequestAtTheEndOfTheLeaseGetsItsReplyG2(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f, s := newSuccessorFixture(t, 2000), graced(v6, "own")
		s.Ports = append(s.Ports, spec.Port{Protocol: spec.UDP, Number: 53})
		from := nfttest.ClientOf(v6, s.Hash, 3, 0)
		for _, s.RepeatUDP = range []bool{false, true} {
			f.has(s)
			leaseLong(t, f.plane)
			f.Node.Do(func() {
				server, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(nfttest.ToShared(from, 53)))
				require.NoError(t, err)
				defer server.Close()
				f.seen.Passed(nfttest.UDPTo(from, 53))
				require.NoError(t, f.plane.EndLease())
				if _, err := server.WriteToUDPAddrPort([]byte("x"), from); errors.Is(err, os.ErrPermission) == s.RepeatUDP {
					t.Errorf("udp_repeat %v: the reply: %v", s.RepeatUDP, err)
				}
			})
		}
		leaseLong(t, f.plane)
		ack := f.HalfOpen(f.seen, from)
		require.NoError(t, f.plane.EndLease())
		var kept spec.KeptPacket
		nfttest.Eventually(t, "the next SYN-ACK is kept", func() bool {
			require.NoError(t, f.queue.Read(func(k spec.KeptPacket) { kept = k }))
			return kept.Flow == ack.Flow() && kept.Kind == spec.KeptDatagram
		})
		leaseLong(t, f.plane)
		f.seen.Passed(ack) // so the kernel sends no other one
		wire, _ := f.Raw()
		require.NoError(t, errors.Join(f.queue.Release([]uint32{kept.ID}), wire.SetReadDeadline(time.Now().Add(20*time.Second))))
		for frame := make([]byte, 2000); !bytes.Contains(frame, binary.BigEndian.AppendUint32(nil, ack.Ack-1)); {
			_, _, err := wire.ReadFrom(frame)
			require.NoError(t, err)
		}
	})
}

func TestAResetForgetsConnectionsToContainersG4(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p, s := f.plane(), graced(false, "own")
	f.container(false).Do(func() {
		listener, err := net.Listen("tcp", ":80")
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
	})
	f.Node.Do(func() { require.NoError(t, sysctl.Write("net/ipv4/ip_forward", 1)) })
	_, err := f.Node.NFT("table ip engine {\nchain ports {\ntype nat hook prerouting priority -100\ntcp dport 80 dnat to 172.17.0.2\n}\n}\n", "-f", "-")
	require.NoError(t, err)
	leased(t, p, 1, s)
	o := f.Observer()
	for b := range hashmode.Bucket(2) {
		f.Handshake(o, nfttest.ClientOf(false, s.Hash, b, 0))
	}
	_, err = resetFlows(p, s, hashmode.NewSet(0))
	require.NoError(t, err)
	if flows, err := p.Flows([]spec.Service{s}); err != nil || flows[s.Name][0].Active != 0 || flows[s.Name][1].Active != 1 {
		t.Errorf("a drain would wait for %v, %v", flows, err)
	}
}
