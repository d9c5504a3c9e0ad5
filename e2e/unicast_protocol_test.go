package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// relayedWeb is the service web in mac_mode unicast.
func relayedWeb() map[string]lab.Service {
	s := web("sourceip-sourceport", "tcp/80")
	s.MACMode = "unicast"
	return map[string]lab.Service{"web": s}
}

// makeEntry makes a node the entry of web, and waits until the status shows that.
func makeEntry(t *testing.T, n *lab.Node) {
	t.Helper()
	command(t, n, "move", "web", "0", n.Name)
	lab.Eventually(t, moveLimit, n.Name+" is the entry", func() error {
		if text := command(t, n, "status"); !strings.Contains(text, "entry "+n.Name) {
			return fmt.Errorf("the status is\n%s", text)
		}
		return nil
	})
}

// followersOf are the nodes that do not lead.
func followersOf(t *testing.T, l *lab.Lab) []*lab.Node {
	t.Helper()
	leader := ask(t, l.Nodes[0]).Cluster.Leader
	return slices.DeleteFunc(slices.Clone(l.Nodes), func(n *lab.Node) bool { return n.Name == leader })
}

// The switch isolates the entry from another follower, for clients' frames and for the agents. Both keep
// their leases. `earshot check` passes before, and names the fault.
func TestTwoNodesThatCannotReachEachOtherU10(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Mature: "0s", Lease: 300 * time.Millisecond, Services: relayedWeb()})
	entry, other := followersOf(t, l)[0], followersOf(t, l)[1]
	makeEntry(t, entry)
	lab.Eventually(t, moveLimit, "the check passes", func() error {
		if c, code := runCheck(t, other); code != 0 || !c.says("ok", "relayed frames pass between all nodes (n1, n2, n3)") {
			return fmt.Errorf("exit status %d: %+v", code, c.Findings)
		}
		return nil
	})
	plan := newConnections(l)
	plan.Rate, plan.Timeout = 100, 500*time.Millisecond
	traffic := generate(t, l, plan)
	wait(t, traffic)
	require.NoError(t, l.Sever(entry.Port, other.Port))
	cut := time.Now()
	givesUp(t, l, other, "relayed frames do not pass between its interface eth1 and "+entry.Name)
	leader := l.Node(ask(t, entry).Cluster.Leader)
	testenv.NotContains(t, command(t, leader, "status"), "healthy")
	if c, code := runCheck(t, leader); code != failed || !c.says("fail", "receives no relayed frames from "+entry.Name) {
		t.Errorf("exit status %d: %+v", code, c.Findings)
	}
	lost := finish(t, "while the ports were isolated", traffic).Failed()
	require.NotEmpty(t, lost, "no request failed: the ports were not isolated")
	last := slices.MaxFunc(lost, func(a, b load.Record) int { return a.Start.Compare(b.Start) })
	t.Logf("the last request that failed began %v after the fault", last.Start.Sub(cut).Round(time.Millisecond))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	require.NoError(t, l.Heal())
	whole(t, l, formLimit)
	neverGaveUp(t, entry, leader)
}

// A port that carries only small frames passes every ping. Its node gives up its buckets all the same.
func TestANodeThatGetsNoFullFramesYieldsU10(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Apart: true, Mature: "0s", Services: relayedWeb()})
	n := l.Node("n3")
	makeEntry(t, n)
	runAtBridge(t, l, "ip", "link", "set", "dev", n.Port.SwitchPort(), "mtu", "1400")
	givesUp(t, l, n, "relayed frames do not pass")
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	neverGaveUp(t, l.Nodes[:2]...)
}

// Of two nodes, the one with the vote is the entry and loses its power. The other one claims, and draws
// the clients to its own MAC.
func TestOneOfTwoUnicastNodesSurvivesTheEntryU8(t *testing.T) {
	longTest(t)
	l := survivors(t, lab.Options{Strict: true})
	voter, survivor := leaderOf(t, l)
	makeEntry(t, voter)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	losesPower(t, l, voter)
	survives(t, survivor)
	assert.Len(t, allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort)).Summary().Nodes, 1, "answers by node")
	open, news := generate(t, l, openConnections(l)), generate(t, l, newConnections(l))
	wait(t, open)
	hasPower(t, l, voter)
	whole(t, l, formLimit)
	wait(t, news)
	noFailure(t, "open connections", finish(t, "open connections", open))
	noFailure(t, "new connections", finish(t, "new connections", news))
}

