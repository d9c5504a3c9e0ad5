package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

var siteLease = flag.Duration("handshakes.lease", 0, "the lease of clusters behind a router; 0: that of the other tests")

// A routedSite is a cluster whose clients are behind its default gateway.
type routedSite struct {
	*lab.Lab
	t       *testing.T
	router  *lab.Router
	vip     netip.Addr
	sources []netip.Addr
}

// newRoutedSite has one service, web. change may alter it and the nodes' configs.
func newRoutedSite(t *testing.T, o lab.Options, service lab.Service, change ...func(*lab.Config)) routedSite {
	t.Helper()
	testenv.Tool(t, "nft")
	testenv.Tool(t, "ip")
	o.Services, o.Lease = map[string]lab.Service{"web": service}, cmp.Or(*siteLease, o.Lease)
	s := routedSite{Lab: newLab(t, o), t: t, vip: netip.MustParsePrefix(service.Address).Addr()}
	var err error
	s.router, err = s.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range s.Nodes {
		setDefaultRoutes(t, n, s.router, netlink.RouteAdd)
		for _, f := range change {
			f(&n.Config)
		}
	}
	startAgents(t, s.Lab)
	awaitFirstMoves(t, s.Lab)
	s.sources = s.evenSources(siteClients)
	return s
}

// evenSources gives each node as many clients. By chance one could get fewer than the three that a verdict needs (rule H2).
func (s routedSite) evenSources(count int) (all []netip.Addr) {
	owners, service := ownersOf(s.t, s.Nodes[0], "web"), ask(s.t, s.Nodes[0]).service("web")
	nodes, has := len(slices.Compact(slices.Sorted(slices.Values(owners)))), map[string]int{}
	for i := 0; len(all) < count; i++ {
		source := s.router.Source(i)
		if s.vip.Is6() {
			source = s.router.Sources6[i]
		}
		node := service.ownerOf(owners, netip.AddrPortFrom(source, 0), webPort)
		if has[node]*nodes < count {
			all = append(all, source)
			has[node]++
		}
	}
	return all
}

// siteClients is how many clients a site has.
const siteClients = 24

// siteRate is how many connections the clients of a site open in a second.
const siteRate = 20

// clients starts 24 of them, and returns when each has been served twice. They give up before a third SYN.
func (s routedSite) clients() *load.Run {
	s.t.Helper()
	run := s.start(load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Timeout: 1500 * time.Millisecond})
	s.served(run)
	return run
}

func (s routedSite) start(p load.Plan) *load.Run {
	s.t.Helper()
	p.Rate, p.Sources = siteRate, s.sources
	run, err := load.Start(s.router.Far, p)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _, _ = run.Stop() })
	return run
}

// served waits until the requests of the last two seconds have all been answered.
func (s routedSite) served(run *load.Run) {
	s.t.Helper()
	began := time.Now()
	lab.Eventually(s.t, moveLimit, "all clients are served", func() error {
		all := run.Records().Since(began)
		if last := all[max(len(all)-2*siteRate, 0):]; len(last) < 2*siteRate || len(last.Failed()) > 0 {
			return fmt.Errorf("%v", last.Summary())
		}
		return nil
	})
}

// says waits until the status has a verdict and a warning with some words. Without a code it has no warning.
func (s routedSite) says(served, code, words string) time.Duration {
	s.t.Helper()
	return lab.Eventually(s.t, moveLimit, fmt.Sprintf("the verdict %q with %s %q", served, code, words), func() error {
		got, err := s.Nodes[0].API.Status(s.t.Context())
		found := slices.ContainsFunc(got.Details, func(w api.Warning) bool { return w.Code == code && strings.Contains(w.Text, words) })
		if err != nil || served != "" && got.Cluster.Served != served || !found && (code != "" || len(got.Warnings) > 0) {
			return fmt.Errorf("%s, %q: %w", got.Cluster.Served, got.Warnings, err)
		}
		return nil
	})
}

// assertCheckFails demands a failure with some words, and the exit status for it.
func (s routedSite) assertCheckFails(words string) {
	s.t.Helper()
	if c, code := runCheck(s.t, s.Nodes[0]); code != failed || !c.says("fail", words) {
		s.t.Errorf("check: exit status %d, and no failure has %q: %+v", code, words, c.failures())
	}
}

