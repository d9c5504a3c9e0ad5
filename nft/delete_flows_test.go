package nft

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func familyOf(v6 bool) uint8 {
	if v6 {
		return netlink.FAMILY_V6
	}
	return netlink.FAMILY_V4
}

// DeleteFlows removes connections that ended some time ago, because their clients may have new ones
// from the same port, on another node. It leaves those that ended just now (see HasFlows).
func TestDeleteFlowsThatHaveEnded(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		o := f.Observer()
		remembered := func(client netip.AddrPort) bool { return f.tracked(client) != nil }
		open, ended := nfttest.ClientOf(v6, ownAll().Hash, 3, 0), nfttest.ClientOf(v6, ownAll().Hash, 3, 1)
		f.Handshake(o, open)
		reset := f.Handshake(o, ended)
		reset.Flags, reset.Payload = nfttest.RST, nil
		require.Equal(t, 1, o.Passed(reset), "the reset does not pass")
		gone := map[string]hashmode.Set{s.Name: hashmode.NewSet(3)}
		require.NoError(t, p.DeleteFlows([]spec.Service{s}, gone))
		if !remembered(open) || !remembered(ended) {
			t.Fatalf("open: %v, ended just now: %v", remembered(open), remembered(ended))
		}
		flow := f.tracked(ended)
		flow.TimeOut = 2 // as if it had ended some seconds ago
		f.Node.Do(func() {
			require.NoError(t, netlink.ConntrackUpdate(netlink.ConntrackTable, netlink.InetFamily(familyOf(v6)), flow))
		})
		require.NoError(t, p.DeleteFlows([]spec.Service{s}, gone))
		if !remembered(open) || remembered(ended) {
			t.Errorf("open: %v, ended long ago: %v", remembered(open), remembered(ended))
		}
	})
}

// tracked is a client's flow in the node's conntrack, or nil.
func (f *planeFixture) tracked(client netip.AddrPort) (found *netlink.ConntrackFlow) {
	f.T.Helper()
	f.Node.Do(func() {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, netlink.InetFamily(familyOf(client.Addr().Is6())))
		require.NoError(f.T, err)
		for _, f := range flows {
			addr, _ := netip.AddrFromSlice(f.Forward.SrcIP)
			if netip.AddrPortFrom(addr.Unmap(), f.Forward.SrcPort) == client {
				found = f
			}
		}
	})
	return found
}

// awaitEnded returns how long conntrack keeps a connection that its client has closed.
func (f *planeFixture) awaitEnded(c net.Conn) time.Duration {
	f.T.Helper()
	client := c.LocalAddr().(*net.TCPAddr).AddrPort()
	require.Greater(f.T, f.tracked(client).TimeOut, uint32(3600), "seconds for an open connection")
	require.NoError(f.T, c.Close())
	const timeWait = 7
	nfttest.Eventually(f.T, "the end in conntrack", func() bool {
		info, ok := f.tracked(client).ProtoInfo.(*netlink.ProtoInfoTCP)
		return ok && info.State == timeWait
	})
	return time.Duration(f.tracked(client).TimeOut) * time.Second
}

// conntrack forgets the node's connections soon after their end, so that its table does not fill.
func TestEndedConnectionsAreForgottenSoon(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		f.serveEcho()
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		var client netip.Addr
		for _, server := range []netip.Addr{nfttest.SharedIP(v6), nfttest.NodeAddr(v6)} {
			c := f.dial("tcp", netip.AddrPortFrom(server, 80).String())
			client = c.LocalAddr().(*net.TCPAddr).AddrPort().Addr()
			assert.LessOrEqual(t, f.awaitEnded(c), spec.EndedTime, "to %s", server)
		}
		fromNode := func(network string, to netip.Addr, port uint16) (c net.Conn) {
			f.Node.Do(func() {
				var err error
				c, err = net.DialTimeout(network, netip.AddrPortFrom(to, port).String(), 5*time.Second)
				require.NoError(t, err)
			})
			t.Cleanup(func() { c.Close() })
			return c
		}
		var backend net.Listener
		f.Client.Do(func() {
			var err error
			backend, err = net.Listen("tcp", ":8080")
			require.NoError(t, err)
		})
		defer backend.Close()
		c := fromNode("tcp", client, 8080)
		accepted, err := backend.Accept()
		require.NoError(t, err)
		go func() { _, _ = io.Copy(io.Discard, accepted); accepted.Close() }()
		assert.LessOrEqual(t, f.awaitEnded(c), spec.EndedTime, "to a backend")
		for port, soon := range map[uint16]bool{53: true, 514: false} {
			c := fromNode("udp", client, port)
			_, err := c.Write([]byte("x"))
			require.NoError(t, err)
			left := f.tracked(c.LocalAddr().(*net.UDPAddr).AddrPort()).TimeOut
			assert.Equal(t, soon, left <= 10, "a datagram to port %d is forgotten after %d s", port, left)
		}
	})
}

