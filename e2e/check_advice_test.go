package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// advised is the command line for one active node. A text must have it once, and no other cure.
func advised(t *testing.T, said string) string {
	t.Helper()
	testenv.NotContains(t, said, "mac_mode=unicast")
	all := regexp.MustCompile("`(sudo [^`]*active=one[^`]*)`").FindAllStringSubmatch(said, -1)
	if len(all) != 1 {
		t.Fatalf("want one command, got %d in:\n%s", len(all), said)
	}
	return all[0][1]
}

// follows pastes that line into a shell, and agrees to each plan.
func (m *machine) follows(said string) {
	m.t.Helper()
	plan := m.sh(`sudo() { "$@" --yes; }; ` + advised(m.t, said))
	m.t.Log(plan)
	testenv.NotContains(m.t, plan, "If the filters must stay")
}

func (m *machine) checkOutput() string {
	m.t.Helper()
	said, _ := m.try("earshot check")
	m.t.Log(said)
	return said
}

func TestAdviceReplacesACheckOfTheVirtualIP(t *testing.T) {
	longTest(t)
	g := newGuestCluster(t, serviceAddr)
	g.filterPorts(portSecurity)
	for _, m := range g.both() {
		m.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
	}
	bound := netip.AddrPortFrom(g.vip, 8000).String()
	require.NoError(g.t, load.NewServers(load.Service{HTTP: []string{bound}}).Start(g.Nodes...))
	invitation := g.n1.sh(g.initCommand() + " 8000")
	testenv.Contains(t, g.n1.sh("earshot service list web"), bound)
	said := g.n2.join(invitation)
	g.n2.follows(said)
	testenv.Contains(t, said, "replaces the checks of that address")
	testenv.Contains(t, g.n1.sh("earshot service list web"), "socket: tcp/8000", "http://127.0.0.1")
	g.assertHealthyAndFailsOver()
}

func TestAdviceForAgentsStartedByHand(t *testing.T) {
	longTest(t)
	for _, vip := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(vip.String(), func(t *testing.T) {
			t.Parallel()
			g := newGuestCluster(t, vip)
			g.filterPorts(portSecurity)
			first := g.n1.sh(g.initCommand() + " --no-start")
			g.n1.sh("systemctl start earshot")
			awaitShares(t, "n1 serves", g.n1)
			second := g.n2.sh("earshot join --no-start " + g.n1.sh("earshot invite -q"))
			g.n2.sh("systemctl start earshot")
			awaitShares(t, "both serve", g.both()...)
			said := g.n2.checkOutput()
			refused, code := g.n1.try("earshot service set web mac_mode=unicast --yes")
			require.NotZero(t, code, "unicast is applied:\n%s", refused)
			testenv.Contains(t, refused, "n1 and n2 cannot relay", advised(t, said))
			testenv.Contains(t, first, "earshot check")
			testenv.Contains(t, second, "earshot check")
			g.n2.follows(said)
			g.healthy()
		})
	}
}

func TestAdviceWithoutAGateway(t *testing.T) {
	longTest(t)
	l, n1, n2 := newMachines(t)
	serveOn(t, l.Nodes...)
	g := &guestCluster{Lab: l, t: t, vip: serviceAddr}
	g.filterPorts(portSecurity)
	said := n2.join(n1.sh(g.initCommand()))
	testenv.Contains(t, advised(t, n1.checkOutput()), advised(t, said))
	n2.follows(said)
	allHealthy(t, 1, l.Nodes...)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// threeBehindFilters is a healthy cluster that does not have the guests' virtual IP yet.
func threeBehindFilters(t *testing.T) *guestCluster {
	t.Helper()
	g := &guestCluster{Lab: newEmptyLab(t, lab.Options{Nodes: 3}), t: t, vip: serviceAddr}
	var err error
	g.router, err = g.AddRouter(1500)
	require.NoError(g.t, err)
	var all []*machine
	for _, n := range g.Nodes {
		m := newMachine(t, n)
		m.sh(fmt.Sprint("ip route replace default via ", g.router.Port.Addr))
		all = append(all, m)
	}
	g.n1, g.n2 = all[0], all[1]
	serveOn(t, g.Nodes...)
	g.filterPorts(portSecurity)
	g.n2.join(g.n1.sh(fmt.Sprintf("earshot init %s 8080 --name first active=one", sixthAddr)))
	all[2].join(g.n1.sh("earshot invite"))
	return g
}

func (g *guestCluster) addCommand() string {
	return fmt.Sprintf("earshot service add %s 80 --yes", g.vip)
}

func TestAdviceOfServiceAddBehindPortFilters(t *testing.T) {
	longTest(t)
	g := threeBehindFilters(t)
	said := g.n1.sh(g.addCommand())
	testenv.NotContains(t, said, "mac_mode: unicast")
	g.n1.follows(said)
	allHealthy(t, 2, g.Nodes...)
	g.served("by one node")
}

func TestAdviceComesOnceForThreeNodes(t *testing.T) {
	longTest(t)
	g := threeBehindFilters(t)
	added := g.n1.sh(g.addCommand() + " mac_mode=unicast")
	g.warns("relayed frames do not pass")
	status, _ := g.n1.try("earshot status")
	testenv.NotContains(t, status, "active=one")
	said := g.n1.checkOutput()
	testenv.Contains(t, added, advised(t, said))
	g.n1.follows(said)
	allHealthy(t, 2, g.Nodes...)
	g.served("by one node")
}

func TestOVNAdviceOfServiceAdd(t *testing.T) {
	longTest(t)
	o := newOVN(t, serviceAddr)
	o.securityGroup()
	o.n2.join(o.n1.sh(fmt.Sprintf("earshot init %s 80 --name first active=one quorum_loss=survive", secondAddr)))
	o.n1.follows(o.n1.sh(o.addCommand()))
	allHealthy(t, 2, o.Nodes...)
	o.served("by one node")
}

func TestAdviceMergesTheServicesOfAnAddress(t *testing.T) {
	longTest(t)
	g := newGuestCluster(t, serviceAddr)
	g.filterPorts(portSecurity)
	invitation := g.n1.sh(g.initCommand())
	g.n1.sh(fmt.Sprintf(`earshot service add %s 8080 --name api --check "http://127.0.0.1:8080/?it's;\$text" --yes`, g.vip))
	said := g.n2.join(invitation)
	testenv.Contains(t, g.n1.checkOutput(), advised(t, said))
	g.warns("relayed frames do not pass")
	status, _ := g.n1.try("earshot status --json")
	testenv.NotContains(t, status+g.n1.Log()+g.n2.Log(), "$text")
	g.n2.follows(said)
	testenv.Contains(t, g.n1.sh("earshot service list web"), "tcp/8080", "?it's;$text")
	g.healthy()
	allAnswered(t, g.Lab, oneRequestEach(g.Lab, load.HTTP, 8080))
}

func TestAdviceAdmitsTheNodesFirst(t *testing.T) {
	longTest(t)
	g := newGuestCluster(t, serviceAddr)
	g.filterPorts("iifname PORT tcp dport 80 drop;")
	before, _, _ := strings.Cut(g.n2.join(g.n1.sh(g.initCommand())), "active=one")
	testenv.Contains(t, before, "if a firewall admits only some clients, admit the nodes' own addresses")
	runAtBridge(t, g.Lab, "nft", "delete table bridge ports")
	testenv.NotContains(t, g.n2.sh("earshot check"), "active=one")
	g.healthy()
}
