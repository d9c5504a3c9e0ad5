package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// containerFixture is a node whose port 80 leads into a container. The node and the client drop invalid packets.
type containerFixture struct {
	*planeFixture
	plane    *Plane
	service  spec.Service
	inside   *nfttest.Namespace
	listener net.Listener
}

func newContainerFixture(t *testing.T, v6 bool, s spec.Service) containerFixture {
	base := newPlaneFixture(t)
	f := containerFixture{planeFixture: base, plane: base.plane(), service: s, inside: base.container(v6)}
	var err error
	f.inside.Do(func() { f.listener, err = net.Listen("tcp", ":8080") })
	require.NoError(t, err)
	t.Cleanup(func() { f.listener.Close() })
	base.Node.Do(func() {
		require.NoError(t, errors.Join(sysctl.Write("net/ipv4/ip_forward", 1), sysctl.Write("net/ipv6/conf/all/forwarding", 1)))
	})
	f.rule(base.Node, "nat", "prerouting", fmt.Sprint("tcp dport 80 dnat to ", netip.AddrPortFrom(nfttest.Pick(v6, "172.17.0.2", "fd17::2"), 8080)))
	f.rule(base.Node, "filter", "postrouting", "meta l4proto tcp ct state invalid drop")
	f.rule(base.Client, "filter", "input", "meta l4proto tcp ct state invalid drop")
	if s.Single {
		f.service.Relay.Self, err = f.plane.NodeMAC(s.Interface)
		require.NoError(t, err)
	}
	leased(t, f.plane, 1, f.service)
	return f
}

func (f containerFixture) rule(host *nfttest.Namespace, kind, hook, rule string) {
	family := map[bool]string{false: "ip", true: "ip6"}[f.service.Address.Is6()]
	_, err := host.NFT(fmt.Sprintf("table %s other {\nchain %s_%s {\ntype %[2]s hook %[3]s priority 0\n%s\n}\n}\n", family, kind, hook, rule), "-f", "-")
	require.NoError(f.T, err)
}

func (f containerFixture) connect() (client, server net.Conn) {
	return f.connectTo(netip.AddrPortFrom(f.service.Address, 80))
}

func (f containerFixture) connectTo(port netip.AddrPort) (client, server net.Conn) {
	// A socket that binds first has its port alone. Otherwise clients of two addresses may share one. DNAT to the
	// same server then changes one's port, and that connection cannot survive a flush of conntrack.
	client = f.dialFrom(&net.TCPAddr{}, "tcp", port.String())
	server, err := f.listener.Accept()
	require.NoError(f.T, err)
	f.T.Cleanup(func() { server.Close() })
	for _, c := range []net.Conn{client, server} {
		require.NoError(f.T, c.(*net.TCPConn).SetKeepAlive(false))
	}
	return client, server
}

// giveUp closes buckets, lets something happen, and resets their connections.
func (f containerFixture) giveUp(buckets hashmode.Set, meanwhile func()) int {
	s := f.service
	s.Own, s.Relay.Entry = s.Own.Minus(buckets), false
	require.NoError(f.T, f.plane.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{s}}))
	meanwhile()
	ended, err := resetFlows(f.plane, s, buckets)
	require.NoError(f.T, err)
	return ended
}

func readUntilReset(t *testing.T, all ...net.Conn) {
	t.Helper()
	for _, c := range all {
		require.NoError(t, c.SetReadDeadline(time.Now().Add(10*time.Second)))
		_, err := io.Copy(io.Discard, c)
		if !errors.Is(err, unix.ECONNRESET) {
			t.Fatalf("%v gets no reset: %v", c.LocalAddr(), err)
		}
	}
}

