package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"codeberg.org/miekg/dns"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

const dnsmasqWithName = dnsmasqUnit + " --address=/nas.home.arpa/192.168.56.5"

// A dnsPair is two machines with dnsmasq, set up by init and join. Its clients are behind their default gateway.
type dnsPair struct {
	*webSite
	router *lab.Router
}

func newDNSPair(t *testing.T) dnsPair {
	t.Helper()
	testenv.Tool(t, "dnsmasq")
	testenv.Tool(t, "nft")
	s := dnsPair{webSite: &webSite{t: t, hosts: map[string][]visitor{}}}
	s.Lab, s.n1, s.n2 = newMachines(t)
	var err error
	s.router, err = s.AddRouter(1500)
	require.NoError(t, err)
	for _, m := range []*machine{s.n1, s.n2} {
		setDefaultRoutes(t, m.Node, s.router, netlink.RouteAdd)
		m.sh("ip route del " + s.router.Sources.String())
		m.serve(dnsmasqWithName, 53)
	}
	s.n2.join(s.n1.sh(fmt.Sprintf("earshot init %s 53", serviceAddr)))
	awaitShares(t, "joined", s.n1, s.n2)
	s.n1.serveMetrics()
	s.n2.serveMetrics()
	far := &lab.Client{Namespace: s.router.Far}
	for i := range 200 {
		which, err := s.n1.API.Which(t.Context(), "dns", s.router.Source(i).String(), "")
		require.NoError(t, err)
		s.hosts[which.Node] = append(s.hosts[which.Node], visitor{far, s.router.Source(i), serviceAddr})
	}
	return s
}

// queries asks once by UDP, from a new port.
func queries(v visitor) error {
	from := net.UDPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0))
	c := dns.Client{Transport: &dns.Transport{ReadTimeout: time.Second, Dialer: &net.Dialer{LocalAddr: from}}}
	return v.host.Do(func() error {
		_, _, err := c.Exchange(context.Background(), dns.NewMsg("nas.home.arpa.", dns.TypeA), "udp", netip.AddrPortFrom(v.to, 53).String())
		return err
	})
}

// warns waits until the status of both nodes has a warning with all of some words. Without a code, it has none.
func (s dnsPair) warns(code string, words ...string) {
	s.t.Helper()
	fits := func(w api.Warning) bool {
		return w.Code == code && !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(w.Text, word) })
	}
	for _, m := range []*machine{s.n1, s.n2} {
		lab.Eventually(s.t, moveLimit, fmt.Sprintf("%s warns of %s %q", m.Name, code, words), func() error {
			got, err := m.API.Status(s.t.Context())
			if err == nil && (slices.ContainsFunc(got.Details, fits) || code == "" && len(got.Warnings) == 0) {
				return nil
			}
			return errors.Join(err, fmt.Errorf("%+v", got.Details))
		})
	}
}

// vpn makes the interface, route and rules that wg-quick does.
func vpn(allowed string) (up, down string) {
	up = "ip tuntap add wg0 mode tun; ip address add 10.99.0.2/32 dev wg0; ip link set wg0 up; "
	if allowed != "0.0.0.0/0" {
		return up + "ip route add " + allowed + " dev wg0", "ip link del wg0"
	}
	rules := "ip rule VERB not fwmark 51820 table 51820; ip rule VERB table main suppress_prefixlength 0; "
	return up + strings.ReplaceAll(rules, "VERB", "add") + "ip route add default dev wg0 table 51820", strings.ReplaceAll(rules, "VERB", "del") + "ip link del wg0"
}

const ufwWithoutUDP = "ufw allow 7440/tcp; ufw allow 53/tcp; ufw --force enable"

