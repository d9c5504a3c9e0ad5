package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// These tests have ordinary sites for the rows of "What moves clients" in docs/limits.md.

// dnsmasqForPXE has a socket for each address, at the ports of DNS and TFTP.
const dnsmasqForPXE = dnsmasqWithName + " --bind-dynamic --enable-tftp --tftp-root=/var/tmp"

// awaitFirstWord waits for as long as the checks of init may take.
func (m *machine) awaitFirstWord(begin string) time.Duration {
	m.t.Helper()
	return lab.Eventually(m.t, time.Minute, "the status says "+begin, func() error {
		status, _ := m.try("earshot status")
		if !strings.HasPrefix(status, begin) {
			return errors.Join(errors.New(status), lab.Wait(m.t.Context(), 200*time.Millisecond))
		}
		return nil
	})
}

func TestAServerThatBindsLateFailsOverAtAllItsPortsO13(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "dnsmasq")
	l, n1, n2 := newMachines(t)
	n1.serve(dnsmasqForPXE, 53)
	n2.serve(dnsmasqForPXE, 53)
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " udp/53 udp/69 active=one name=pxe"))
	testenv.Contains(t, n1.sh("earshot service list"), "socket: udp/69")
	n1.awaitWords("healthy")
	n1.sh("earshot move pxe n2 && earshot move --unpin pxe")
	allServed(t, "moved", visitorsOf(l), queries)
	n2.stopServer()
	awaitShares(t, "its server has stopped", n1)
	allServed(t, "failed over", visitorsOf(l), queries)
}

// The DNS server beside it is another process.
func TestAServerOnLoopbackDoesNotBindLateO13(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "dnsmasq")
	testenv.Tool(t, "nginx")
	_, n1, n2 := newMachines(t)
	n1.serve(dnsmasqForPXE, 53)
	n1.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*")
	n1.add("/etc/nginx/sites-enabled/test", "server { listen 127.0.0.1:80; listen "+n1.Port.Addr.String()+":80; return 200 nginx; }\n")
	n1.sh("nginx")
	n2.serveNginx("listen 80;")
	said := n1.sh("earshot init " + serviceAddr.String() + " 80 active=one")
	testenv.Contains(t, said, "no standby would pass a check")
	testenv.NotContains(t, n1.sh("earshot service list"), "socket")
	n2.join(said)
	n2.sh("earshot move web n2 && earshot service set web check='{socket: tcp/80}' --yes")
	n2.awaitWords("n1 cannot serve web")
}

func TestClientsDoNotGoBackToAProxyWithoutAServerC2(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "haproxy")
	l, n1, n2 := newMachines(t)
	var slow atomic.Bool
	stop := n1.serveApplication()
	n2.serveHangingApplication(&slow, "/")
	for _, m := range []*machine{n1, n2} {
		m.serveHAProxy("", 80, "127.0.0.1:8080")
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	stop()
	awaitShares(t, "the application of n1 is dead", n2)
	slow.Store(true)
	n1.awaitFirstWord("OUTAGE")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		for _, v := range visitorsOf(l) {
			require.NoError(t, v.with("tcp", 80, func(conn net.Conn) error { return request(conn, "/logo") }))
		}
	}
}

func TestAPortThatIsDeadOnAllNodesCostsNoFailoverC2(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.serveNginx("listen 80; listen 8081;")
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80 8081 name=web"))
	for _, m := range []*machine{n1, n2} {
		m.reloadNginx("server { listen 80; return 200 nginx; }")
	}
	n1.awaitWords("OUTAGE", "failing: socket tcp/8081")
	n1.stopServer()
	allServed(t, "the server of n1 is dead", visitorsOf(l), getsPage(80, "nginx"))
}

func TestACheckThatANodeWhichIsOutPassesIsNotSuspectC1(t *testing.T) {
	longTest(t)
	s := newWebSite(t, "", false)
	s.n1.sh(`earshot service set web check='{http: "http://127.0.0.1/", interval: 1s}' --yes`)
	s.n1.awaitFirstWord("healthy")
	s.n1.sh("earshot out n1")
	s.n2.reloadNginx("server { listen 80; return 404; }")
	s.n1.awaitWords("OUTAGE", "earshot in n1")
}

