package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// refusesMulticastMACs is a router as RFC 1812 has it.
func refusesMulticastMACs() (do, undo string) {
	return filter("arp", "strict", "type filter hook input priority 0", "arp saddr ether & 01:00:00:00:00:00 != 00:00:00:00:00:00 drop")
}

// cure runs the command of a warning.
func (s routedSite) cure(code string) {
	s.t.Helper()
	got, err := s.Nodes[0].API.Status(s.t.Context())
	for _, w := range got.Details {
		if _, rest, found := strings.Cut(w.Text, "run `earshot "); found && w.Code == code {
			command(s.t, s.Nodes[0], append(strings.Fields(strings.TrimSuffix(rest, "`")), "--yes")...)
			return
		}
	}
	s.t.Fatalf("no warning has a command: %q, %v", got.Warnings, err)
}

func TestFramesThatNeverComeAreNoticed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a router refuses the cluster MAC", "ports check the MAC inside ARP", "a router sends to one node"} {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(name, "ports") {
				onlyInStories(t)
			}
			t.Parallel()
			service := web("sourceip", "tcp/80")
			service.Initial = true // so that a command can change it
			s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, service)
			run, code, words := s.clients(), "unresolved", "the gateway "+s.router.Port.Addr.String()+" keeps asking"
			fault := "ip neigh flush dev eth1"
			switch name {
			case "a router refuses the cluster MAC":
				refuse, _ := refusesMulticastMACs()
				fault = refuse + " && " + fault
			case "ports check the MAC inside ARP":
				inspect, _ := filter("bridge", "inspection", "type filter hook forward priority 0", "arp saddr ether & 01:00:00:00:00:00 != 00:00:00:00:00:00 drop")
				shellBy(t, s.Service.Run, inspect)
			default:
				fault = fmt.Sprintf("ip neigh replace %s lladdr %s nud permanent dev eth1", s.vip, s.Nodes[0].Port.MAC)
				code, words = "wrong_mac", "the host "+s.router.Port.MAC.String()+" sends frames"
			}
			shellBy(t, s.router.Run, fault)
			t.Logf("not healthy after %v", s.says("", code, words).Round(time.Millisecond))
			s.says(api.ServedAll, "unicast_fallback", goBack)
			s.served(run)
			neverGaveUp(t, s.Nodes...)
		})
	}
}

// MTU 9000 is everywhere but on one node's switch port.
func TestAPortThatDropsFullSizeFramesN7(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Apart: true, Mature: "0s", Services: webAndEcho("sourceip")})
	raise := func(n *lab.Node) { runAtBridge(t, l, "ip", "link", "set", "dev", n.Port.SwitchPort(), "mtu", "9000") }
	for i, n := range l.Nodes {
		if i != 1 {
			raise(n)
		}
		runOn(t, n, "ip link set dev eth1 mtu 9000")
	}
	givesUp(t, l, l.Nodes[1], "full-size frames do not reach its interface eth1")
	raise(l.Nodes[1])
	whole(t, l, formLimit)
	neverGaveUp(t, l.Nodes[0], l.Nodes[2])
}

// The router refuses the cluster MAC, and seems not to.
func TestInitIsNotFooledByARouter(t *testing.T) {
	t.Parallel()
	refuse, _ := refusesMulticastMACs()
	noPings := "echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all"
	for name, c := range map[string]struct {
		router  string
		unicast bool
	}{
		"it has an old entry":           {router: refuse + " && ip neigh replace 192.168.56.20 lladdr NODE nud reachable dev eth1", unicast: true},
		"it ignores pings":              {router: refuse + " && " + noPings, unicast: true},
		"it only ignores pings":         {router: noPings, unicast: false},
		"it only has an old entry, too": {router: noPings + " && ip neigh replace 192.168.56.20 lladdr NODE nud reachable dev eth1", unicast: false},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.unicast {
				onlyInStories(t)
			}
			t.Parallel()
			l := newLab(t, lab.Options{Nodes: 1})
			n := l.Nodes[0]
			r, err := l.AddRouter(1500)
			require.NoError(t, err)
			shell(t, n, "ip route add default via "+r.Port.Addr.String())
			shellBy(t, r.Run, strings.ReplaceAll(c.router, "NODE", n.Port.MAC.String()))
			require.NoError(t, n.Refresh())
			if text := types(t, n, 0, "init", serviceAddr.String(), "80"); strings.Contains(text, "web has mac_mode: unicast") != c.unicast {
				t.Errorf("want unicast %t:\n%s", c.unicast, text)
			}
			s := routedSite{Lab: l, t: t, router: r, vip: serviceAddr}
			for i := range siteClients {
				s.sources = append(s.sources, r.Source(i))
			}
			s.clients()
		})
	}
}

// The firewall is in front of the node, so only the wire tells.
func TestJoinNamesAPortThatIsClosedOnTheWire(t *testing.T) {
	longTest(t)
	l := newLab(t, lab.Options{Nodes: 2})
	for _, n := range l.Nodes {
		require.NoError(t, n.Refresh())
	}
	routedSite{Lab: l, t: t, router: &lab.Router{Port: l.Clients[0].Port}}.inflict(causes()["a hypervisor's firewall"], l.Nodes[1])
	join := nextCommand(t, types(t, l.Nodes[0], 0, "init", serviceAddr.String(), "80"))
	testenv.Contains(t, types(t, l.Nodes[1], 0, join...), "service web on n2: tcp/80: a handshake from n1 fails, "+noSYNACK)
}

// The default route is on a management network, where nobody forwards the replies.
func TestCheckNamesRepliesThatLeaveByAnotherInterface(t *testing.T) {
	longTest(t)
	s := newRoutedSite(t, lab.Options{Nodes: 2, Apart: true}, web("sourceip", "tcp/80"))
	for _, n := range s.Nodes {
		shell(t, n, fmt.Sprintf("ip route del %s && ip route replace default via 192.168.57.1", s.router.Sources))
	}
	run := s.start(load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Timeout: 1500 * time.Millisecond})
	s.says(api.ServedNone, "handshakes_fail", noACK)
	c, _ := runCheck(t, s.Nodes[0])
	for _, f := range c.Findings {
		if strings.Contains(f.What, "leave by "+s.Nodes[0].Cluster.Device+", not by eth1") {
			shell(t, s.Node(f.Node), strings.NewReplacer("sudo ", "", "ROUTER", s.router.Port.Addr.String()).Replace(f.Mend))
		}
	}
	s.served(run)
	allAnswered(t, s.Lab, oneRequestEach(s.Lab, load.HTTP, webPort)) // and so are those of the segment
	if c, _ := runCheck(t, s.Nodes[0]); c.says("warn", "leave by") {
		t.Errorf("%+v", c.Findings)
	}
}
