package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
)

// A networkChange is a switch or router that treats multicast otherwise.
type networkChange func(s routedSite) (undo func() error, err error)

func querierOnABridge(s routedSite) (func() error, error) { return s.Service.SnoopByAddress() }
func noFlooding(s routedSite) (func() error, error)       { return s.Service.StopFlooding(s.t.Context()) }
func routerByRFC1812(s routedSite) (func() error, error) {
	return s.router.FollowRFC1812(s.t.Context())
}

// routersSwitchStopsFlooding spares the frames between the nodes.
func routersSwitchStopsFlooding(s routedSite) (func() error, error) {
	do, undo := filter("bridge", "core", "type filter hook forward priority 0",
		fmt.Sprintf("iifname %q ether daddr %s drop", s.router.Port.SwitchPort(), spec.DefaultMAC(s.vip)))
	shellBy(s.t, s.Service.Run, do)
	return func() error { shellBy(s.t, s.Service.Run, undo); return nil }, nil
}

func snoopingWithoutQuerier(s routedSite) (func() error, error) {
	return s.Service.SnoopByMAC(s.t.Context(), false)
}

func (s routedSite) change(c networkChange) (undo func()) {
	s.t.Helper()
	end, err := c(s)
	require.NoError(s.t, err)
	return func() { s.t.Helper(); require.NoError(s.t, end()) }
}

// held opens a connection for each client, which asks twice a second and waits as long as TCP does.
func (s routedSite) held() (intact func()) {
	s.t.Helper()
	run := s.start(load.Plan{Kind: load.KeepAlive, Target: netip.AddrPortFrom(s.vip, webPort), Interval: 500 * time.Millisecond, Timeout: 2 * time.Minute})
	require.NoError(s.t, run.Await(3*siteClients, formLimit))
	return func() {
		s.t.Helper()
		records, err := run.Stop()
		require.NoError(s.t, err)
		noFailure(s.t, "open connections", records)
	}
}

// boots starts a machine again, with its default routes.
func (s routedSite) boots(n *lab.Node) {
	s.t.Helper()
	require.NoError(s.t, errors.Join(n.Flush(), s.SetLink(n, true)))
	setDefaultRoutes(s.t, n, s.router, netlink.RouteReplace)
	require.NoError(s.t, n.Start())
}

// routerAsks has the router forget the virtual IP's MAC, and ask for it.
func (s routedSite) routerAsks() {
	s.t.Helper()
	require.NoError(s.t, s.router.ForgetNeighbours())
	shellBy(s.t, s.router.Run, "ip neigh replace "+s.vip.String()+" dev eth1 use")
}

func (s routedSite) mode() string { return ask(s.t, s.Nodes[0]).service("web").MACMode }

// onlyWarning waits until a node's status has exactly one warning, and returns the status.
func onlyWarning(t *testing.T, n *lab.Node, code string, words ...string) (s api.Status) {
	t.Helper()
	lab.Eventually(t, 2*moveLimit, n.Name+" has only the warning "+code, func() (err error) {
		s, err = n.API.Status(t.Context())
		lacks := func(word string) bool { return !strings.Contains(s.Details[0].Text, word) }
		if err != nil || len(s.Details) != 1 || s.Details[0].Code != code || slices.ContainsFunc(words, lacks) {
			return errors.Join(fmt.Errorf("%+v", s.Details), err)
		}
		return nil
	})
	return s
}

const goBack = "`earshot service set web mac_mode=multicast`"

func webAt(address netip.Addr) lab.Service {
	service := web("sourceip", "tcp/80")
	if address.Is6() {
		service.Address = address.String() + "/64"
	}
	return service
}

func TestTheClusterFallsBackToUnicastU12(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change networkChange
		nodes  int
		at     netip.Addr
		cause  string
		short  bool
	}{
		"a querier comes to a Linux bridge":  {querierOnABridge, 2, serviceAddr, "a Linux bridge between the nodes has multicast snooping on", true},
		"the same with IPv6":                 {querierOnABridge, 3, sixthAddr, "a Linux bridge", false},
		"the switch stops flooding":          {noFlooding, 5, serviceAddr, "filters multicast frames", false},
		"the memberships expire":             {snoopingWithoutQuerier, 3, serviceAddr, "filters multicast frames", false},
		"the router's switch stops flooding": {routersSwitchStopsFlooding, 3, serviceAddr, "a switch drops", false},
		"that with IPv6":                     {routersSwitchStopsFlooding, 2, sixthAddr, "a switch drops", false},
		"a querier, and one node":            {querierOnABridge, 1, serviceAddr, "a switch drops", false},
		"a new router":                       {routerByRFC1812, 3, serviceAddr, "ignores ARP from the cluster MAC", false},
		"a new router, and one node":         {routerByRFC1812, 1, serviceAddr, "ignores ARP from the cluster MAC", false},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.short {
				onlyInStories(t)
			}
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: c.nodes, Mature: "0s"}, webAt(c.at))
			run, intact := s.clients(), s.held()
			s.change(c.change)
			outage := onlyWarning(t, s.Nodes[0], "mac_unreachable", c.cause)
			assert.Equal(t, "OUTAGE: web is down, the cluster MAC does not work", summary.Of(outage).String())
			for _, n := range s.Nodes {
				assert.Equal(t, api.ServedAll, onlyWarning(t, n, "unicast_fallback", c.cause, goBack).Cluster.Served)
			}
			s.served(run)
			failed := run.Records().Failed()
			t.Logf("new connections failed for %v", failed[len(failed)-1].Start.Sub(failed[0].Start).Round(100*time.Millisecond))
			intact()
			neverGaveUp(t, s.Nodes...)
			testenv.Contains(t, command(t, s.Nodes[0], "events", "--since", "1h"), "mac_mode: multicast → unicast", c.cause)
			if c.nodes == 1 || c.short {
				return
			}
			losesPower(t, s.Lab, s.Node(ask(t, s.Nodes[0]).service("web").Entry))
			s.served(run)
		})
	}
}