// The cluster follows the MAC of an interface, that of the entry and that of another node.
func TestUnicastFollowsNewMACs(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 2, Strict: true, Apart: true, Services: relayedWeb()})
	for i, n := range l.Nodes {
		require.NoError(t, n.Port.SetMAC(n.Namespace, net.HardwareAddr{2, 0x74, 0x40, 0, 0, byte(i + 1)}))
		bothAnswer(t, l)
	}
}

// freshOnAStrictSwitch returns two machines without Earshot, on a switch that carries no cluster MAC.
func freshOnAStrictSwitch(t *testing.T) (l *lab.Lab, first, second *lab.Node) {
	t.Helper()
	l = newLab(t, lab.Options{Nodes: 2, Clients: 1, Strict: true})
	for _, n := range l.Nodes {
		require.NoError(t, n.Refresh())
	}
	return l, l.Nodes[0], l.Nodes[1]
}

// bothAnswer waits until two nodes answer the clients, and no request fails.
func bothAnswer(t *testing.T, l *lab.Lab) {
	t.Helper()
	lab.Eventually(t, formLimit, "both nodes answer", func() error {
		p := oneRequestEach(l, load.HTTP, webPort)
		p.Count, p.Timeout = 40, time.Second
		records, err := generate(t, l, p).Wait()
		if err == nil && (len(records.Failed()) > 0 || len(records.Summary().Nodes) != 2) {
			err = fmt.Errorf("%v", records.Summary())
		}
		return err
	})
}

// The gateway shows the first machine that no cluster MAC works. Nobody has to know of the mode.
func TestInitChoosesUnicast(t *testing.T) {
	longTest(t)
	l, first, second := freshOnAStrictSwitch(t)
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range l.Nodes {
		setDefaultRoutes(t, n, router, netlink.RouteAdd)
	}
	text := types(t, first, 0, "init", serviceAddr.String(), "80")
	if !strings.Contains(text, "web has mac_mode: unicast") {
		t.Fatalf("init says:\n%s", text)
	}
	testenv.NotContains(t, types(t, second, 0, nextCommand(t, text)...), "cluster MAC")
	bothAnswer(t, l)
	testenv.NotContains(t, types(t, second, 0, "check"), "default gateway")
}

// Without a gateway only the second machine can notice it.
func TestJoinTakesUnicastOnAStrictSwitch(t *testing.T) {
	longTest(t)
	l, first, second := freshOnAStrictSwitch(t)
	text := types(t, second, 0, nextCommand(t, types(t, first, 0, "init", serviceAddr.String(), "80"))...)
	testenv.Contains(t, text, "the cluster has changed web to mac_mode: unicast")
	bothAnswer(t, l)
	types(t, first, 0, "check")
}

// Each of two addresses is limited to two of three nodes. The path of each pair is tested.
func TestUnicastServicesOnSomeNodesU10(t *testing.T) {
	longTest(t)
	services := relayedWeb()
	early := services["web"]
	early.Address = "192.168.56.19/24"
	services["early"] = early
	l := newCluster(t, lab.Options{Nodes: 3, Strict: true, Apart: true, Mature: "0s", Services: services})
	command(t, l.Nodes[0], "service", "set", "early", "nodes=n1,n2", "--yes")
	command(t, l.Nodes[0], "service", "set", "web", "nodes=n2,n3", "--yes")
	makeEntry(t, l.Node("n2"))
	bothAnswer(t, l)
	require.NoError(t, l.Sever(l.Node("n2").Port, l.Node("n3").Port))
	givesUp(t, l, l.Node("n3"), "cannot serve web: relayed frames do not pass")
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}