// No client comes between the fault and the move. Those that came before show that the tunnel would take replies.
func TestFirewallOrRouteFaultMovesAShareWithoutClientsF2N5(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "ufw")
	s := newDNSPair(t)
	vpnUp, vpnDown := vpn("0.0.0.0/0")
	s.n2.sh("nft 'add table inet site; add set inet site open { type inet_service; elements = { 53 }; };" +
		"add chain inet site c { type filter hook input priority 0; }; add rule inet site c iif != lo udp dport != @open drop'")
	if !testing.Short() {
		var networks strings.Builder
		for i := range 60_000 {
			fmt.Fprintf(&networks, "30.%d.%d.0/25,", i/256, i%256)
		}
		s.n2.add("/run/list.nft", "table inet site { set banned { type ipv4_addr; flags interval; elements = {"+networks.String()+"}; }; chain c { ip saddr @banned drop; }; }\n")
		s.n2.sh("nft -f /run/list.nft")
	}
	// With a policy of drop, these rules also lose the replies to the agent's own requests.
	s.n2.sh("for rule in '-i lo' '-p tcp --dport 53' '-p tcp --dport 7440' '-p icmp'; do iptables-legacy -A INPUT $rule -j ACCEPT; done")
	for _, c := range []struct{ do, undo, cause, cure string }{
		{do: vpnUp, undo: vpnDown, cause: "leave by wg0", cure: "ip rule add from " + serviceAddr.String()},
		{do: "nft delete element inet site open { 53 }", undo: "nft add element inet site open { 53 }", cause: "nftables blocks udp/53",
			cure: "nft insert rule inet site c"},
		{do: "iptables-legacy -P INPUT DROP", undo: "iptables-legacy -P INPUT ACCEPT", cause: "iptables-legacy blocks udp/53", cure: "--dport 53 -j ACCEPT"},
		{do: ufwWithoutUDP, undo: "ufw allow 53/udp", cause: "ufw blocks udp/53", cure: "sudo ufw allow 53/udp"},
	} {
		allServed(t, "before", s.wanted(), resolves)
		s.n2.sh(c.do)
		awaitShares(t, c.cause, s.n1)
		allServed(t, c.cause, s.wanted(), resolves) // from the same ports, so their flows have moved
		s.warns("cannot_serve", "n2", c.cause, c.cure)
		s.n2.sh(c.undo)
		s.warns("")
		s.n1.sh("earshot in n2") // each fault doubles the probation
		awaitShares(t, "repaired", s.n1, s.n2)
	}
}

func TestAFaultOfAllNodesMovesNothingF3N5(t *testing.T) {
	t.Parallel()
	s := newDNSPair(t)
	began := time.Now()
	s.n2.sh("iptables-nft -t raw -A PREROUTING -p tcp --dport 53 -j NOTRACK")
	s.warns("port_untracked", "n2", "tcp/53", "iptables -t raw -S")
	said, _ := s.n2.try("earshot check")
	testenv.Contains(t, said, "NOTRACK")
	s.n2.sh("iptables-nft -t raw -F")
	s.warns("")
	s.calm(began)

	// One node comes first, so a share may move for a moment.
	both := func(command string) {
		s.n1.sh(command)
		s.n2.sh(command)
	}
	closeUDP, openUDP := filter("inet", "site", "type filter hook input priority 0", "iif != lo udp dport 53 drop")
	both(closeUDP)
	s.warns("port_closed", "n1", "nftables blocks udp/53")
	s.warns("port_closed", "n2", "nftables blocks udp/53")
	awaitPages(t, s.Nodes, "EarshotOutage")
	awaitShares(t, "closed", s.n1, s.n2)
	both(openUDP)

	up, down := vpn("0.0.0.0/0")
	both(up)
	s.warns("route_detour", "n1", "leave by wg0")
	s.warns("route_detour", "n2", "leave by wg0")
	_ = queries(s.wanted()[0])
	s.warns("replies_lost", "n2", "leave by wg0")
	awaitPages(t, s.Nodes, "EarshotOutage")
	both(down)
	s.warns("")
}

// Its clients never notice the node.
func TestANodeThatBootsWithAClosedPortGetsNoBucketF1(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 2, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80", "udp/7000")}})
	n := l.Nodes[1]
	losesPower(t, l, n)
	lab.Eventually(t, moveLimit, "the failover", func() error {
		if slices.Contains(ownersOf(t, l.Nodes[0], "web"), n.Name) {
			return errors.New("n2 has buckets")
		}
		return nil
	})
	closeUDP, openUDP := filter("inet", "site", "type filter hook input priority 0", "udp dport 7000 drop")
	shell(t, n, closeUDP)
	logged := len(n.DebugLog())
	hasPower(t, l, n)
	givesUp(t, l, n, "nftables blocks udp/7000")
	require.NoError(t, n.Stop())
	restarted := len(n.DebugLog())
	require.NoError(t, n.Start())
	lab.Eventually(t, moveLimit, "the next agent finds it, too", func() error {
		if !strings.Contains(n.DebugLog()[restarted:], `msg="cannot serve"`) {
			return errors.New("not yet")
		}
		return nil
	})
	if log := n.DebugLog()[logged:]; strings.Contains(log, "step=gain node="+n.Name) {
		t.Errorf("it has had buckets:\n%s", log)
	}
	shell(t, n, openUDP)
	whole(t, l, formLimit)
}