// The service is in the nodes' files, and in one that a pipeline applies.
func TestOnlyACommandUndoesAFallbackU13(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/80")
	service.MACMode = "multicast"
	s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, service)
	first, late := s.Nodes[0], s.Nodes[2]
	file := first.Path("services.yaml")
	require.NoError(t, os.WriteFile(file, []byte(command(t, first, "service", "export")), 0o600))
	losesPower(t, s.Lab, late)
	repair := s.change(noFlooding)
	s.says(api.ServedAll, "unicast_fallback", goBack)
	repair()
	s.boots(late)
	staysUnicast := func() {
		t.Helper()
		for _, n := range s.Nodes {
			for _, args := range [][]string{{"apply", "--yes"}, {"apply", "--yes", "--prune", file}} {
				testenv.Contains(t, command(t, n, args...), "web: keeps mac_mode: unicast")
			}
		}
		require.Equal(t, "unicast", s.mode())
	}
	whole(t, s.Lab, formLimit)
	onlyWarning(t, late, "unicast_fallback")
	staysUnicast()

	for _, n := range s.Nodes {
		require.NoError(t, n.Kill())
	}
	startAgents(t, s.Lab)
	onlyWarning(t, late, "unicast_fallback", "filters multicast frames", goBack)
	command(t, late, "status", "--seen")
	s.says(api.ServedAll, "", "")
	staysUnicast()

	run := s.clients()
	command(t, first, "service", "set", "web", "mac_mode=multicast", "--yes")
	s.served(run)
	s.says(api.ServedAll, "", "")
	command(t, first, "service", "set", "web", "mac_mode=unicast", "--yes")
	s.says("", "service_differs", "mac_mode")
	command(t, late, "apply", "--yes")
	require.Equal(t, "multicast", s.mode(), "an operator's change is no fallback")
}

// A fault that comes in a time would change the mode in twice that time.
const fallbackTime = 12 * time.Second

func TestMulticastStaysWhereItWorks(t *testing.T) {
	longTest(t)
	wait := func(s routedSite, d time.Duration) { require.NoError(s.t, lab.Wait(s.t.Context(), d)) }
	const ignorePings = "echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all"
	onePortFilters := func(s routedSite) {
		port := s.Nodes[0].Port.SwitchPort()
		for _, way := range []string{"iifname", "oifname"} {
			do, _ := filter("bridge", "by_"+way, "type filter hook forward priority 0", fmt.Sprintf("%s %q ether daddr 01:00:5e:28:38:14 drop", way, port))
			shellBy(s.t, s.Service.Run, do)
		}
		wait(s, fallbackTime)
	}
	for name, fault := range map[string]func(routedSite){
		"one port filters": onePortFilters,
		"that with a gateway that ignores pings": func(s routedSite) {
			shellBy(s.t, s.router.Run, ignorePings)
			onePortFilters(s)
		},
		"the gateway begins to ignore pings": func(s routedSite) {
			shellBy(s.t, s.router.Run, ignorePings)
			wait(s, 2*fallbackTime)
		},
		"the gateway is away for ten seconds": func(s routedSite) {
			do, undo := filter("bridge", "away", "type filter hook forward priority 0", fmt.Sprintf("iifname %q drop", s.router.Port.SwitchPort()))
			shellBy(s.t, s.Service.Run, do)
			wait(s, 10*time.Second)
			shellBy(s.t, s.Service.Run, undo)
			wait(s, fallbackTime)
		},
		"losses of five seconds": func(s routedSite) {
			for range 3 {
				repair := s.change(noFlooding)
				wait(s, 5*time.Second)
				repair()
				wait(s, 2*time.Second)
			}
		},
		"a filter for beacons": func(s routedSite) {
			do, _ := filter("bridge", "beacons", "type filter hook forward priority 0", "ether daddr != ff:ff:ff:ff:ff:ff ip protocol 253 drop")
			shellBy(s.t, s.Service.Run, do)
			wait(s, fallbackTime)
		},
		"the gateway watches the address, and ignores pings": func(s routedSite) {
			shellBy(s.t, s.router.Run, ignorePings)
			for range 2 * fallbackTime / time.Second {
				s.routerAsks()
				wait(s, time.Second/2)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, webAt(serviceAddr))
			fault(s)
			assert.Equal(t, "multicast", s.mode())
			s.clients()
		})
	}
}

