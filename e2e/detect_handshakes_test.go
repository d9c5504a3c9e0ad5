package e2e

import (
	"context"
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"net"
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
	"earshot/nft/nfttest"
)

var onlyCause = flag.String("handshakes.cause", "", "the one cause of failing handshakes to try")

// someCauses are all, or with -short those that are found in different ways.
func someCauses() []string {
	if *onlyCause != "" {
		return []string{*onlyCause}
	}
	if testing.Short() {
		return []string{"a firewall resets", "a hypervisor's firewall", "policy routing"}
	}
	return slices.Sorted(maps.Keys(causes()))
}

// yields lets a cause strike a node. It must give up its buckets, and get them back after the repair.
func (s routedSite) yields(run *load.Run, name string, n *lab.Node) {
	s.t.Helper()
	c := causes()[name]
	began := time.Now()
	repair := s.inflict(c, n)
	givesUp(s.t, s.Lab, n, "handshakes on tcp/80 fail, "+c.step)
	s.served(run)
	failures := run.Records().Since(began).Failed()
	require.NotEmpty(s.t, failures, "%s: no client has failed", name)
	last := slices.MaxFunc(failures, func(a, b load.Record) int { return a.Start.Compare(b.Start) })
	s.t.Logf("%s: %d connections failed, the last one began after %v", name, len(failures), last.Start.Sub(began).Round(time.Millisecond))
	s.says(api.ServedAll, "cannot_serve", n.Name)
	if repair(); c.routed { // no test handshake can show the repair
		testenv.Contains(s.t, strings.Join(strings.Fields(command(s.t, s.Nodes[0], "status")), " "), n.Name+" gets no clients until", "`earshot in "+n.Name+"` ends this hold-down")
		command(s.t, s.Nodes[0], "in", n.Name)
		if took := s.says(api.ServedAll, "", ""); took > 15*time.Second {
			s.t.Errorf("the hold-down of 30 s has gone on for %v", took)
		}
	}
	whole(s.t, s.Lab, formLimit)
	awaitFirstMoves(s.t, s.Lab)
	s.served(run)
}

func TestANodeWhoseClientsFailGivesThemUp(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, web("sourceip", "tcp/80"))
	run := s.clients()
	for _, name := range someCauses() {
		s.yields(run, name, s.Nodes[1])
	}
	neverGaveUp(t, s.Nodes[0], s.Nodes[2])
}

// A firewall's reload may flush conntrack. The handshakes before it have completed all the same.
func TestAFlushOfConntrackMovesNoBucketH1(t *testing.T) {
	longTest(t)
	const rate = 90 // each node's sample is full
	s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip-sourceport", "tcp/80"))
	client := s.Clients[0]
	run, err := load.Start(client.Namespace, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Sources: client.SourceList(12), Rate: rate,
	})
	require.NoError(t, err)
	defer func() { _, _ = run.Stop() }()
	flush := func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }
	for range 3 {
		require.NoError(t, errors.Join(s.Nodes[1].Do(flush), run.AwaitMore(4*rate, moveLimit)))
	}
	neverGaveUp(t, s.Nodes...)
}

// Test handshakes take another way in each of these.
func TestHandshakesAreWatchedInEveryMode(t *testing.T) {
	longTest(t)
	for name, c := range map[string]struct {
		nodes   int
		mode    string
		v6, xdp bool
	}{
		"unicast": {nodes: 3, mode: "unicast"}, "unicast, IPv6, two nodes": {nodes: 2, mode: "unicast", v6: true},
		"IPv6 with XDP": {nodes: 3, v6: true, xdp: true}, "stealth with XDP, two nodes": {nodes: 2, mode: "stealth", xdp: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			service := web("sourceip", "tcp/80")
			if service.MACMode = c.mode; c.v6 {
				service.Address = sixthAddr.String() + "/64"
			}
			s := newRoutedSite(t, lab.Options{Nodes: c.nodes, Mature: "0s"}, service, func(config *lab.Config) { config.XDP = c.xdp })
			if found, _ := runCheck(t, s.Nodes[0]); !found.says("ok", "tcp/80: another node completes a handshake with each node (n1, n2") {
				t.Errorf("%+v", found.Findings)
			}
			run := s.clients()
			s.yields(run, "a firewall rejects", s.Nodes[1])
			victim := s.Nodes[0]
			if c.mode == "unicast" { // it relays nothing then, so all clients fail
				victim = entryOf(t, s.Lab, victim)
			}
			s.yields(run, "a hypervisor's firewall", victim)
		})
	}
}