// keepVisiting has hosts visit until the test ends, whatever comes of it.
func keepVisiting(t *testing.T, hosts []visitor, pause time.Duration, use visit) {
	var visits sync.WaitGroup
	t.Cleanup(visits.Wait)
	visits.Go(func() { visitInTurn(t.Context(), hosts, pause, func(v visitor) { _ = use(v) }) })
}

// No rule shows this, and a test datagram passes.
func TestAServerThatIgnoresRoutedClientsYieldsH1(t *testing.T) {
	t.Parallel()
	s := newDNSPair(t)
	s.n2.stopServer()
	s.n2.serve(dnsmasqWithName+" --local-service", 53)
	keepVisiting(t, s.wanted(), 50*time.Millisecond, queries)
	s.warns("cannot_serve", "n2", "udp/53 get no reply", "local-service")
	allServed(t, "moved", s.wanted(), queries)
}

// These are the sites of TestUnwantedClientsMoveNothingH2 with UDP, and a VPN that leaves the clients alone.
func TestUnwantedUDPClientsMoveNothingH2F2(t *testing.T) {
	t.Parallel()
	const input, often = "input priority 0", 50 * time.Millisecond
	rule := func(m *machine, hook, rule string, hosts []string) {
		do, _ := filter("inet", "site", "type filter hook "+hook, "iif != lo udp dport 53 "+strings.ReplaceAll(rule, "HOSTS", "{ "+strings.Join(hosts, ", ")+" }"))
		m.sh(do)
	}
	allowList := func(s dnsPair, more ...string) {
		rule(s.n1, input, "ip saddr != HOSTS drop", append(addressesOf(s.wanted()), more...))
		rule(s.n2, input, "ip saddr != HOSTS drop", append(addressesOf(s.wanted()), more...))
		s.keepTrying(slices.Concat(s.strangers("n1", 60), s.strangers("n2", 60)), often, queries)
	}
	for name, begin := range map[string]func(dnsPair){
		"bans and a VPN for one network": func(s dnsPair) {
			up, _ := vpn("10.99.0.0/16")
			s.n2.sh(up)
			rule(s.n2, input, "ip saddr HOSTS reject", addressesOf(s.strangers("n2", 4)))
			s.keepTrying(s.strangers("n2", 4), often, queries)
		},
		"the peer is banned": func(s dnsPair) { rule(s.n2, input, "ip saddr HOSTS reject", []string{s.n1.Port.Addr.String()}) },
		"the peer is banned before conntrack": func(s dnsPair) {
			rule(s.n2, "prerouting priority -300", "ip saddr HOSTS drop", []string{s.n1.Port.Addr.String()})
		},
		"an allow-list with the nodes":    func(s dnsPair) { allowList(s, s.n1.Port.Addr.String(), s.n2.Port.Addr.String()) },
		"an allow-list without the nodes": func(s dnsPair) { allowList(s) },
		"a botnet that only n2 bans": func(s dnsPair) {
			bots := slices.Concat(s.strangers("n1", 12), s.strangers("n2", 12))
			allServed(s.t, "before the ban", bots, queries)
			rule(s.n2, input, "ip saddr HOSTS drop", addressesOf(bots))
			s.keepTrying(bots, often, queries)
		},
		"a block list with the peer": func(s dnsPair) {
			rule(s.n2, input, "ip saddr HOSTS reject", append(addressesOf(s.strangers("n2", 60)), s.n1.Port.Addr.String()))
			s.keepTrying(s.strangers("n2", 60), often, queries)
		},
		"hosts send what the server ignores": func(s dnsPair) { keepVisiting(s.t, s.strangers("n2", 30), often, sendsTo(53)) },
	} {
		for _, pause := range []time.Duration{5 * time.Second, often} {
			t.Run(fmt.Sprintf("%s, a client every %v", name, pause), func(t *testing.T) {
				if !strings.Contains(name, "VPN") || pause == often {
					onlyInStories(t)
				}
				t.Parallel()
				s := newDNSPair(t)
				healthySiteCase{wanted: queries, pauses: true, begin: func(*webSite) { begin(s) }}.run(s.webSite, pause)
			})
		}
	}
}

// sendsTo sends one datagram from a new port, and waits for no reply.
func sendsTo(port uint16) visit {
	return func(v visitor) error {
		d := net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0))}
		return v.host.Do(func() error {
			conn, err := d.DialContext(context.Background(), "udp", netip.AddrPortFrom(v.to, port).String())
			if err != nil {
				return err
			}
			_, err = conn.Write([]byte("x"))
			return errors.Join(err, conn.Close())
		})
	}
}