func TestBothEndsOfAForwardedConnectionAreResetK7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, masqueraded := range []bool{false, true} { // as by kube-proxy
			f, given := newContainerFixture(t, v6, graced(v6, "own")), hashmode.Range(0, 11)
			if masqueraded {
				f.rule(f.Node, "nat", "postrouting", "tcp dport 8080 masquerade random")
			}
			var lost, kept []net.Conn
			for range 200 {
				client, server := f.connect()
				if given.Has(f.service.Hash.Bucket(client.LocalAddr().(*net.TCPAddr).AddrPort(), 80)) {
					lost = append(lost, client, server)
					continue
				}
				kept = append(kept, client)
				go func() { _, _ = io.CopyN(server, server, 1) }()
			}
			ended := f.giveUp(given, func() {})
			if ended != len(lost)/2 {
				t.Errorf("%d of %d connections count as reset", ended, len(lost)/2)
			}
			readUntilReset(t, lost...)
			for _, c := range kept {
				echoes(t, c)
			}
		}
	})
}

func withOneActive(v6 bool) spec.Service {
	db := nfttest.Web(v6, hashmode.Range(0, 0), hashmode.Set{}, hashmode.Set{})
	db.Single, db.Hash.Buckets, db.Hash.Mode = true, 1, hashmode.SourceIP
	db.Relay = spec.Relay{Unicast: true, Entry: true}
	return db
}

func TestAContainerWithAFirewallIsResetK7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, s := range []spec.Service{graced(v6, "own"), withOneActive(v6)} {
			for _, strict := range []bool{false, true} {
				f := newContainerFixture(t, v6, s)
				f.rule(f.inside, "filter", "input", "meta l4proto tcp ct state invalid drop")
				if strict { // as the conntrack of Linux 5.10, which passes no FIN outside of the window
					f.rule(f.inside, "filter", "input", "tcp flags & fin == fin drop")
				}
				var ends []net.Conn
				for range 20 {
					client, server := f.connect()
					ends = append(ends, client, server)
				}
				f.giveUp(s.Own, func() {})
				readUntilReset(t, ends...)
			}
		}
	})
}

func TestTheClientsOfASilentContainerAreResetK7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newContainerFixture(t, v6, graced(v6, "own"))
		f.Client.Do(func() { require.NoError(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) }) // for Linux 5.10
		var clients []net.Conn
		for range 200 {
			client, _ := f.connect()
			clients = append(clients, client)
		}
		f.rule(f.inside, "filter", "input", "drop")
		ended := f.giveUp(all16(), func() {})
		if ended != len(clients) {
			t.Errorf("%d of %d connections count as reset", ended, len(clients))
		}
		readUntilReset(t, clients...)
	})
}

// The container does not know that a standby drops what it sends. So its numbers are ahead of the client's.
func TestAClientThatHasMissedDataIsResetK7(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		db := withOneActive(v6)
		f := newContainerFixture(t, v6, db)
		client, server := f.connect()
		f.giveUp(db.Own, func() {
			_, err := server.Write([]byte("news"))
			require.NoError(t, err)
		})
		readUntilReset(t, client, server)
	})
}

func TestDownloadsFromAContainerAreResetK7(t *testing.T) {
	t.Parallel()
	f := newContainerFixture(t, false, ownAll())
	var clients []net.Conn
	for i := range 16 { // some fill their client's window, and some still send
		client, server := f.connect()
		clients = append(clients, client)
		go func() {
			for range time.Tick(time.Millisecond) {
				if _, err := server.Write(make([]byte, 1<<i)); err != nil {
					return
				}
			}
		}()
	}
	f.giveUp(all16(), func() {})
	readUntilReset(t, clients...)
}

func TestASilentContainerStopsNoDrainK7(t *testing.T) {
	t.Parallel()
	f := newContainerFixture(t, false, ownAll())
	f.connect()
	f.rule(f.inside, "filter", "input", "drop")
	f.rule(f.Client, "filter", "input", "drop")
	ended, err := resetFlows(f.plane, f.service, all16())
	assert.Error(t, err, "no error says that a client was not told")
	flows, err := f.plane.Flows([]spec.Service{f.service})
	if ended > 0 || err != nil || len(flows[f.service.Name]) > 0 {
		t.Errorf("%d count as reset, and a drain would wait for %v: %v", ended, flows, err)
	}
}