func TestNothingMovesIfClientsFailOnAllNodes(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, web("sourceip", "tcp/80"))
	run := s.clients()
	judged := map[*lab.Node]int{} // how much of the log
	for _, name := range someCauses() {
		began := time.Now()
		var repairs []func()
		for _, n := range s.Nodes {
			repairs = append(repairs, s.inflict(causes()[name], n))
		}
		s.says("", "handshakes_fail", causes()[name].step)
		t.Logf("%s: not healthy after %v", name, time.Since(began).Round(time.Millisecond))
		s.says(api.ServedNone, "handshakes_fail", "")
		s.assertCheckFails("no clients are served")
		for _, n := range s.Nodes {
			if log := n.DebugLog()[judged[n]:]; strings.Contains(log, gaveUp) {
				t.Errorf("%s: %s has given up:\n%s", name, n.Name, log)
			}
		}
		for _, repair := range repairs {
			repair()
		}
		s.says(api.ServedAll, "", "")
		whole(t, s.Lab, formLimit)
		s.served(run)
		// The repairs come in turn. If that is slow, the other nodes are right to yield to the first one.
		for _, n := range s.Nodes[1:] {
			judged[n] = len(n.DebugLog())
		}
	}
	neverGaveUp(t, s.Nodes[0])
}

// No client is needed, and the node need not own the bucket of the peer that asks.
func TestCheckMakesAHandshakeWithEachNode(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip", "tcp/80", "tcp/8080"))
	if c := awaitCheckPasses(t, s.Nodes[0]); !c.says("ok", "tcp/8080: another node completes a handshake with each node (n1, n2, n3)") {
		t.Errorf("%+v", c.Findings)
	}
	defer s.inflict(causes()["a hypervisor's firewall"], s.Nodes[2])()
	c, code := runCheck(t, s.Nodes[0])
	if bad := c.failures(); code != failed || len(bad) != 1 || bad[0].Node != "n3" || bad[0].What != "tcp/80: a handshake from n1 fails, "+noSYNACK {
		t.Errorf("exit status %d: %+v", code, bad)
	}
	neverGaveUp(t, s.Nodes...)
}

// With one bucket, one node owns that of every peer. It must not answer for a node whose port is closed.
func TestOnlyTheNodeThatExpectsATestHandshakeAnswersH6(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/80")
	service.Buckets = 1
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": service}})
	require.NoError(t, l.StartAll())
	awaitCheckPasses(t, l.Nodes[0])
	owner := ownersOf(t, l.Nodes[0], "web")[0]
	for _, n := range l.Nodes {
		if n.Name != owner {
			shell(t, n, causes()["a firewall drops"].do)
		}
	}
	c, _ := runCheck(t, l.Node(owner))
	if bad := c.failures(); len(bad) != 2 || bad[0].Node == owner || bad[1].Node == owner {
		t.Errorf("%s owns the bucket: %+v", owner, bad)
	}
}

// The entry's hypervisor sees no SYN-ACK of a relayed connection, and so takes the ACK for invalid.
func TestAStatefulHypervisorBreaksTheRelay(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/80")
	service.MACMode = "unicast"
	s := newRoutedSite(t, lab.Options{Nodes: 3, Mature: "0s"}, service)
	makeEntry(t, s.Nodes[0])
	c := clientFault{atSwitch: true}
	c.do, c.undo = filter("bridge", "fault", "type filter hook forward priority 0", `iifname "PORT" ip daddr VIP tcp flags & syn == 0 ip saddr != `+s.Nodes[0].Port.Addr.String()+` drop`)
	defer s.inflict(c, s.Nodes[0])()
	s.assertCheckFails(noACK)
	run := s.start(load.Plan{Kind: load.HTTP, Target: netip.AddrPortFrom(s.vip, webPort), Timeout: time.Second})
	givesUp(t, s.Lab, s.Nodes[1], noACK)
	s.served(run)
}

// echoOnAllAddresses is a UDP server that leaves the source of its replies to the routes.
func echoOnAllAddresses(t *testing.T, host *lab.Namespace, port string) {
	t.Helper()
	conn, err := host.ListenPacket("udp4", port)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buf := make([]byte, 1500); ; {
			size, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(buf[:size], from) // the clients show whether it arrives
		}
	}()
}

// As with Docker, a proxy has the port, and DNAT takes all requests past it to another host.
func TestCheckAsksAPublishedUDPPort(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"dns": web("sourceip", "udp/53")}})
	n, container := l.Nodes[0], l.Clients[0]
	echoOnAllAddresses(t, n.Namespace, ":53")
	echoOnAllAddresses(t, container.Namespace, ":53")
	publish, _ := filter("ip", "docker", "type nat hook output priority -100", "udp dport 53 dnat to "+container.Port.Addr.String())
	shell(t, n, publish)
	if c, _ := runCheck(t, n); !c.says("ok", "answers at "+serviceAddr.String()) {
		t.Errorf("%+v", c.Findings)
	}
}

