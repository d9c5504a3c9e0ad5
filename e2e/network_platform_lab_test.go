package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// guestCluster is two fresh machines with servers, in a hypervisor's network. Their clients are behind the default gateway.
type guestCluster struct {
	*lab.Lab
	t      *testing.T
	n1, n2 *machine
	router *lab.Router
	vip    netip.Addr
	rounds int // of requests
}

func newGuestCluster(t *testing.T, vip netip.Addr) *guestCluster {
	t.Helper()
	testenv.Tool(t, "ip")
	testenv.Tool(t, "nft")
	g := &guestCluster{t: t, vip: vip}
	g.Lab, g.n1, g.n2 = newMachines(t)
	var err error
	g.router, err = g.AddRouter(1500)
	require.NoError(g.t, err)
	for _, m := range g.both() {
		m.sh(fmt.Sprintf("ip route replace default via %s; ip route replace default via %s", g.router.Port.Addr, g.router.Port.IPv6))
	}
	serveOn(t, g.Nodes...)
	return g
}

func (g *guestCluster) both() []*machine { return []*machine{g.n1, g.n2} }

// script runs shell commands on a host that is no node.
func (g *guestCluster) script(on *lab.Namespace, text string, env ...string) string {
	g.t.Helper()
	r, err := on.Run(g.t.Context(), lab.Command{Path: "sh", Args: []string{"-ec", "PATH=$PATH:/usr/sbin:/sbin\n" + text}, Env: env})
	if err != nil || r.Code != 0 {
		g.t.Fatalf("%s: %v, %s", text, err, r.Stderr)
	}
	return r.Stdout
}

// newHost returns a namespace that has the switch's ends of some cables.
func (g *guestCluster) newHost(name string, ports ...*lab.Port) *lab.Namespace {
	g.t.Helper()
	host, err := lab.NewNamespace(name)
	require.NoError(g.t, err)
	g.t.Cleanup(host.Close)
	anchor, err := host.Start(lab.Command{Path: "sleep", Args: []string{"infinity"}})
	require.NoError(g.t, err)
	for _, p := range ports {
		runAtBridge(g.t, g.Lab, "ip", "link", "set", "dev", p.SwitchPort(), "netns", fmt.Sprint(anchor.Pid()), "up")
	}
	return host
}

func (g *guestCluster) initCommand() string { return fmt.Sprintf("earshot init %s 80", g.vip) }

// printedCure is the only command in a text that changes a service.
func printedCure(t *testing.T, said string) string {
	t.Helper()
	all := regexp.MustCompile("earshot service set web (active|mac_mode)=[^`\n]*").FindAllString(said, -1)
	if len(all) == 0 || strings.Count(said, all[0]) != len(all) {
		t.Fatalf("want one command, got %q in:\n%s", all, said)
	}
	return all[0] + " --yes"
}

// runAdvisedCommand runs the command that join has printed. check must have the same.
func (g *guestCluster) runAdvisedCommand(said string) {
	g.t.Helper()
	testenv.Contains(g.t, said, "one node serves all clients")
	command := printedCure(g.t, said)
	checked, _ := g.n1.try("earshot check")
	testenv.Contains(g.t, printedCure(g.t, checked), command)
	g.n2.sh(command)
}

// refusesAddressInUse has n2 hold the address, as under keepalived.
func (g *guestCluster) refusesAddressInUse() {
	g.t.Helper()
	g.n2.sh(fmt.Sprintf("ip addr add %s dev eth1", g.vip))
	said, code := g.n1.try(g.initCommand())
	require.NotZero(g.t, code, "init takes an address that is in use:\n%s", said)
	testenv.Contains(g.t, said, "the host with MAC "+g.n2.Port.MAC.String())
	g.n2.sh(fmt.Sprintf("ip addr del %s/%d dev eth1", g.vip, g.vip.BitLen()))
}

