package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// serveNginx starts nginx with one listen directive.
func (m *machine) serveNginx(listen string) {
	m.t.Helper()
	m.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*")
	m.add("/etc/nginx/sites-enabled/test", "server { "+listen+" return 200 nginx; }\n")
	m.serve(nginxUnit, 80)
}

// Machines without IPv4 become a cluster by the two commands.
func TestInitAndJoinWithoutIPv4(t *testing.T) {
	t.Parallel()
	t.Run("static", func(t *testing.T) {
		t.Parallel()
		withoutIPv4(t, "", "")
	})
	t.Run("DHCPv6", func(t *testing.T) { // which gives an address without its network
		t.Parallel()
		withoutIPv4(t, "ip address del $own/64 dev eth1; ip address add $own/128 dev eth1; ip route add fd00:38::/64 dev eth1", "--interface eth1")
	})
}

func withoutIPv4(t *testing.T, prepare, flags string) {
	t.Helper()
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "ip")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.sh("own=" + m.Port.IPv6.String() + "; ip -4 address flush dev eth1; " + prepare)
		m.serveNginx("listen [::]:80; listen 127.0.0.1:80;")
	}
	vip := netip.MustParseAddr(l.Service.IPv6.Addr().String() + "20")
	said := n1.sh(fmt.Sprintf("earshot init %s 80 %s", vip, flags))
	testenv.Contains(t, said, "tcp/80: nginx listens and answers HTTP", "nginx answers at "+vip.String())
	testenv.Contains(t, n2.join(said), "nginx answers at "+vip.String())
	awaitShares(t, "joined", n1, n2)
	var clients []visitor
	for i := range visitors {
		from := netip.MustParseAddr(fmt.Sprintf("%s1:%d", l.Service.IPv6.Addr(), i))
		require.NoError(t, l.Clients[0].AddAddress(from.String()+"/64"))
		clients = append(clients, visitor{l.Clients[0], from, vip})
	}
	allServed(t, "both nodes", clients, getsPage(80, "nginx"))
	n2.stopServer()
	allServed(t, "stopped", clients, getsPage(80, "nginx"))
}

// The virtual IP is in another network than the nodes, and the servers listen on it alone.
func TestInitAndJoinOutsideTheNodesNetwork(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "ip")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
		m.serveNginx("listen 172.20.0.50:80;")
	}
	refusal, code := n1.try("earshot init 172.20.0.50/24 80")
	testenv.Contains(t, refusal, "--interface")
	if code != 2 {
		t.Errorf("without an interface: exit status %d", code)
	}
	const cure = "ip route add 172.20.0.0/24 dev eth1"
	said := n1.sh("earshot init 172.20.0.50/24 80 --interface eth1")
	testenv.Contains(t, said, cure, "tcp/80: nginx listens and answers HTTP")
	testenv.Contains(t, n2.join(said), cure)
	testenv.Contains(t, n2.file("/etc/earshot/earshot.yaml"), "http://172.20.0.50/")
	testenv.Contains(t, n2.sh("earshot check"), cure)
	n1.sh(cure)
	n2.sh(cure)
	if said := n2.sh("earshot check"); strings.Contains(said, cure) {
		t.Error("the route is there, and check asks for it")
	}
	awaitShares(t, "joined", n1, n2)
	var clients []visitor
	for i := range visitors {
		from := netip.AddrFrom4([4]byte{172, 20, 0, byte(100 + i)})
		require.NoError(t, l.Clients[0].AddAddress(from.String()+"/24"))
		clients = append(clients, visitor{l.Clients[0], from, netip.MustParseAddr("172.20.0.50")})
	}
	allServed(t, "both nodes", clients, getsPage(80, "nginx"))
	n2.stopServer()
	allServed(t, "stopped", clients, getsPage(80, "nginx"))
}