func TestAUDPServerThatRepliesFromItsOwnAddressIsNamed(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 2}, web("sourceip", "udp/1194"))
	for _, n := range s.Nodes {
		echoOnAllAddresses(t, n.Namespace, ":1194")
	}
	s.start(load.Plan{Kind: load.UDP, Target: netip.AddrPortFrom(s.vip, 1194), Timeout: time.Second, Count: 1})
	s.says(api.ServedUnknown, "wrong_source", "its server on udp/1194 replies from the node's own address")
	neverGaveUp(t, s.Nodes...)
}

var watchFor = flag.Duration("handshakes.for", 45*time.Second, "how long a lasting fault, a flood, a scan and loss go on")

func (s routedSite) letRun(run *load.Run) {
	s.t.Helper()
	require.NoError(s.t, run.AwaitMore(siteRate*int(watchFor.Seconds()), 2**watchFor))
}

// The node returns by a test handshake, or else tries clients ever more seldom.
func TestALastingFaultFailsFewClients(t *testing.T) {
	longTest(t)
	for _, name := range []string{"a firewall drops", "policy routing"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip", "tcp/80"))
			run, began := s.clients(), time.Now()
			s.inflict(causes()[name], s.Nodes[1])
			s.letRun(run)
			later := run.Records().Since(began.Add(5 * time.Second))
			t.Logf("after the first 5 s, %d of %d connections failed", len(later.Failed()), len(later))
			trials := strings.Count(s.Nodes[1].DebugLog(), `msg="can serve again"`)
			if causes()[name].routed != (trials > 0) || trials > 2 || len(later.Failed()) > 29*trials {
				t.Errorf("%d trials", trials)
			}
		})
	}
}

func TestFloodsScansAndLossMoveNoBucket(t *testing.T) {
	longTest(t)
	for _, name := range []string{"a SYN flood", "a scan", "loss"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip"))
			run, before := s.clients(), ownersOf(t, s.Nodes[0], "web")
			ctx, stop := context.WithCancel(t.Context())
			sent := make(chan int, 1)
			if name == "loss" {
				lose, _ := filter("inet", "loss", "type filter hook forward priority 0", "numgen random mod 100 < 5 drop")
				shellBy(t, s.router.Run, lose)
				sent <- 0
			} else {
				frames := s.syns(name == "a scan")
				go func() { sent <- flood(ctx, t, s.Clients[0], 500, frames) }()
			}
			s.letRun(run)
			stop()
			t.Logf("%d SYNs of no client; clients: %v", <-sent, run.Records().Summary())
			if neverGaveUp(t, s.Nodes...); !slices.Equal(before, ownersOf(t, s.Nodes[0], "web")) {
				t.Error("buckets have moved")
			}
			testenv.NotContains(t, command(t, s.Nodes[0], "events", "--since", "1h"), "handshakes on")
		})
	}
}

// syns come from hosts that do not exist, or from one host to the first thousand ports. Nobody answers the replies.
func (s routedSite) syns(scan bool) (frames [][]byte) {
	s.t.Helper()
	host := s.Clients[0]
	deaf, _ := filter("inet", "deaf", "type filter hook input priority 0", "meta l4proto tcp drop")
	shellBy(s.t, host.Run, deaf)
	mac, err := net.ParseMAC(ask(s.t, s.Nodes[0]).service("web").MAC)
	require.NoError(s.t, err)
	for i := range 50_000 {
		from, port := host.Source(rand.IntN(1<<16)), uint16(webPort)
		if scan {
			from, port = host.Source(0), []uint16{webPort, uint16(1 + i/2%1000)}[i%2]
		}
		p := nfttest.Packet{Protocol: nfttest.TCP, Flags: nfttest.SYN, Seq: rand.Uint32(), From: netip.AddrPortFrom(from, uint16(1024+i)), To: netip.AddrPortFrom(s.vip, port)}
		frames = append(frames, p.Frames(host.Port.MAC, mac)[0])
	}
	return frames
}

// The server is well, so on_fail has no say.
func TestOnFailCutSparesAHealthyServer(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.OnFail = "cut"
	s := newRoutedSite(t, lab.Options{Nodes: 2}, service)
	open, run := s.start(load.Plan{Kind: load.KeepAlive, Target: netip.AddrPortFrom(s.vip, webPort)}), s.clients()
	drop, _ := filter("inet", "fault", "type filter hook input priority 0", unreadable+"tcp dport 80 tcp flags syn drop")
	shell(t, s.Nodes[1], drop)
	givesUp(t, s.Lab, s.Nodes[1], noSYNACK)
	s.served(run)
	records, err := open.Stop()
	require.NoError(t, err)
	noFailure(t, "open connections", records)
}