func TestWithoutAWayOutTheStatusSaysOutage(t *testing.T) {
	longTest(t)
	t.Run("the ports check source addresses", func(t *testing.T) {
		t.Parallel()
		service := webAt(serviceAddr)
		service.Initial = true // so that a command can change it
		s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, service)
		run := s.clients()
		guard, _ := filter("bridge", "guard", "type filter hook forward priority 0",
			fmt.Sprintf("iifname != %q ip saddr != 192.168.56.0/24 drop", s.router.Port.SwitchPort()))
		shellBy(t, s.Service.Run, guard)
		s.change(noFlooding)
		status := onlyWarning(t, s.Nodes[1], "mac_unreachable", "drops relayed frames, too", "active=one")
		assert.Equal(t, summary.Outage, summary.Of(status).Word)
		c, code := runCheck(t, s.Nodes[2])
		assert.Equal(t, failed, code)
		if assert.Len(t, c.failures(), 1) {
			testenv.Contains(t, c.failures()[0].What, "each node receives broadcasts, but no frames to 01:00:5e:28:38:14")
		}
		assert.False(t, slices.ContainsFunc(c.complaints(), func(f finding) bool { return f.Node != "" }), "%+v", c.complaints())
		t.Log(status.Details[0].Text)
		_, cure, _ := strings.Cut(status.Details[0].Text, "earshot service set ")
		cure, _, _ = strings.Cut(cure, "`")
		command(t, s.Nodes[0], strings.Fields("service set "+cure+" --yes")...)
		s.served(run)
	})
	t.Run("there is no quorum", func(t *testing.T) {
		t.Parallel()
		service := webAt(serviceAddr)
		service.QuorumLoss = "last_node"
		s := newRoutedSite(t, lab.Options{Nodes: 5, Mature: "0s"}, service)
		run := s.clients()
		armed(t, s.Lab)
		for _, n := range s.Nodes[2:] {
			losesPower(t, s.Lab, n)
		}
		s.served(run)
		s.change(routerByRFC1812)
		claimant := s.Node(ask(t, s.Nodes[0]).Cluster.Survivor)
		awaitStatus(t, claimant, "an outage with its cure", func(got api.Status) error {
			if text := strings.Join(got.Warnings, "\n"); summary.Of(got).Word != summary.Outage || !strings.Contains(text, "without a quorum, the cluster cannot take mac_mode: unicast") {
				return fmt.Errorf("%v: %s", summary.Of(got), text)
			}
			return nil
		})
		s.boots(s.Nodes[2])
		s.served(run)
	})
}

func TestJoinFallsBackToUnicast(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nginx")
	l, n1, n2 := newMachines(t)
	_, err := l.Service.SnoopByAddress()
	require.NoError(t, err)
	for _, m := range []*machine{n1, n2} {
		m.serveNginx("listen 80; return 200 " + m.Name + ";")
	}
	said := n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	testenv.Contains(t, said, "the cluster has changed web to mac_mode: unicast, because", "Linux bridge", goBack)
	testenv.NotContains(t, said, "not served")
	keepConnections(t, visitorsOf(l))
	n1.sh("earshot check")
}

func TestALossyPortIsNoLimitOnMulticast(t *testing.T) {
	longTest(t)
	t.Run("a port", func(t *testing.T) {
		t.Parallel()
		s := newRoutedSite(t, lab.Options{Nodes: 3, Apart: true, Mature: "0s"}, webAt(serviceAddr))
		do, _ := filter("bridge", "loss", "type filter hook forward priority 0", fmt.Sprintf("oifname %q numgen random mod 100 < 25 drop", s.Nodes[2].Port.SwitchPort()))
		shellBy(t, s.Service.Run, do)
		onlyWarning(t, s.Nodes[0], "port_lossy", "the link of n3 loses frames", "`earshot out n3`")
		c, _ := runCheck(t, s.Nodes[0])
		assert.True(t, c.says("warn", "the link of n3 loses frames"), "%+v", c.complaints())
		assert.NotContains(t, fmt.Sprint(c.complaints()), "mac_mode")
	})
	t.Run("a limit", func(t *testing.T) {
		t.Parallel()
		service := webAt(serviceAddr)
		service.Initial = true
		s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, service)
		run := s.clients()
		s.change(func(s routedSite) (func() error, error) { return s.Service.LimitMulticast(t.Context(), 70) })
		onlyWarning(t, s.Nodes[0], "frames_lost", "storm control")
		assert.Equal(t, "multicast", s.mode())
		s.cure("frames_lost")
		s.served(run)
	})
}