func (g *guestCluster) plan() load.Plan {
	p := load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(g.vip, webPort), Count: 40, Rate: 400, Timeout: time.Second, Elastic: true}
	for i := range p.Count {
		source := g.router.Source(i)
		if g.vip.Is6() {
			source = g.router.Sources6[i]
		}
		p.Sources = append(p.Sources, source)
	}
	return p
}

func (g *guestCluster) requests() load.Records {
	g.t.Helper()
	// Each round has its own ports: the userspace conntrack of Open vSwitch 3.1 can abort when they are used again.
	g.rounds++
	first := 10000 + g.rounds%100*500
	require.NoError(g.t, g.router.Far.Sysctl("net/ipv4/ip_local_port_range", fmt.Sprint(first, first+499)))
	run, err := load.Start(g.router.Far, g.plan())
	require.NoError(g.t, err)
	records, err := run.Wait()
	require.NoError(g.t, err)
	return records
}

func (g *guestCluster) served(when string) {
	g.t.Helper()
	took := lab.Eventually(g.t, formLimit, "all clients are served "+when, func() error {
		records := g.requests()
		if len(records.Failed()) > 0 {
			return fmt.Errorf("%v", records.Summary())
		}
		return nil
	})
	g.t.Logf("served %s: %v", when, took.Round(time.Millisecond))
}

// healthy also waits until each node would stand in for the other.
func (g *guestCluster) healthy() {
	g.t.Helper()
	allHealthy(g.t, 1, g.Nodes...)
	armed(g.t, g.Lab)
	g.served("by a healthy cluster")
}

// assertHealthyAndFailsOver wants a healthy cluster, no false alarm, and a failover from either node.
func (g *guestCluster) assertHealthyAndFailsOver() {
	g.t.Helper()
	g.healthy()
	testenv.NotContains(g.t, g.n2.sh("earshot check"), "does not answer", "the host with MAC", "service set web active", "service set web mac_mode")
	voter, other := g.voterFirst()
	g.losesPower(other)
	other.sh("earshot flush; nft delete table netdev off; systemctl start earshot")
	g.healthy()
	g.losesPower(voter)
}

func (g *guestCluster) voterFirst() (voter, other *machine) {
	g.t.Helper()
	s, err := g.n1.API.StatusWithoutFlows(g.t.Context())
	require.NoError(g.t, err)
	if s.Cluster.Leader == g.n1.Name {
		return g.n1, g.n2
	}
	return g.n2, g.n1
}

// losesPower ends a guest that has clients. Its link stays up.
func (g *guestCluster) losesPower(m *machine) {
	g.t.Helper()
	g.giveClients(m)
	m.sh(`nft 'add table netdev off
		add chain netdev off in { type filter hook ingress device eth1 priority -1000; policy drop; }
		add chain netdev off out { type filter hook egress device eth1 priority 0; policy drop; }'`)
	m.KillUnit()
	g.served("without " + m.Name)
}

func (g *guestCluster) giveClients(m *machine) {
	g.t.Helper()
	s, err := m.API.Status(g.t.Context())
	require.NoError(g.t, err)
	if s.Services[0].Active == "" { // ActiveNode is empty during a move, too
		awaitShares(g.t, "both have clients", g.both()...)
		return
	}
	m.sh("earshot move web " + m.Name)
	awaitStatus(g.t, m.Node, m.Name+" is active", activeIs(m.Name))
	g.served("by " + m.Name)
}

// warns waits for a text in the status, while clients come.
func (g *guestCluster) warns(text string) {
	g.t.Helper()
	lab.Eventually(g.t, time.Minute, "the status says "+text, func() error {
		g.requests()
		s, err := g.n1.API.StatusWithoutFlows(g.t.Context())
		if !strings.Contains(strings.Join(s.Warnings, "\n"), text) {
			return fmt.Errorf("it says %q (%w)", s.Warnings, err)
		}
		return nil
	})
}
