package e2e

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

func wrongVLAN(t *testing.T, l *lab.Lab, node *lab.Node) {
	t.Helper()
	require.NoError(t, l.CutOffClients(node))
}

// givesUp waits until a living node owns nothing, and the status says why.
func givesUp(t *testing.T, l *lab.Lab, node *lab.Node, why string) {
	t.Helper()
	took := lab.Eventually(t, moveLimit, node.Name+" owns nothing", func() error {
		s, err := statusOf(l.Nodes[0])
		if err != nil {
			return err
		}
		if n := s.node(node.Name); !n.Alive || !strings.Contains(strings.Join(n.Problems, "\n"), why) {
			return fmt.Errorf("%q is not the problem: %+v", why, n)
		}
		for _, v := range s.Services {
			if _, err := v.owners(); err != nil || v.owned(node.Name) > 0 {
				return errors.Join(err, fmt.Errorf("it owns %d buckets of %s", v.owned(node.Name), v.Name))
			}
		}
		return nil
	})
	t.Logf("%s: the share moved after %v", why, took.Round(time.Millisecond))
}

// warnsOf waits for a warning.
func warnsOf(t *testing.T, l *lab.Lab, words string) {
	t.Helper()
	becomes(t, moveLimit, l.Nodes[0], "a warning: "+words, func(s status) error {
		if !strings.Contains(strings.Join(s.Warnings, "\n"), words) {
			return fmt.Errorf("%q", s.Warnings)
		}
		return nil
	})
}

// gaveUp is in the debug log of a node that has taken itself for unable to serve.
const gaveUp = `msg="cannot serve"`

// neverGaveUp demands that no node has ever taken itself for unable to serve.
func neverGaveUp(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		for line := range strings.Lines(n.DebugLog()) {
			if strings.Contains(line, gaveUp) {
				t.Errorf("%s: %s", n.Name, line)
			}
		}
	}
}

// setDefaultRoutes adds or deletes a node's default routes of both IP versions.
func setDefaultRoutes(t *testing.T, n *lab.Node, r *lab.Router, change func(*netlink.Route) error) {
	t.Helper()
	err := n.Do(func() error {
		link, err := netlink.LinkByName(n.Port.Device)
		for _, via := range []netip.Addr{r.Port.Addr, r.Port.IPv6} {
			if err == nil {
				all := &net.IPNet{IP: make(net.IP, via.BitLen()/8), Mask: net.CIDRMask(0, via.BitLen())}
				err = change(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: all, Gw: via.AsSlice()})
			}
		}
		return err
	})
	require.NoError(t, err)
}

// Two nodes have no third one to ask, and this segment has no gateway. The clients' own frames tell.
func TestANodeInTheWrongVLANGivesUpItsShare(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 2, Apart: true, Mature: "0s", Services: webAndEcho("sourceip")})
	plan := newConnections(l)
	plan.Rate = 50
	traffic := generate(t, l, plan)
	wrongVLAN(t, l, l.Node("n2"))
	givesUp(t, l, l.Node("n2"), "client traffic for "+serviceAddr.String())
	finish(t, "while the node was cut off", traffic)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	require.NoError(t, l.Heal())
	whole(t, l, formLimit)
	neverGaveUp(t, l.Node("n1"))
}

// The switch stops delivering the cluster MAC, first to one port and then to all.
func TestASwitchStopsDeliveringTheClusterMAC(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Mature: "0s", Services: webAndEcho("sourceip")})
	flood := func(value string, nodes ...*lab.Node) {
		for _, n := range nodes {
			require.NoError(t, n.Port.SetPort("multicast_flood", value))
		}
	}
	flood("0", l.Node("n3"))
	givesUp(t, l, l.Node("n3"), "frames to the cluster MAC")
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	flood("0", l.Nodes...)
	warnsOf(t, l, "n1: frames from n2 to the cluster MAC do not arrive on eth1")
	flood("1", l.Nodes...)
	whole(t, l, formLimit)
	neverGaveUp(t, l.Nodes[:2]...)
}

// No client sends anything, so the gateway tells, in both IP versions.
func TestTheGatewayTellsWhichNodeIsCutOff(t *testing.T) {
	t.Parallel()
	six := web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newLab(t, lab.Options{Nodes: 2, Apart: true, Mature: "0s", Services: map[string]lab.Service{"four": web("sourceip", "tcp/80"), "six": six}})
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range l.Nodes {
		setDefaultRoutes(t, n, router, netlink.RouteAdd)
	}
	startAgents(t, l)
	wrongVLAN(t, l, l.Node("n2"))
	givesUp(t, l, l.Node("n2"), "reaches neither the gateway nor other nodes")
	require.NoError(t, l.Heal())
	whole(t, l, formLimit)
	neverGaveUp(t, l.Node("n1"))

	setDefaultRoutes(t, l.Node("n1"), router, netlink.RouteDel)
	givesUp(t, l, l.Node("n1"), "has no default route")
	setDefaultRoutes(t, l.Node("n2"), router, netlink.RouteDel)
	warnsOf(t, l, "n2: it has lost its default route")
	whole(t, l, formLimit)
}

