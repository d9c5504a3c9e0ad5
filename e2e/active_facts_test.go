package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// cureTime is the time in which a node yields for a fact that harms its clients.
const cureTime = 5 * time.Second

// keeps fails unless only this node serves from a change on, for longer than any cure takes.
func (c *oneActiveCluster) keeps(active *lab.Node, change string) {
	c.t.Helper()
	began := time.Now()
	shell(c.t, active, change)
	lab.Eventually(c.t, moveLimit, "clients are served after the time of a cure", func() error {
		if len(c.watch.Answers().Since(began.Add(cureTime))) == 0 {
			return fmt.Errorf("not yet, after %s", change)
		}
		return nil
	})
	c.undisturbed(active, began)
}

// firewalldReloads makes the table that firewalld has during a reload.
const firewalldReloads = "nft 'add table inet firewalld_policy_drop; " +
	"add chain inet firewalld_policy_drop filter_input { type filter hook input priority 9; policy drop; }; " +
	"add rule inet firewalld_policy_drop filter_input ct state established,related accept'"

// All clients are on the nodes' own network.
func TestAnActiveNodeKeepsItsRoleWhileItsClientsAreServedF1F4(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nft")
	c := newOneActiveCluster(t, lab.Options{Nodes: 2}, serviceAddr)
	router, err := c.AddRouter(1500)
	require.NoError(c.t, err)
	for _, n := range c.Nodes {
		setDefaultRoutes(t, n, router, netlink.RouteAdd)
	}
	active := c.start()

	vpnUp, vpnDown := vpn("0.0.0.0/0")
	c.keeps(active, vpnUp)
	c.healthy()
	shell(t, active, vpnDown)

	c.keeps(active, "ip route del default")
	warnsOf(t, c.Lab, "it has lost its default route")
	shell(t, active, "ip route add default via "+router.Port.Addr.String())

	c.keeps(active, firewalldReloads)
	shell(t, active, "nft delete table inet firewalld_policy_drop")

	c.keeps(active, "nft 'add table inet site; add chain inet site wanted; add rule inet site wanted accept; "+
		"add chain inet site in { type filter hook input priority 0; policy drop; }; "+
		"add rule inet site in ct state vmap { established: accept, invalid: drop, *: jump wanted }'")
	c.healthy()
	neverGaveUp(t, c.Nodes...)

	c.replaced(active, "the port is closed", func() error {
		shell(t, active, fmt.Sprintf("nft insert rule inet site wanted tcp dport %d drop", dbPort))
		return nil
	})
}

// The hook opens the port, as a container's engine does.
func TestAStandbyIsNotJudgedByAPortThatItsHookOpensF4(t *testing.T) {
	longTest(t)
	nft := testenv.Tool(t, "nft")
	c, _ := newRoles(t, 2, "hook", nil)
	for _, n := range c.Nodes {
		shell(t, n, fmt.Sprintf("nft 'add table inet site; add set inet site open { type inet_service; }; "+
			"add chain inet site in { type filter hook input priority 0; }; add rule inet site in tcp dport %d tcp dport != @open drop'", dbPort))
		script, err := os.ReadFile(n.Path("role"))
		const opens = " && case $EARSHOT_ROLE in active) %[1]s add element inet site open { %[2]d };; *) %[1]s flush set inet site open; esac"
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(n.Path("role"), fmt.Appendf(script, opens, nft, dbPort), 0o644))
	}
	first := c.start()
	c.keeps(first, "true")
	c.healthy()
	second := c.replaced(first, "move", c.does(first, "move", "db", c.others(first)[0].Name))
	c.keeps(second, "true")
	c.healthy()
	c.replaced(second, "out", c.does(first, "out", second.Name))
	neverGaveUp(t, c.Nodes...)
}

// The router is also in a second network, and a node prefers its card in that one.
func TestASecondUplinkMovesNothingUntilItLosesRepliesF4N5(t *testing.T) {
	longTest(t)
	s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, web("sourceip", "tcp/80"))
	shellBy(t, s.router.Run, "ip address add 10.77.0.1/24 dev "+s.router.Port.Device)
	for i, n := range s.Nodes {
		shell(t, n, fmt.Sprintf("ip route del %s && ip link add uplink link %s up type macvlan && ip address add 10.77.0.%d/24 dev uplink",
			s.router.Sources, n.Port.Device, 11+i))
		// Among routes of one metric, the kernel would choose by the state of their gateways.
		shell(t, n, fmt.Sprintf("ip route add default via %[1]s metric 100 && ip route del default via %[1]s metric 0", s.router.Port.Addr))
	}
	const prefer = "ip route add default via 10.77.0.1"
	run := s.clients()
	stays := func() {
		t.Helper()
		require.NoError(t, run.AwaitMore(int(cureTime.Seconds())*siteRate, moveLimit))
		s.says(api.ServedAll, "", "")
		neverGaveUp(t, s.Nodes...)
	}
	shell(t, s.Nodes[1], prefer)
	stays()
	shell(t, s.Nodes[0], prefer)
	stays()
	noFailure(t, "with two uplinks", run.Records())

	for _, n := range s.Nodes {
		shell(t, n, "ip route del default via 10.77.0.1")
	}
	stays()
	shell(t, s.Nodes[1], "ip neigh replace 10.77.0.2 lladdr 02:00:00:00:00:99 dev uplink && ip route add default via 10.77.0.2")
	givesUp(t, s.Lab, s.Nodes[1], "leave by uplink")
	s.served(run)
}

// No client has come before the tunnel, and the first ones need not find the fault.
func TestATunnelCountsWithoutAnyClientN5(t *testing.T) {
	longTest(t)
	for name, rpFilter := range map[string]int{"requests arrive": 0, "rp_filter drops them": 1} {
		t.Run(name, func(t *testing.T) {
			s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, web("sourceip", "tcp/80"))
			n := s.Nodes[1]
			vpnUp, _ := vpn("0.0.0.0/0")
			shell(t, n, fmt.Sprintf("echo %d >/proc/sys/net/ipv4/conf/all/rp_filter; ip route del %s; %s", rpFilter, s.router.Sources, vpnUp))
			givesUp(t, s.Lab, n, "leave by wg0")
			run := s.start(load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Timeout: 1500 * time.Millisecond})
			s.served(run)
		})
	}
}