// Each client gets the bytes of a TLS handshake.
func TestDeadServersBehindTLSAreAnOutageC1(t *testing.T) {
	longTest(t)
	l, n1, n2 := newMachines(t)
	var stops []func()
	for _, m := range []*machine{n1, n2} {
		stops = append(stops, m.serveApplication())
		proxy, err := load.Serve(m.Namespace, load.Service{Proxies: []load.Proxy{{Listen: ":443", Backend: "127.0.0.1:8080"}}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = proxy.Close() })
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 443 name=web"))
	keepVisiting(t, visitorsOf(l), 50*time.Millisecond, func(v visitor) error {
		return v.with("tcp", 443, func(conn net.Conn) error {
			return askSite(tls.Client(conn, &tls.Config{InsecureSkipVerify: true}), "site")
		})
	})
	for _, stop := range stops {
		stop()
	}
	n1.awaitFirstWord("OUTAGE")
	n1.awaitWords("OUTAGE", "n1, n2: cannot serve", "failing: https")
}

// A routedPair is two machines with nginx, whose clients are behind a router. No node has joined.
type routedPair struct {
	t       *testing.T
	n1, n2  *machine
	router  *lab.Router
	clients []visitor
}

func newRoutedPair(t *testing.T) routedPair {
	t.Helper()
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	s := routedPair{t: t, n1: n1, n2: n2, router: router}
	for _, m := range []*machine{n1, n2} {
		setDefaultRoutes(t, m.Node, router, netlink.RouteAdd)
		m.sh("ip route del " + router.Sources.String())
		m.serveNginx("listen 80;")
	}
	for i := range 63 {
		s.clients = append(s.clients, visitor{&lab.Client{Namespace: router.Far}, router.Source(i), serviceAddr})
	}
	return s
}

// initFirst returns when the cluster is older than its first probation.
func (s routedPair) initFirst() (invitation string) {
	invitation = s.n1.sh("earshot init " + serviceAddr.String() + " 80")
	require.NoError(s.t, lab.Wait(s.t.Context(), 7*time.Second))
	return invitation
}

// routeBySecondCard gives n2 its default route by a management network, whose router is at 10.77.0.1.
func (s routedPair) routeBySecondCard(via string) {
	shellBy(s.t, s.router.Run, "ip address add 10.77.0.1/24 dev "+s.router.Port.Device)
	s.n2.sh("ip link add mgmt link eth1 up type macvlan; ip address add 10.77.0.12/24 dev mgmt; " +
		"ip neigh replace 10.77.0.2 lladdr 02:00:00:00:00:99 dev mgmt; ip route replace default via " + via)
}

func TestANodeThatJoinsWithAManagementRouteGetsClientsN5(t *testing.T) {
	longTest(t)
	s, page := newRoutedPair(t), getsPage(80, "nginx")
	s.routeBySecondCard("10.77.0.1")
	s.n2.join(s.initFirst())
	awaitShares(t, "joined", s.n1, s.n2)
	require.NoError(t, lab.Wait(t.Context(), cureTime))
	keepVisiting(t, s.clients, 50*time.Millisecond, page)
	s.n1.awaitWords("healthy: 2 nodes, all ")
	s.n1.sh("earshot out n1")
	awaitShares(t, "out", s.n2)
	allServed(t, "out", s.clients, page)
}

func TestANodeThatJoinsWithAWrongCardYieldsWhenClientsFailN5(t *testing.T) {
	longTest(t)
	s, page := newRoutedPair(t), getsPage(80, "nginx")
	s.routeBySecondCard("10.77.0.2")
	s.n2.join(s.initFirst())
	awaitShares(t, "joined", s.n1, s.n2)
	keepVisiting(t, s.clients, 50*time.Millisecond, page)
	s.n1.awaitWords("n2 cannot serve web", "leave by mgmt")
	allServed(t, "yielded", s.clients, page)
}

// Only n1 has a default route, and all clients are local.
func TestAServiceWithoutClientsRefusesNoDrainN5(t *testing.T) {
	longTest(t)
	for _, when := range []string{"before the join", "after it"} {
		t.Run(when, func(t *testing.T) {
			s := newWebSite(t, "", false, func(n1, n2 *machine) {
				n1.sh("ip route add default via 192.168.56.254")
				if when == "after it" {
					n2.sh("ip route add default via 192.168.56.254")
				}
			})
			keepVisiting(t, s.wanted(), 50*time.Millisecond, getsPage(80, "nginx"))
			s.n1.sh("earshot service add 192.168.56.21 80 --name spare --yes")
			_, _ = s.n2.try("ip route del default")
			for end := time.Now().Add(cureTime); time.Now().Before(end); {
				testenv.NotContains(t, s.n1.sh("earshot status; sleep 0.3"), "cannot serve spare: it has no default route")
			}
			s.n1.sh("earshot out n1")
			allServed(t, "out", s.wanted(), getsPage(80, "nginx"))
		})
	}
}

func (m *machine) serviceStatus(ctx context.Context) api.ServiceStatus {
	m.t.Helper()
	s, err := m.API.Status(ctx)
	require.NoError(m.t, err)
	return s.Services[0]
}

func TestABlackholeRouteToSomeClientsWarnsH10(t *testing.T) {
	longTest(t)
	for name, rpFilter := range map[string]int{"requests arrive": 0, "rp_filter drops them": 2} {
		t.Run(name, func(t *testing.T) {
			s := newRoutedPair(t)
			s.n2.sh(fmt.Sprintf("echo %d >/proc/sys/net/ipv4/conf/all/rp_filter", rpFilter))
			s.n2.join(s.n1.sh("earshot init " + serviceAddr.String() + " 80"))
			awaitShares(t, "joined", s.n1, s.n2)
			s.n2.serveMetrics()
			s.n1.awaitWords("healthy: 2 nodes, all nodes serve, no fault known", "no new client since the agents' start")
			keepVisiting(t, s.clients, 50*time.Millisecond, getsPage(80, "nginx"))
			s.n1.awaitWords("FAILED", "last new client 1s ago")
			quarter := netip.PrefixFrom(s.router.Source(20), 28).Masked()
			s.n2.sh("ip route add blackhole " + quarter.String())
			took := s.n1.awaitFirstWord("WARNING: many handshakes fail on n2")
			t.Logf("the warning takes %v:\n%s", took.Round(time.Second), s.n1.sh("earshot status"))
			s.n1.awaitWords("no route to their network", "clients_fail")
			v := s.n1.serviceStatus(t.Context())
			assert.Zero(t, v.Nodes[0].Handshakes.Failed, "failed on n1")
			assert.NotZero(t, v.Nodes[1].Handshakes.Failed, "failed on n2")
			assert.NotZero(t, v.LastClientMS)
			metrics := scrape(t.Context(), s.n2.Node)
			assert.Regexp(t, `earshot_handshakes_failed_total.*values: '[1-9]`, metrics)
			assert.Regexp(t, `earshot_last_client_timestamp_seconds.*values: '[1-9]`, metrics)
			neverGaveUp(t, s.n1.Node, s.n2.Node)
		})
	}
}

func TestANetworkThatAllNodesBanByARouteRaisesNoWarningH10(t *testing.T) {
	longTest(t)
	s, page := newRoutedPair(t), getsPage(80, "nginx")
	s.n2.join(s.n1.sh("earshot init " + serviceAddr.String() + " 80"))
	awaitShares(t, "joined", s.n1, s.n2)
	for _, m := range []*machine{s.n1, s.n2} {
		m.sh("ip route add blackhole " + netip.PrefixFrom(s.router.Source(50), 28).Masked().String())
	}
	keepVisiting(t, s.clients[:24], 100*time.Millisecond, page)
	keepVisiting(t, s.clients[50:51], 500*time.Millisecond, page)
	for end := time.Now().Add(25 * time.Second); time.Now().Before(end); {
		testenv.Contains(t, s.n1.sh("earshot status; sleep 1"), "healthy")
	}
}

// Each kind fails a third of the handshakes of n2, for twice as long as the warning takes.
func TestBansAndScannersRaiseNoWarningH10(t *testing.T) {
	longTest(t)
	s, page := newWebSite(t, "", false), asksAfter(0, "/")
	began, others := time.Now(), s.strangers("n2", 40)
	keepVisiting(t, s.wanted(), 100*time.Millisecond, page)
	s.n2.firewall("input priority 0", "ip saddr HOSTS drop", addressesOf(others[:6]))
	var routed []visitor
	for _, v := range others[6:34] {
		if v.from.As4()[3]%2 == 0 { // no two are neighbours
			s.n2.sh("ip route add blackhole " + v.from.String())
			routed = append(routed, v)
		}
	}
	// These hosts never see the SYN-ACK. They send one SYN, as masscan does.
	scanners := others[34:]
	shellBy(t, s.Clients[0].Run, "nft 'add table inet scan; add chain inet scan in { type filter hook input priority 0; }; "+
		"add rule inet scan in ip daddr { "+strings.Join(addressesOf(scanners), ", ")+" } drop'")
	keepVisiting(t, scanners, 200*time.Millisecond, func(v visitor) error {
		d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0)), Timeout: 300 * time.Millisecond}
		return v.host.Do(func() error { _, err := d.Dial("tcp", netip.AddrPortFrom(v.to, 80).String()); return err })
	})
	s.keepTrying(others[:6], 200*time.Millisecond, page)
	s.keepTrying(routed, 200*time.Millisecond, page)
	require.NoError(t, lab.Wait(t.Context(), 20*time.Second))
	seen := s.n1.serviceStatus(t.Context()).Nodes[1].Handshakes
	assert.NotZero(t, seen.Sampled)
	assert.Zero(t, seen.Failed)
	s.calm(began)
}