// A server that misses the virtual IP, a port without a server, SNAT rules, and a config that is made for
// one node: each is named with its cure.
func TestInitJoinAndCheckNameWhatIsWrong(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"nginx", "nft", "iptables-nft"} {
		testenv.Tool(t, tool)
	}
	_, n1, n2 := newMachines(t)
	n1.serveNginx("listen 192.168.56.11:80;")
	deaf := []string{"tcp/80: nginx listens on 192.168.56.11, but not on 192.168.56.20", "make it listen on 0.0.0.0"}
	testenv.Contains(t, n1.sh("earshot init 192.168.56.20 80 udp/514"), append(deaf, "unchecked  udp/514: no server listens")...)
	n1.sh(`nft 'table inet own { chain out { type nat hook postrouting priority 100; oifname "x" snat ip to 192.168.56.20; oifname "y" snat ip to 192.168.56.11; }; }'
		iptables-nft -t nat -A POSTROUTING -o x -p tcp -j SNAT --to-source 192.168.56.19-192.168.56.21:2000-3000`)
	said, code := n1.try("earshot check")
	if code != failed {
		t.Errorf("exit status %d", code)
	}
	testenv.Contains(t, said, append(deaf, "udp/514: no server listens", "chain out of table inet own is an SNAT rule to 192.168.56.20",
		"chain POSTROUTING of table ip nat is an SNAT rule to 192.168.56.20", "no SNAT source and no gateway", "no clients are served", "\nFailed: 1 error")...)
	if got := strings.Count(said, "is an SNAT rule"); got != 2 {
		t.Errorf("%d SNAT rules are named", got)
	}

	n1.sh("earshot service export | grep -v ' check:' >>/etc/earshot/earshot.yaml") // from here on the file is kept by hand
	n1.add("/etc/earshot/earshot.yaml", "    check: {http: \"http://mon:secret@192.168.56.11/\"}\nrestart_lease: 20s\nhooks: {on_gain: /bin/true}\n")
	testenv.Contains(t, n2.sh("earshot join --no-start "+n1.sh("earshot invite -q")), "tests the server of n1 (192.168.56.11)", "n1 also sets hooks")
	testenv.Contains(t, n2.file("/etc/earshot/earshot.yaml"), "restart_lease: 20s", "secret")
	if info, err := os.Stat(n2.root + "/etc/earshot/earshot.yaml"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("a config with a password: %v, %v", info, err)
	}
}

// A server that listens on the virtual IP as soon as that appears gets its checks after the start.
func TestInitChecksAServerThatWaitsForTheVirtualIP(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "dnsmasq")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.add("/etc/dnsmasq.conf", "listen-address=127.0.0.1,192.168.56.20\nbind-dynamic\n")
	m.serve(dnsmasqUnit, 53)
	testenv.Contains(t, m.sh("earshot init 192.168.56.20 53"), "udp/53: dnsmasq listens and answers DNS", "tcp/53: dnsmasq listens and answers DNS")
	m.stopServer()
	lab.Eventually(t, formLimit, "the agent runs the checks", func() error {
		s, err := m.API.Status(t.Context())
		if err == nil && !strings.Contains(fmt.Sprint(s.Services), "no server listens") {
			err = fmt.Errorf("%+v", s.Services)
		}
		return err
	})
}

// Unbound on 0.0.0.0 replies by UDP from the node's own address.
func TestAReplyFromAnotherAddressIsFound(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "unbound")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.sh(unboundPrepare)
	m.add("/etc/unbound/unbound.conf.d/test.conf", "server:\n  interface: 0.0.0.0\n")
	m.serve(unboundUnit, 53)
	wrong := []string{"udp/53: unbound answers requests to 192.168.56.20 from another address", "`interface-automatic: yes`"}
	testenv.Contains(t, m.sh("earshot init 192.168.56.20 53"), wrong...)
	said, code := m.try("earshot check")
	testenv.Contains(t, said, wrong...)
	if code != failed {
		t.Errorf("exit status %d", code)
	}
	m.stopServer()
	m.add("/etc/unbound/unbound.conf.d/test.conf", "  interface-automatic: yes\n")
	m.serve(unboundUnit, 53)
	testenv.Contains(t, m.sh("earshot check"), "udp/53: unbound answers at 192.168.56.20")
}

// SNAT rules are found in each family, whichever program has made them.
func TestSNATRulesOfEveryFirewallAreFound(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"nft", "iptables-nft", "iptables-legacy"} {
		testenv.Tool(t, tool)
	}
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	for _, tt := range []struct{ vip, own, iptables, family string }{
		{"192.168.56.20", "192.168.56.11", "iptables", "ip"}, {"fd00:38::20", "fd00:38::b", "ip6tables", "ip6"},
	} {
		want := []string{"chain out of table inet own", "chain POSTROUTING of table " + tt.family + " nat"}
		for _, to := range []string{tt.own, tt.vip} {
			m.sh(fmt.Sprintf(`nft 'table inet own { chain out { type nat hook postrouting priority 100; oifname "x" snat %s to %s; }; }'`, tt.family, to))
			m.sh(tt.iptables + "-nft -t nat -A POSTROUTING -o x -j SNAT --to-source " + to)
			// A kernel may lack the legacy tables.
			if _, code := m.try(tt.iptables + "-legacy -t nat -A POSTROUTING -o x -j SNAT --to-source " + to); code == 0 && to == tt.vip {
				want = append(want, tt.iptables+"-legacy -t nat -A POSTROUTING")
			}
		}
		said := m.sh("earshot init --dry-run " + tt.vip + " 80")
		testenv.Contains(t, said, want...)
		if strings.Count(said, "is an SNAT rule to "+tt.vip) != len(want) {
			t.Errorf("not %d rules:\n%s", len(want), said)
		}
	}
}