// A router must not reuse the ports of its clients early.
func TestForwardedConnectionsKeepTheSystemsTimeouts(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nft")
	f := newPlaneFixture(t)
	leased(t, f.plane(), 1, ownAll())
	container := f.container(false)
	f.route()
	require.NoError(t, f.firewall("table ip others { chain published { type nat hook prerouting priority -100; tcp dport 81 dnat to 172.17.0.2; }; }"))
	var server net.Listener
	container.Do(func() {
		var err error
		server, err = net.Listen("tcp", ":81")
		require.NoError(t, err)
	})
	defer server.Close()
	c := f.dial("tcp", netip.AddrPortFrom(nfttest.NodeAddr(false), 81).String())
	accepted, err := server.Accept()
	require.NoError(t, err)
	go func() { _, _ = io.Copy(io.Discard, accepted); accepted.Close() }()
	assert.Greater(t, f.awaitEnded(c), spec.EndedTime)
}

// DeleteFlows leaves the flows of other buckets, and open connections.
func TestDeleteFlows(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		o := f.Observer()
		connection := nfttest.ClientOf(v6, ownAll().Hash, 3, 0)
		f.Handshake(o, connection)
		datagrams := map[hashmode.Bucket]spec.Flow{}
		for b := range hashmode.Bucket(16) {
			d := nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, b, 1), 80)
			require.Equal(t, 1, o.Passed(d), "datagram of bucket %d does not pass", b)
			datagrams[b] = d.Flow()
		}
		gone := hashmode.NewSet(3, 7)
		require.NoError(t, p.DeleteFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: gone}))
		for b, f := range datagrams {
			known, err := p.HasFlows([]spec.Flow{f, nfttest.TCPTo80(connection, nfttest.SYN).Flow()})
			require.NoError(t, err)
			if known[0] == gone.Has(b) || !known[1] {
				t.Errorf("bucket %d: its datagrams' flow is known: %v; the connection of bucket 3: %v", b, known[0], known[1])
			}
		}
	})
}

// A flow counts also if the server sent its first packet, except for TCP: the client's packets pass
// by the same rule.
func TestFlowsThatTheServerBegan(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		client := netip.AddrPortFrom(nfttest.Remote(v6, 9), 4000)
		f.Node.Do(func() {
			conn, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(nfttest.SharedIP(v6), 80)), net.UDPAddrFromAddrPort(client))
			require.NoError(t, err)
			defer conn.Close()
			_, err = conn.Write([]byte("block 1"))
			require.NoError(t, err)
		})
		flow := nfttest.UDPTo(client, 80).Flow()
		known := func() bool {
			k, err := p.HasFlows([]spec.Flow{flow})
			require.NoError(t, err)
			return k[0]
		}
		nfttest.Eventually(t, "known", known)
		bucket := s.Hash.Bucket(client, 80)
		flows, err := p.Flows([]spec.Service{s})
		require.NoError(t, err)
		if got := flows[s.Name][bucket]; got.Other != 1 {
			t.Errorf("flows %v", flows)
		}
		require.NoError(t, p.DeleteFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: hashmode.NewSet(bucket)}))
		assert.False(t, known(), "deleted, but still known")
	})
}

// A server cannot send to a client whose bucket is another node's: conntrack would list the flow,
// and this node would answer, too.
func TestAServerBeginsNoFlowInAnothersBucket(t *testing.T) {
	for state, leaves := range map[string]bool{"own": true, "inherit": false, "take": false, "drain": false, "": false} {
		for name, ports := range map[string][]spec.Port{"port": {{Protocol: spec.UDP, Number: 80}}, "all ports": nil} {
			t.Run(state+" "+name, func(t *testing.T) {
				nfttest.EachIP(t, func(t *testing.T, v6 bool) {
					f := newPlaneFixture(t)
					p := f.plane()
					s := nfttest.InState(v6, state, 5)
					s.Ports = ports
					leasedQueue(t, p, s)
					client := nfttest.ClientOf(v6, s.Hash, 5, 0)
					err := f.serverSends(client)
					known, knownErr := p.HasFlows([]spec.Flow{nfttest.UDPTo(client, 80).Flow()})
					require.NoError(t, knownErr)
					if known[0] != leaves || (err == nil) != leaves {
						t.Errorf("known: %v, sent: %v", known[0], err)
					}
				})
			})
		}
	}
}

