package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// This file sets up everyday sites by the README's commands, runs what those print, and asks the clients.

// printedWith is the first command between backquotes that has some words.
func printedWith(t *testing.T, said, words string) string {
	t.Helper()
	for _, quoted := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(said, -1) {
		if strings.Contains(quoted[1], words) {
			return quoted[1]
		}
	}
	require.Failf(t, "no such command", "%q in\n%s", words, said)
	return ""
}

// moveAddress moves the node's address and routes to the interface that a script makes.
func (m *machine) moveAddress(script, to string) {
	m.t.Helper()
	m.sh(fmt.Sprintf(`routes=$(ip route show dev eth1 | grep via || true); ip address del %[2]s/24 dev eth1; %[1]s; ip link set %[3]s up
		ip address replace %[2]s/24 dev %[3]s; echo "$routes" | while read -r route; do [ -z "$route" ] || ip route replace $route dev %[3]s; done`, script, m.Port.Addr, to))
}

const intoBridge = "ip link add br0 type bridge mcast_snooping 0; ip link set eth1 master br0"

// restartAgent stops the agent of a fresh machine, and starts another.
func (m *machine) restartAgent() { m.sh("systemctl disable; systemctl start") }

func bothServe(t *testing.T, what string, clients []visitor, use visit, n1, n2 *machine) {
	t.Helper()
	awaitShares(t, what, n1, n2)
	allServed(t, what, clients, use)
	n2.awaitWords("healthy: 2 nodes")
}

func TestANodeInABridgeJoins(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	n1.serveNginx("listen 80;")
	n2.serveNginx("listen 80;")
	n2.moveAddress(intoBridge, "br0")
	said := n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	testenv.Contains(t, said, "n2 is serving")
	testenv.NotContains(t, said, "hypervisor", "active=one")
	bothServe(t, "joined", visitorsOf(l), getsPage(80, "nginx"), n1, n2)
}

func TestANodeWithAnUnusedCardJoins(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	n1.serveNginx("listen 80;")
	n2.serveNginx("listen 80;")
	n2.moveAddress("ip link set eth1 down; ip link set eth1 name eth2; ip link add eth1 type veth peer name spare", "eth2")
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	bothServe(t, "joined", visitorsOf(l), getsPage(80, "nginx"), n1, n2)
}

func TestANodeFollowsItsCard(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	for name, c := range map[string]struct {
		script, to string
		inFile     bool // the node's own file names the card
	}{
		"into a bridge":              {script: intoBridge, to: "br0"},
		"into a bridge, by its file": {script: intoBridge, to: "br0", inFile: true},
		"to a macvlan, by its file":  {script: "ip link add link eth1 name mv0 type macvlan mode bridge", to: "mv0", inFile: true},
		"to a new name":              {script: "ip link set eth1 down; ip link set eth1 name ens3", to: "ens3"},
	} {
		t.Run(name, func(t *testing.T) {
			l, n1, n2 := newMachines(t)
			n1.serveNginx("listen 80;")
			n2.serveNginx("listen 80;")
			n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
			if c.to == "br0" {
				n2.sh("sed -i '/^http:/d' " + configFile + "; echo 'http: eth1' >>" + configFile)
			}
			if c.inFile {
				n2.sh("earshot service export >>" + configFile + "; grep 'interface: eth1' " + configFile + "; earshot reload")
			}
			awaitShares(t, "joined", n1, n2)
			n2.moveAddress(c.script, c.to)
			lab.Eventually(t, formLimit, "the virtual IP follows", func() error {
				if addresses := n2.sh("ip -br address show " + c.to); !strings.Contains(addresses, serviceAddr.String()) {
					return fmt.Errorf("n2 has %s", addresses)
				}
				return nil
			})
			bothServe(t, "after the change", visitorsOf(l), getsPage(80, "nginx"), n1, n2)
			n2.restartAgent()
			bothServe(t, "after a restart", visitorsOf(l), getsPage(80, "nginx"), n1, n2)
			n2.sh("earshot check")
			if c.to == "br0" {
				testenv.Contains(t, n2.sh("ss -ltn"), n2.Port.Addr.String()+":7441")
			}
			require.NoError(t, lab.Armed(t.Context(), l.Nodes))
			require.NoError(t, n1.Port.Unplug())
			n1.killAll()
			allServed(t, "by n2 alone", visitorsOf(l), getsPage(80, "nginx"))
		})
	}
}