// A connection to a node's own address needs no agent there.
func TestRedirectedConnectionsStayWhileTheirTargetAnswersK8(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		s := graced(v6, "own")
		s.MayRedirect, s.RedirectTo = true, nfttest.ClientAddr(v6)
		f := newContainerFixture(t, v6, s)
		var target net.Listener
		var client net.Conn
		var err error
		f.Client.Do(func() { target, err = net.Listen("tcp", ":80") })
		require.NoError(t, err)
		defer target.Close()
		f.inside.Do(func() { client, err = net.Dial("tcp", netip.AddrPortFrom(s.Address, 80).String()) })
		require.NoError(t, err)
		defer client.Close()
		server, err := target.Accept()
		require.NoError(t, err)
		defer server.Close()
		go func() { _, _ = io.Copy(server, server) }()
		look := func(wantEnded int, wantLeft bool) {
			t.Helper()
			ended, left, err := f.plane.ResetRedirected([]spec.Service{s}, s.Name, s.RedirectTo)
			if ended != wantEnded || left != wantLeft || err != nil {
				t.Fatalf("%d are reset, some are left: %v, %v", ended, left, err)
			}
		}
		look(0, true)
		target.Close() // a refusal is an answer, too
		look(0, true)
		echoes(t, client)
		f.rule(f.Client, "filter", "input", "drop")
		look(1, false)
		readUntilReset(t, client)
	})
}

// enableMPTCP must come before a server listens, because some kernels start each namespace with MPTCP off. It skips
// the test on a kernel without MPTCP.
func (f *planeFixture) enableMPTCP(server *nfttest.Namespace) {
	for _, host := range []*nfttest.Namespace{f.Client, server} {
		var err error
		host.Do(func() { err = sysctl.Write("net/mptcp/enabled", 1) })
		if err != nil {
			f.T.Skip("the kernel has no MPTCP: ", err)
		}
	}
}

// dialMPTCP connects to port 80.
func (f *planeFixture) dialMPTCP(to netip.Addr) (client net.Conn, multipath bool) {
	var dialer net.Dialer
	var err error
	dialer.SetMultipathTCP(true)
	f.Client.Do(func() { client, err = dialer.Dial("tcp", netip.AddrPortFrom(to, 80).String()) })
	require.NoError(f.T, err)
	f.T.Cleanup(func() { client.Close() })
	multipath, err = client.(*net.TCPConn).MultipathTCP()
	require.NoError(f.T, err)
	return client, multipath
}

// Servers in Go offer MPTCP by default.
func TestClientsThatOfferMPTCPAreResetK9(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p, s := f.plane(), nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		f.enableMPTCP(f.Node)
		f.serveEcho()
		if _, multipath := f.dialMPTCP(nfttest.NodeAddr(v6)); !multipath {
			t.Error("the node's own address has no MPTCP")
		}
		// Each makes the SYN-ACK shorter, but for the first.
		for _, without := range []string{"tcp_ecn", "tcp_timestamps", "tcp_sack", "tcp_window_scaling"} {
			f.Client.Do(func() { require.NoError(t, sysctl.Write("net/ipv4/"+without, 0)) })
			client, _ := f.dialMPTCP(s.Address)
			echoes(t, client)
			_, err := resetFlows(p, s, all16())
			require.NoError(t, err)
			readUntilReset(t, client)
		}
	})
}

func TestClientsThatOfferMPTCPToAContainerAreResetK9(t *testing.T) {
	t.Parallel()
	f := newContainerFixture(t, false, ownAll())
	f.enableMPTCP(f.inside)
	err := f.listener.Close() // it may be older than the setting
	require.NoError(t, err)
	// A child process of another test keeps the old socket until its exec.
	nfttest.Eventually(t, "the port is free", func() bool {
		f.inside.Do(func() { f.listener, err = net.Listen("tcp", ":8080") })
		return !errors.Is(err, unix.EADDRINUSE)
	})
	require.NoError(t, err)
	defer f.listener.Close()
	client, _ := f.dialMPTCP(f.service.Address)
	server, err := f.listener.Accept()
	require.NoError(t, err)
	defer server.Close()
	f.giveUp(all16(), func() {})
	readUntilReset(t, client)
}