// The nodes' switch loses its uplink. They hear each other as before, so only the gateway tells.
func TestADeadUplinkIsNotHealthy(t *testing.T) {
	t.Parallel()
	six := web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newLab(t, lab.Options{Nodes: 2, Mature: "0s", Services: map[string]lab.Service{"four": web("sourceip", "tcp/80"), "six": six}})
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range l.Nodes {
		setDefaultRoutes(t, n, router, netlink.RouteAdd)
	}
	startAgents(t, l)
	awaitStatus(t, l.Nodes[0], "no warning", noWarning)
	require.NoError(t, router.Port.Unplug())
	began := time.Now()
	warnsOf(t, l, "n1: the default gateway on eth1 does not reply to ARP")
	warnsOf(t, l, "n1: the default gateway on eth1 does not reply to neighbour solicitations")
	t.Logf("both warnings after %v", time.Since(began).Round(time.Millisecond))
	require.NoError(t, router.Port.Replug())
	awaitStatus(t, l.Nodes[0], "no warning after the repair", noWarning)
	neverGaveUp(t, l.Nodes...)
}

// The switch has rebooted, and its ports have their carriers before its uplink.
func TestALateUplinkIsNotHealthy(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	router, err := l.AddRouter(1500)
	require.NoError(t, err)
	for _, n := range l.Nodes {
		setDefaultRoutes(t, n, router, netlink.RouteAdd)
	}
	startAgents(t, l)
	// A node awaits only a gateway that has replied before. Each node warns until its first reply.
	require.NoError(t, router.Port.Unplug())
	warnsOf(t, l, "the default gateway on eth1 does not reply")
	require.NoError(t, router.Port.Replug())
	awaitStatus(t, l.Nodes[0], "no warning", noWarning)

	for _, n := range l.Nodes {
		require.NoError(t, n.Port.Unplug())
	}
	require.NoError(t, router.Port.Unplug())
	time.Sleep(*labLease + 2*time.Second) // the reboot, which outlasts the leases
	for _, n := range l.Nodes {
		require.NoError(t, n.Port.Replug())
	}
	awaitStatus(t, l.Nodes[0], "the probe finds the gateway silent", func(s api.Status) error {
		require.NotEqual(t, summary.Healthy, summary.Of(s).Word)
		if !s.Cluster.Quorum || !strings.Contains(strings.Join(s.Warnings, "\n"), "does not reply to ARP") {
			return fmt.Errorf("%q", s.Warnings)
		}
		return nil
	})
	require.NoError(t, router.Port.Replug())
	awaitStatus(t, l.Nodes[0], "no warning after the repair", noWarning)
}

var lossFor = flag.Duration("loss", 30*time.Second, "how long TestLossOnTheSegmentMovesNothing runs")

// The segment test takes no node for cut off when 1 % of the frames are lost. Run it beside a compile.
func TestLossOnTheSegmentMovesNothing(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Apart: true, Lease: 300 * time.Millisecond, Services: webAndEcho("sourceip")})
	lose := []expr.Any{
		&expr.Numgen{Register: 1, Modulus: 100, Type: 1}, // random
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: make([]byte, 4)},
		&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop},
	}
	for _, n := range l.Nodes {
		err := n.Do(func() error {
			c := &nftables.Conn{}
			table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyNetdev, Name: "loss"})
			chain := c.AddChain(&nftables.Chain{
				Name: "loss", Table: table, Type: nftables.ChainTypeFilter, Device: n.Port.Device,
				Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityFirst,
			})
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: lose})
			return c.Flush()
		})
		require.NoError(t, err)
	}
	plan := newConnections(l)
	plan.Rate, plan.Timeout = 10, time.Minute
	plan.Count = plan.Rate * int(lossFor.Seconds())
	records, err := generate(t, l, plan).Wait()
	require.NoError(t, err)
	t.Log(records.Summary())
	if len(records.Slower(time.Second)) == 0 && plan.Count > 2000 {
		t.Error("no request had to be repeated: nothing was lost")
	}
	neverGaveUp(t, l.Nodes...)
}