func TestACardWithoutAnAddressServes(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	l := newEmptyLab(t, lab.Options{Nodes: 2, Apart: true})
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	n1, n2 := newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1])
	for _, m := range []*machine{n1, n2} {
		m.sh("ip address flush dev eth1 scope global")
		m.serveNginx("listen 80;")
	}
	route := func(m *machine, said string) {
		m.sh(printedWith(t, said, "ip route add"))
		m.sh(strings.Replace(printedWith(t, said, "ip rule add"), "ROUTER", router.Port.Addr.String(), 1))
	}
	said := n1.sh("earshot init " + serviceAddr.String() + "/24 80 --interface eth1")
	testenv.Contains(t, said, "earshot join "+n1.Cluster.Addr.String())
	route(n1, said)
	route(n2, n2.join(said))
	clientsOf := func(vip netip.Addr) []visitor {
		clients := []visitor{{l.Clients[0], l.Clients[0].Port.Addr, vip}}
		for i := range visitors {
			clients = append(clients, visitor{&lab.Client{Namespace: router.Far}, router.Source(i), vip})
		}
		return clients
	}
	bothServe(t, "with the routes", clientsOf(serviceAddr), getsPage(80, "nginx"), n1, n2)

	second := serviceAddr.Next()
	said = n1.sh("earshot service add " + second.String() + "/24 80 --name second --interface eth1 --yes")
	for _, m := range []*machine{n1, n2} {
		m.sh(strings.Replace(printedWith(t, said, "ip rule add"), "ROUTER", router.Port.Addr.String(), 1))
	}
	allServed(t, "a second address", clientsOf(second), getsPage(80, "nginx"))
	n2.awaitWords("healthy: 2 nodes")
}

func TestAServerBehindARedirectIsChecked(t *testing.T) {
	testenv.Tool(t, "nginx")
	testenv.Tool(t, "iptables-nft")
	t.Parallel()
	const nftRule = "nft 'table ip own { chain pre { type nat hook prerouting priority -100; %s; }; }'"
	for name, c := range map[string]struct {
		rule, listen, settings string
		long                   bool
	}{
		"iptables, one active node": {rule: "iptables-nft -t nat -A PREROUTING -p tcp --dport 80 -j REDIRECT --to-ports 8080", listen: "8080", settings: "active=one"},
		"nftables":                  {rule: fmt.Sprintf(nftRule, "fib daddr type local tcp dport 80 redirect to :8080"), listen: "8080", long: true},
		"to loopback": {
			rule:   "echo 1 >/proc/sys/net/ipv4/conf/eth1/route_localnet; " + fmt.Sprintf(nftRule, "tcp dport 80 dnat to 127.0.0.1:8080"),
			listen: "127.0.0.1:8080", long: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.long {
				onlyInStories(t)
			}
			l, n1, n2 := newMachines(t)
			for _, m := range []*machine{n1, n2} {
				m.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*; " + c.rule)
				m.add("/etc/nginx/sites-enabled/test", "server { listen "+c.listen+"; return 200 nginx; }\n")
				m.serve(nginxUnit, 8080)
			}
			said := n1.sh("earshot init " + serviceAddr.String() + " 80 " + c.settings)
			said += n2.join(said)
			testenv.Contains(t, said, "tcp/80, which the firewall redirects to tcp/8080: nginx")
			testenv.NotContains(t, said+n2.sh("earshot check"), "no server listens", "role_by=hook")
			n1.follow(said)
			n2.awaitWords("healthy: 2 nodes")
			allServed(t, "joined", visitorsOf(l), getsPage(80, "nginx"))
			n1.stopServer()
			awaitShares(t, "nginx has ended on n1", n2)
			allServed(t, "by n2", visitorsOf(l), getsPage(80, "nginx"))
		})
	}
}