// serverSends sends a datagram from the virtual IP to a client that did not ask.
func (f *planeFixture) serverSends(client netip.AddrPort) (err error) {
	f.T.Helper()
	f.Node.Do(func() {
		from := netip.AddrPortFrom(nfttest.SharedIP(client.Addr().Is6()), 80)
		conn, dialErr := net.DialUDP("udp", net.UDPAddrFromAddrPort(from), net.UDPAddrFromAddrPort(client))
		require.NoError(f.T, dialErr)
		defer conn.Close()
		_, err = conn.Write([]byte("news"))
	})
	return err
}

// If former owners may have the client's flow, the datagram of a server waits in the queue: otherwise
// both nodes would answer the client.
func TestPacketOfAServerWaitsForAVerdict(t *testing.T) {
	for _, state := range []string{"inherit", "take"} {
		t.Run(state, func(t *testing.T) {
			nfttest.EachIP(t, func(t *testing.T, v6 bool) {
				f := newPlaneFixture(t)
				p := f.plane()
				k := f.Keep(p)
				s := nfttest.InState(v6, state, 5)
				leasedQueue(t, p, s)
				client := nfttest.ClientOf(v6, s.Hash, 5, 0)
				flow := nfttest.UDPTo(client, 80).Flow()
				send := func(what string) spec.QueuedPacket {
					t.Helper()
					require.NoError(t, f.serverSends(client))
					held := k.Wait(1)[0]
					if held.Flow != flow || held.Service != s.Name || held.Bucket != 5 || held.Opens || !held.Leaves {
						t.Fatalf("%s: held as %+v", what, held)
					}
					if known, err := p.HasFlows([]spec.Flow{flow}); err != nil || known[0] {
						t.Fatalf("%s: known is %v, %v", what, known, err)
					}
					return held
				}
				k.Decide(spec.PeerOwns, send("at first"))
				assert.ErrorIs(t, f.serverSends(client), unix.EPERM, "to a peer's client")
				require.NoError(t, p.ForgetPeerFlows())
				k.Decide(spec.Pass, send("after ForgetPeerFlows"))
				known, err := p.HasFlows([]spec.Flow{flow})
				require.NoError(t, err)
				require.NoError(t, f.serverSends(client))
				if last, _ := p.Queued(); !known[0] || uint32(last) != 2 {
					t.Errorf("after Pass: known is %v, %d were held", known[0], uint32(last))
				}
			})
		})
	}
}

// DeleteFlows ends half-open connections, so that no SYN-ACK is sent when the bucket comes back. It
// leaves those of other buckets.
func TestDeleteFlowsThatAreHalfOpen(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		o := f.Observer()
		for b := range hashmode.Bucket(4) {
			if o.Passed(nfttest.TCPTo80(nfttest.ClientOf(v6, ownAll().Hash, b, 0), nfttest.SYN)) != 1 {
				t.Fatalf("SYN of bucket %d does not pass", b)
			}
		}
		open := func() (found hashmode.Set) {
			f.Node.Do(func() { // a server on [::] has IPv4 connections of family AF_INET6
				for _, v6 := range []bool{false, true} {
					sockets, err := netlink.SocketDiagTCP(familyOf(v6))
					require.NoError(t, err)
					for _, each := range sockets {
						if each.State == netlink.TCP_SYN_RECV {
							addr, _ := netip.AddrFromSlice(each.ID.Destination)
							found.Add(s.Hash.Bucket(netip.AddrPortFrom(addr.Unmap(), each.ID.DestinationPort), 80))
						}
					}
				}
			})
			return found
		}
		nfttest.Eventually(t, "all half open", func() bool { return open().String() == "0-3" })
		lost := hashmode.NewSet(1, 2, 3)
		now := s
		now.Own = s.Own.Minus(hashmode.NewSet(1, 2)) // 3 is back
		require.NoError(t, p.DeleteFlows([]spec.Service{now}, map[string]hashmode.Set{s.Name: lost}))
		if left := open(); left.String() != "0,3" {
			t.Errorf("half open are those of %v", left)
		}
	})
}