// filter adds a table with one rule, and returns the command that removes it.
func filter(family, table, hook, rule string) (do, undo string) {
	return fmt.Sprintf("nft 'add table %[1]s %[2]s; add chain %[1]s %[2]s c { %[3]s; }; add rule %[1]s %[2]s c %[4]s'", family, table, hook, rule),
		fmt.Sprintf("nft delete table %s %s", family, table)
}

// A clientFault makes the clients of one node fail, and passes all that the nodes tell each other.
type clientFault struct {
	do, undo string
	atSwitch bool   // the commands run there. PORT stands for the node's
	step     string // that the status names
	// routed: it spares hosts of the segment, so a test handshake passes.
	routed bool
}

func (s routedSite) inflict(c clientFault, n *lab.Node) (repair func()) {
	s.t.Helper()
	run := func(command string) {
		s.t.Helper()
		command = strings.NewReplacer("PORT", n.Port.SwitchPort(), "NODE", n.Name, "VIP", s.vip.String(), "GATEWAY", s.router.Port.Addr.String()).Replace(command)
		if c.atSwitch {
			shellBy(s.t, s.Service.Run, command)
		} else {
			shell(s.t, n, command)
		}
	}
	run(c.do)
	return func() { s.t.Helper(); run(c.undo) }
}

const (
	noSYNACK = "the SYN gets no SYN-ACK"
	noACK    = "the SYN-ACK gets no ACK"
)

// unreadable matches every packet, but the reader of firewalls cannot tell. So only clients and tests show the rule.
const unreadable = "meta mark 0 "

func causes() map[string]clientFault {
	onNode := func(step, hook, rule string) (c clientFault) {
		c.do, c.undo = filter("inet", "fault", "type "+hook, unreadable+rule)
		c.step = step
		return c
	}
	atSwitch := func(rule string) (c clientFault) {
		c.do, c.undo = filter("bridge", "fault_NODE", "type filter hook forward priority 0", rule)
		c.atSwitch, c.step = true, noSYNACK
		return c
	}
	const input = "filter hook input priority 0"
	acks := onNode(noACK, input, "ip saddr 10.60.0.0/16 tcp dport 80 tcp flags & syn == 0 drop")
	acks.routed = true
	oneWay := atSwitch(`oifname "PORT" tcp dport 80 tcp flags & syn == 0 drop`)
	oneWay.step = noACK
	guard := atSwitch(`iifname "PORT" ip saddr VIP drop`)
	guard.step = "the SYN" // the node sees its SYN-ACK leave, and a peer gets none
	return map[string]clientFault{
		"a firewall drops":               onNode(noSYNACK, input, "tcp dport 80 drop"),
		"a firewall resets":              onNode("the SYN gets a reset", input, "tcp dport 80 reject with tcp reset"),
		"a firewall rejects":             onNode("the SYN gets an ICMP error", input, "tcp dport 80 reject with icmpx admin-prohibited"),
		"a rule before conntrack":        onNode(noSYNACK, "filter hook prerouting priority -300", "tcp dport 80 drop"),
		"a rule for what leaves":         onNode("the SYN", "filter hook output priority 0", "tcp sport 80 drop"),
		"NAT to a container that's gone": onNode("the SYN gets a reset", "nat hook prerouting priority -100", "tcp dport 80 redirect to :81"),
		"a hypervisor's firewall":        atSwitch(`oifname "PORT" tcp dport 80 drop`),
		"IP source guard":                guard,
		"a stateful switch":              oneWay,
		"a firewall drops ACKs":          acks,
		"policy routing": {
			do: "ip rule add from VIP to 10.60.0.0/16 blackhole", undo: "ip rule del from VIP to 10.60.0.0/16 blackhole", step: noSYNACK, routed: true,
		},
		"a wrong ARP entry for the gateway": {
			do:   "ip neigh replace GATEWAY lladdr 02:00:00:00:00:99 nud permanent dev eth1",
			undo: "ip neigh del GATEWAY dev eth1", step: noACK, routed: true,
		},
	}
}