// The virtual IP and the agent must not move to the second card while the interface is made anew.
func TestANodeWaitsForTheInterfaceThatItNames(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	n1.serveNginx("listen 80;")
	n2.serveNginx("listen 80;")
	n1.moveAddress(intoBridge, "br0")
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	n1.sh("earshot service export >>" + configFile + "; earshot reload")
	awaitShares(t, "joined", n1, n2)
	n1.sh("ip link add wlan0 up type veth peer name air; ip link set air up; ip address add 192.168.56.22/24 dev wlan0 metric 600")
	n1.sh(fmt.Sprintf("ip link del br0; sleep 7; %s; ip link set br0 up; ip address add %s/24 dev br0; ip link del wlan0", intoBridge, n1.Port.Addr))
	n1.sh("ip route replace default via " + l.Clients[0].Port.Addr.String())
	awaitShares(t, "the bridge is back", n1, n2)
	testenv.Contains(t, n1.sh("ip -br address show br0"), serviceAddr.String())
}

func TestACardWithoutAnAddressIsNoSlip(t *testing.T) {
	t.Parallel()
	_, n1, _ := newMachines(t)
	n1.sh("ip link add eth0 up type veth peer name spare; ip link set spare up")
	testenv.Contains(t, n1.sh("! earshot init "+serviceAddr.String()+" 80 --interface eth0 2>&1"), "--interface eth1")
}

// The kernel gives the reply of a server behind REDIRECT the virtual IP as its source.
func TestARedirectedDNSServerPassesTheCheck(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nsd")
	l, n1, n2 := newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.add("/etc/nsd/home.zone", zone)
		m.add("/etc/nsd/test.conf", nsdConfig+" port: 5300\n")
		m.sh("for p in udp tcp; do iptables-nft -t nat -A PREROUTING -p $p --dport 53 -j REDIRECT --to-ports 5300; done")
		m.serve("nsd -d -c /etc/nsd/test.conf", 5300)
	}
	said := n2.join(n1.sh("earshot init " + serviceAddr.String() + " 53"))
	bothServe(t, "joined", visitorsOf(l), resolves, n1, n2)
	testenv.NotContains(t, said+n1.sh("earshot check"), "another address")
}

const nsdConfig = "zone:\n name: home.arpa\n zonefile: /etc/nsd/home.zone\nremote-control:\n control-enable: no\n" +
	"server:\n username: \"\"\n pidfile: \"\"\n database: \"\"\n zonelistfile: /run/zones\n xfrdfile: /run/xfrd\n xfrdir: /run\n"

const zone = "$ORIGIN home.arpa.\n@ 60 SOA ns root 1 60 60 60 60\n@ 60 NS ns\nnas 60 A 192.168.56.5\n"

// NSD on the wildcard replies from the node's own address.
func TestTheCureForAWrongReplyAddressKeepsTheChecks(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nsd")
	l, n1, n2 := newMachines(t)
	start := func(m *machine) { m.serve("nsd -d -c /etc/nsd/test.conf", 53) }
	for _, m := range []*machine{n1, n2} {
		m.add("/etc/nsd/home.zone", zone)
		m.add("/etc/nsd/test.conf", nsdConfig)
		start(m)
	}
	said := map[*machine]string{n1: n1.sh("earshot init " + serviceAddr.String() + " 53")}
	said[n2] = n2.join(said[n1])
	for m, text := range said {
		testenv.Contains(t, text, "from another address")
		m.sh(printedWith(t, text, "ip_nonlocal_bind"))
		addresses := regexp.MustCompile(`listen on each of .*`).FindString(text)
		for _, address := range regexp.MustCompile(`\d+(\.\d+){3}`).FindAllString(addresses, -1) {
			m.add("/etc/nsd/test.conf", " ip-address: "+address+"\n")
		}
		m.stopServer()
		start(m)
	}
	bothServe(t, "after the cure", visitorsOf(l), resolves, n1, n2)
	n1.follow(strings.ReplaceAll(said[n1], "name: NAME", "name: nas.home.arpa"))
	bothServe(t, "with the deeper check", visitorsOf(l), resolves, n1, n2)

	n2.stopServer()
	n2.add("/etc/nsd/home.zone", "typo\n")
	start(n2)
	awaitShares(t, "n2 lacks its zone", n1)
	allServed(t, "by n1", visitorsOf(l), resolves)
	allServed(t, "n2's own programs", []visitor{{&lab.Client{Namespace: n2.Namespace}, n2.Port.Addr, serviceAddr}}, resolves)
}
