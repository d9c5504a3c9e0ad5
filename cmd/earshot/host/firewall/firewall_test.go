package firewall

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/spec"
)

func recorded(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return string(text)
}

// packet reads "tcp/80", or "tcp/80 SOURCE". Without a source it is from any client.
func packet(text string) Packet {
	ports, from, _ := strings.Cut(text, " ")
	p := Packet{Interface: "eth0", To: netip.MustParseAddr("192.168.56.20"), From: netip.MustParsePrefix("0.0.0.0/0")}
	if from != "" {
		p.From = netip.MustParsePrefix(from)
	}
	if p.From.Addr().Is6() {
		p.To = netip.MustParseAddr("2001:db8::20")
	}
	if !p.From.IsSingleIP() {
		p.NotFrom = []netip.Addr{netip.MustParseAddr("192.168.56.12"), netip.MustParseAddr("192.168.56.13")}
	}
	p.Ports, _ = hashmode.ParsePorts(ports)
	return p
}

// assertCures checks packets against the start of their cure, or "" if they may pass.
func assertCures(t *testing.T, r Rules, cures map[string]string) {
	t.Helper()
	for text, want := range cures {
		var got string
		if b, blocked := r.Blocks(packet(text)); blocked {
			got = b.Cure(packet(text).Ports)
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestUFW(t *testing.T) {
	r := Rules{tables: append(parseIPTables("iptables", recorded(t, "ufw.iptables")), parseIPTables("ip6tables", recorded(t, "ufw.ip6tables"))...)}
	assertCures(t, r, map[string]string{
		"tcp/80": "", "tcp/80 ::/0": "", "tcp/465": "", // profiles
		"tcp/22": "", "udp/6003": "", "udp/6005-6010": "",
		"tcp/7440 192.168.56.12/32": "", "tcp/7440 192.168.56.13/32": "",
		"tcp/7440 192.168.56.14/32": "sudo ufw allow 7440/tcp",
		"tcp/443":                   "sudo ufw allow 443/tcp",
		"tcp/443 ::/0":              "sudo ufw allow 443/tcp",
		"udp/80":                    "sudo ufw allow 80/udp",
		"tcp/25":                    "sudo ufw allow 25/tcp", // open on another interface
		"udp/6008-6010":             "sudo ufw allow 6008:6010/udp",
		"tcp/23":                    "delete the rule",
	})
}

// Docker takes the packets of a published port past ufw.
func TestAPublishedPortIsOpen(t *testing.T) {
	const docker = "*nat\n:PREROUTING ACCEPT [0:0]\n:DOCKER - [0:0]\n-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n" +
		"-A DOCKER -i docker0 -j RETURN\n-A DOCKER ! -i docker0 -p tcp -m tcp --dport 443 -j DNAT --to-destination 172.17.0.2:443\nCOMMIT\n"
	assertCures(t, Rules{tables: parseIPTables("iptables", recorded(t, "ufw.iptables")+docker)}, map[string]string{"tcp/443": "", "tcp/444": "sudo ufw"})
}

func TestIPTables(t *testing.T) {
	const rules = `*filter
:INPUT ACCEPT [0:0]
:inner - [0:0]
-A INPUT -p tcp -m tcp --dport 1 -m comment --comment "no -j DROP" -j ACCEPT
-A INPUT -p tcp -m tcp --dport 2 -m set --match-set friends src -j ACCEPT
-A INPUT -p tcp -m tcp --dport 3 -j NFQUEUE --queue-num 1
-A INPUT -p tcp -m tcp --dport 4 -g inner
-A INPUT -p tcp -m tcp --dport 5 -j inner
-A INPUT -s 10.0.0.0/8 -p tcp -m tcp --dport 6 -j ACCEPT
-A INPUT -p udp -m multiport ! --dports 7,8 -j ACCEPT
-A INPUT -i wg+ -j ACCEPT
-A INPUT -j REJECT --reject-with icmp-host-prohibited
-A inner -j LOG
COMMIT
`
	assertCures(t, Rules{tables: parseIPTables("iptables-legacy", rules)}, map[string]string{
		"tcp/1": "", "tcp/2": "", "tcp/3": "", "tcp/4": "", "tcp/6": "", "udp/9": "", "tcp/5 ::/0": "",
		"tcp/5": "sudo iptables-legacy -t filter -I INPUT -p tcp --dport 5 -j ACCEPT", "udp/8": "sudo", "tcp/6 192.168.56.0/24": "sudo",
	})
}

func TestFirewalldsRules(t *testing.T) {
	assertCures(t, Rules{tables: parseNFT(recorded(t, "firewalld.json")).tables()}, map[string]string{
		"tcp/80": "", "tcp/80 ::/0": "", "tcp/25": "", "tcp/8080": "", "tcp/7440 192.168.56.12/32": "",
		"tcp/7440 192.168.56.13/32": "sudo firewall-cmd --zone=public --add-port=7440/tcp && sudo firewall-cmd --permanent --zone=public --add-port=7440/tcp",
		"tcp/7441 192.168.56.12/32": "sudo firewall-cmd --zone=internal --add-port=7441/tcp",
		"udp/53-54":                 "sudo firewall-cmd --zone=public --add-port=53-54/udp",
		"tcp/25 ::/0":               "sudo firewall-cmd --zone=public",
	})
}

func TestNFTables(t *testing.T) {
	assertCures(t, Rules{tables: parseNFT(recorded(t, "plain.json")).tables()}, map[string]string{
		"tcp/80": "", "tcp/443": "", "udp/53": "", "tcp/853": "", "tcp/8050": "", "tcp/7440 192.168.56.12/32": "",
		"tcp/22": "", "tcp/81": "", "tcp/8443": "", // these cannot be told
		"tcp/53": "sudo nft insert rule inet filter input tcp dport 53 accept",
		"tcp/23": "sudo", "tcp/25": "sudo", "udp/443": "sudo", "tcp/8100": "sudo", "tcp/7440 192.168.56.13/32": "sudo",
	})
}

func TestWhatCannotBeReadClosesNothing(t *testing.T) {
	for _, text := range []string{"", "*filter\n:INPUT\n-A\n-A INPUT -j\nCOMMIT\n", "COMMIT\n-A a b\n", `{"nftables": [{"table": 1}]}`} {
		assertCures(t, Rules{tables: append(parseIPTables("iptables", text), parseNFT(text).tables()...)}, map[string]string{"tcp/80": ""})
	}
}

func TestWhatFirewalldForgets(t *testing.T) {
	const trusted = "\ntrusted\n  target: ACCEPT\n"
	rich := func(rule string) string { return "  rich rules: \n\trule family=\"ipv4\" " + rule + "\n" }
	for _, c := range []struct {
		runtime, permanent string // of the default zone, and then of others
		forgets            bool
	}{
		{runtime: "  ports: 80/tcp\n", permanent: "  ports: 80/udp\n", forgets: true},
		{runtime: "  ports: 80/tcp\n", permanent: "  ports: 1-100/tcp\n", forgets: false},
		{runtime: "  services: ssh http\n", permanent: "  services: ssh\n", forgets: true},
		{runtime: "  services: suite\n", forgets: true},
		{runtime: "  ports: 80/tcp\n", permanent: "  services: suite\n", forgets: false},
		{runtime: "  services: ssh\n", forgets: false}, // a policy has opened it
		{runtime: rich(`source address="10.0.0.0/8" port port="80" protocol="tcp" accept`), forgets: true},
		{runtime: "  ports: 80/tcp\n", permanent: rich(`service name="http" accept`), forgets: false},
		{runtime: "  ports: 80/tcp\n", permanent: rich(`source address="192.168.56.12" accept`), forgets: true}, // only a node
		{runtime: trusted + "  sources: 10.0.0.0/8\n", permanent: trusted, forgets: true},
		{runtime: trusted + "  interfaces: eth0\n", permanent: trusted, forgets: true},
		{runtime: trusted + "  interfaces: eth0\n", permanent: trusted + "  interfaces: eth0\n", forgets: false},
		{runtime: "\nby-profile\n  target: ACCEPT\n  interfaces: eth0\n", permanent: "\nby-profile\n  target: ACCEPT\n", forgets: false},
	} {
		answers := map[string]string{
			"--list-all-zones": "public (default, active)\n" + c.runtime, "--permanent --list-all-zones": "public (default)\n" + c.permanent,
			"--get-default-zone": "public\n", "--permanent --get-zone-of-interface=eth0": "by-profile\n",
			"--info-service=http": "http\n  ports: 80/tcp\n", "--info-service=suite": "suite\n  ports: \n  includes: ssh http\n",
		}
		f := AskFirewalld(t.Context(), func(_ context.Context, args ...string) string { return answers[strings.Join(args[1:], " ")] })
		assert.Equal(t, c.forgets, f.Forgets(t.Context(), packet("tcp/80")), "%+v", c)
	}
}

func TestWhichRulesAreObstacles(t *testing.T) {
	const raw, filter = "*raw\n:PREROUTING ACCEPT\n:OUTPUT ACCEPT\n:mine -\n", "*filter\n:INPUT DROP\n:OUTPUT DROP\n"
	for rules, want := range map[string]string{
		raw + "-A PREROUTING -p tcp --dport 80 -j NOTRACK":                                                "untracked tcp/80",
		raw + "-A OUTPUT -o eth0 -p udp --sport 123 -j CT --notrack":                                      "untracked udp/123",
		raw + "-A PREROUTING -j mine\n-A mine -p tcp --tcp-flags FIN,SYN,RST,ACK SYN -j CT --notrack":     "untracked tcp/80",
		raw + "-A PREROUTING -p tcp --dport 80 -j CT --helper ftp":                                        "",
		raw + "-A PREROUTING -i lo -j NOTRACK\n-A OUTPUT -o lo -j NOTRACK":                                "",
		raw + "-A PREROUTING -d 192.168.56.20 -j ACCEPT\n-A PREROUTING -j NOTRACK":                        "",
		raw + "-A PREROUTING -p tcp --sport 80 -j NOTRACK\n-A OUTPUT -p tcp --dport 80 -j NOTRACK":        "", // a proxy's backends
		raw + "-A PREROUTING -s 10.1.0.0/16 -j NOTRACK\n-A OUTPUT -s 192.168.56.12 -j NOTRACK":            "",
		filter + "-A INPUT -p tcp -j ACCEPT":                                                              "closed udp/123",
		filter + "-A INPUT -p tcp -j ACCEPT\n-A INPUT -s 192.168.56.12 -j ACCEPT":                         "closed udp/123 but for nodes",
		filter + "-A INPUT -s 192.168.56.99 -j ACCEPT":                                                    "",
		filter + "-A INPUT -p tcp -j ACCEPT\n-A INPUT -p udp --sport 123 --dport 123 -j ACCEPT":           "", // ntpd sends so
		filter + "-A INPUT -p udp -j ACCEPT\n-A INPUT -p tcp ! --tcp-flags FIN,SYN,RST,ACK SYN -j ACCEPT": "closed tcp/80",
	} {
		q := spec.FirewallQuery{Nodes: packet("tcp/80").NotFrom}
		q.Add("web", packet("tcp/80").To, "eth0", []string{"esp", "tcp/80", "udp/123"})
		got := ""
		for _, o := range (Rules{tables: parseIPTables("iptables", rules+"\nCOMMIT\n")}).Obstacles(q) {
			got += string(o.Kind) + " " + o.Numbers.String()
			if o.AdmitsNodes {
				got += " but for nodes"
			}
		}
		if got != want {
			t.Errorf("%s\ngives %q, want %q", rules, got, want)
		}
	}
}

func TestTheZoneOfAChain(t *testing.T) {
	for chain, want := range map[string]string{
		"filter_IN_public": "public", "IN_work": "work", "filter_IN_public_to_HOST": "public", "IN_my_zone_to_HOST": "my_zone",
		"filter_IN_public_deny": "", "filter_IN_policy_allow-host-ipv6": "", "filter_INPUT": "",
	} {
		assert.Equal(t, want, zoneOf(chain), chain)
	}
}

func TestWhereAPortIsRedirected(t *testing.T) {
	const to8080 = "-p tcp -m tcp --dport 80 -j REDIRECT --to-ports 8080"
	port := func(number uint16) netip.AddrPort { return netip.AddrPortFrom(netip.Addr{}, number) }
	for rules, want := range map[string][]Redirect{
		"-A PREROUTING " + to8080: {{To: port(8080), Sure: true}},
		"-A PREROUTING -m addrtype --dst-type LOCAL -j mine\n-A mine " + to8080:    {{To: port(8080), Sure: true}},
		"-A PREROUTING -s 10.8.0.0/24 -j mine\n-A mine " + to8080:                  {{To: port(8080)}},
		"-A PREROUTING -p tcp --dport 80 -j DNAT --to-destination 127.0.0.1:8080":  {{To: netip.MustParseAddrPort("127.0.0.1:8080"), Sure: true}},
		"-A PREROUTING -p tcp -j REDIRECT --to-ports 81\n-A PREROUTING " + to8080:  {{To: port(81), Sure: true}},
		"-A PREROUTING -d 192.168.56.20 -j RETURN\n-A PREROUTING " + to8080:        nil,
		"-A PREROUTING -i wg0 " + to8080 + "\n-A PREROUTING -d 10.0.0.1 " + to8080: nil,
		"-A OUTPUT " + to8080: nil,
	} {
		tables := parseIPTables("iptables", "*nat\n:PREROUTING ACCEPT\n:OUTPUT ACCEPT\n:mine -\n"+rules+"\nCOMMIT\n")
		assert.Equal(t, want, Rules{tables: tables}.Redirects(packet("tcp/80")), rules)
	}
}
