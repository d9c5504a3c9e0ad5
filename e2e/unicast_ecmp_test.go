package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// ecmpRecipe is what these tests follow.
const ecmpRecipe = "../docs/scale.md#Scale out with ECMP"

// routedAddr is a virtual IP outside the nodes' network.
var routedAddr = netip.AddrFrom4([4]byte{10, 79, 0, 50})

// An ecmpSite has a router that spreads the frames for routedAddr over the nodes.
type ecmpSite struct {
	*lab.Lab
	t      *testing.T
	router *lab.Router
}

func newECMPSite(t *testing.T, nodes int, more map[string]lab.Service) ecmpSite {
	t.Helper()
	routed := web("sourceip-sourceport", "tcp/80", "udp/7000")
	routed.Address, routed.MACMode = routedAddr.String()+"/32", "unicast"
	more["web"] = routed
	l := newLab(t, lab.Options{Nodes: nodes, Strict: true, Lease: 3 * time.Second, Mature: "0s", Services: more})
	r, err := l.AddRouter(1500)
	if err == nil {
		err = r.Sysctl("net/ipv4/fib_multipath_hash_policy", "1")
	}
	require.NoError(t, err)
	return ecmpSite{l, t, r}
}

// run runs a tool on a host.
func (s ecmpSite) run(host *lab.Namespace, line string) string {
	s.t.Helper()
	words := strings.Fields(line)
	r, err := host.Run(s.t.Context(), lab.Command{Path: testenv.Tool(s.t, words[0]), Args: words[1:]})
	if err != nil || r.Code != 0 {
		s.t.Fatalf("%s: exit status %d, %v\n%s", line, r.Code, err, r.Stderr)
	}
	return r.Stdout
}

// clients starts a generator behind the router.
func (s ecmpSite) clients(p load.Plan) *load.Run {
	s.t.Helper()
	p.Sources, p.Elastic = (&lab.Client{Sources: s.router.Sources}).SourceList(1000), true
	p.Target = netip.AddrPortFrom(routedAddr, webPort)
	if p.Kind == load.UDP {
		p.Target = netip.AddrPortFrom(routedAddr, echoPort)
	}
	run, err := load.Start(s.router.Far, p)
	require.NoError(s.t, err)
	return run
}

// shared waits until every node has an equal part of web, and nothing drains.
func (s ecmpSite) shared() {
	s.t.Helper()
	lab.Eventually(s.t, 3*formLimit, "all nodes share web", func() error {
		st, err := statusOf(s.Nodes[0])
		if err != nil {
			return err
		}
		v := st.service("web")
		for _, n := range v.Nodes {
			if v.owned(n.Name) < v.Buckets/len(s.Nodes) || n.Waiting+n.Inherit+n.Drain != "" {
				return fmt.Errorf("%+v", n)
			}
		}
		if len(v.Nodes) != len(s.Nodes) {
			return fmt.Errorf("%d nodes", len(v.Nodes))
		}
		return nil
	})
}

// served waits until 200 new connections in a row are answered.
func (s ecmpSite) served() {
	s.t.Helper()
	lab.Eventually(s.t, formLimit, "clients are served", func() error {
		records, err := s.clients(load.Plan{Kind: load.HTTP, Rate: 400, Count: 200, Timeout: time.Second}).Wait()
		if err == nil && len(records.Failed()) > 0 {
			err = errors.New(records.Summary().String())
		}
		return err
	})
}

// undisturbed does some steps under load. No connection breaks, and no new one needs a second SYN.
func (s ecmpSite) undisturbed(steps ...func()) {
	s.t.Helper()
	repeated := repeatedSYNs(s.t, s.router.Far)
	all := loadRuns{"new": s.clients(load.Plan{Kind: load.HTTP, Rate: 300}), "open": s.clients(load.Plan{Kind: load.KeepAlive, Rate: 300, Count: 50})}
	all.await(s.t, 200)
	for _, step := range steps {
		step()
		all.await(s.t, 300)
	}
	all.end(s.t, "connections")
	if now := repeatedSYNs(s.t, s.router.Far); now != repeated {
		s.t.Errorf("clients sent %d SYNs again", now-repeated)
	}
}

// Each of eight nodes receives at most a quarter of the clients' frames. The next hops may change at any time.
// They are virtual IPs themselves, so that of a dead node moves.
func TestECMPWithStaticRoutes(t *testing.T) {
	aloneTest(t)
	const nodes, frames = 8, 20_000
	hops := map[string]lab.Service{}
	hop := func(i int) string { return fmt.Sprint("192.168.56.", 31+i) }
	for i := range nodes {
		hops[fmt.Sprint("hop", i+1)] = lab.Service{Address: hop(i) + "/24", Interface: "eth1", MACMode: "unicast", Buckets: 1}
	}
	s := newECMPSite(t, nodes, hops)
	require.NoError(t, s.StartAll())
	s.shared()
	for _, line := range guide.BlockWith(t, ecmpRecipe, "nexthop").Commands() {
		words := strings.Fields(line)
		if words[0] == "earshot" {
			command(t, s.Nodes[0], words[1:]...)
		} else {
			s.run(s.router.Namespace, line)
		}
	}
	s.served()
	for i, n := range s.Nodes {
		command(t, s.Nodes[0], "move", fmt.Sprint("hop", i+1), "0", n.Name)
	}
	route := func(first, last int) func() {
		line := "ip route replace " + routedAddr.String()
		for i := first; i <= last; i++ {
			line += " nexthop via " + hop(i)
		}
		return func() { s.run(s.router.Namespace, line) }
	}
	for i, n := range s.Nodes {
		lab.Eventually(t, moveLimit, n.Name+" has its next hop", func() error { return ownedBy(n, fmt.Sprint("hop", i+1), 1, n.Name) })
	}
	route(0, nodes-1)()
	s.served()
	s.shared()

	for _, n := range s.Nodes {
		s.run(n.Namespace, "nft add table netdev count; add chain netdev count frames { type filter hook ingress device eth1 priority -600; }; "+
			"add rule netdev count frames ip daddr "+routedAddr.String()+" udp dport 7000 counter")
	}
	records, err := s.clients(load.Plan{Kind: load.UDP, Rate: 2000, Count: frames}).Wait()
	require.NoError(t, err)
	noFailure(t, "datagrams", records)
	for _, n := range s.Nodes {
		got, _ := strconv.Atoi(regexp.MustCompile(`packets (\d+)`).FindStringSubmatch(s.run(n.Namespace, "nft list table netdev count"))[1])
		t.Logf("%s received %.1f %% of the frames", n.Name, 100*float64(got)/frames)
		if got > frames/4 || got < frames/5 {
			t.Errorf("%s received %d of %d frames, want about 23.4 %%", n.Name, got, frames)
		}
	}

	operate := func(verb string) func() { return func() { command(t, s.Nodes[0], verb, "n2") } }
	s.undisturbed(route(0, 3), route(4, 7), route(2, 2), route(0, 7), operate("out"), route(1, 6), operate("in"), route(0, 7))

	dead := s.Nodes[nodes-1]
	require.NoError(t, errors.Join(dead.Port.Unplug(), dead.Kill()))
	s.served()
}

// birdOfRouter has what the recipe demands of the router.
const birdOfRouter = `router id 192.168.56.1;
protocol device {}
protocol bfd { interface "eth1" { interval 200 ms; multiplier 5; }; }
protocol kernel { merge paths on; ipv4 { export all; }; }
template bgp node {
  local as 65000; bfd on; error wait time 1, 2;
  ipv4 { import where net = 10.79.0.50/32; export none; };
}
protocol bgp n1 from node { neighbor 192.168.56.11 as 65001; }
protocol bgp n2 from node { neighbor 192.168.56.12 as 65001; }
protocol bgp n3 from node { neighbor 192.168.56.13 as 65001; }
`

func (s ecmpSite) startBIRD(host *lab.Namespace, config string) *lab.Process {
	s.t.Helper()
	file := s.Nodes[0].Path("bird-" + host.Name)
	require.NoError(s.t, os.WriteFile(file+".conf", []byte(config), 0o600))
	s.run(host, "bird -p -c "+file+".conf")
	p, err := host.Start(lab.Command{Path: testenv.Tool(s.t, "bird"), Args: []string{"-f", "-c", file + ".conf", "-s", file + ".ctl"}, Log: file + ".log"})
	require.NoError(s.t, err)
	return p
}

// routesVia waits until the router's route has just these nodes as next hops.
func (s ecmpSite) routesVia(nodes ...*lab.Node) {
	s.t.Helper()
	lab.Eventually(s.t, 3*formLimit, "the router's next hops", func() error {
		route := s.run(s.router.Namespace, "ip route show "+routedAddr.String())
		right := strings.Count(route, "via ") == len(nodes)
		for _, n := range nodes {
			right = right && strings.Contains(route, "via "+n.Port.Addr.String()+" ")
		}
		if !right {
			return fmt.Errorf("the route is %q", route)
		}
		return nil
	})
}

// Nodes announce the virtual IP by BGP while they have a lease. Nobody notices when BIRD or an agent restarts,
// and BFD takes away the route of a dead node.
func TestECMPWithBIRD(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	testenv.Tool(t, "bird")
	s := newECMPSite(t, 3, map[string]lab.Service{})
	ofNode := guide.BlockWith(t, ecmpRecipe, "bird.conf of a node").Text
	own := strings.NewReplacer("192.168.56.1;", s.router.Port.Addr.String()+";", "192.168.56.1 ", s.router.Port.Addr.String()+" ")
	s.startBIRD(s.router.Namespace, own.Replace(birdOfRouter))
	birds := map[*lab.Node]*lab.Process{}
	startBIRD := func(n *lab.Node) {
		birds[n] = s.startBIRD(n.Namespace, strings.ReplaceAll(own.Replace(ofNode), "192.168.56.11", n.Port.Addr.String()))
	}
	for _, n := range s.Nodes {
		ip := testenv.Tool(t, "ip")
		n.Config.Hooks = map[string]string{
			"on_lease":    ip + " route replace blackhole " + routedAddr.String() + " table 7440",
			"on_no_lease": ip + " route del blackhole " + routedAddr.String() + " table 7440",
		}
		startBIRD(n)
	}
	startAgents(t, s.Lab)
	s.routesVia(s.Nodes...)
	s.served()
	a, b, c := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.undisturbed(
		func() { _, err := birds[a].Stop(formLimit); require.NoError(t, err); s.routesVia(b, c) },
		func() { startBIRD(a); s.routesVia(a, b, c) },
		func() { require.NoError(t, b.Stop()) },
		func() { require.NoError(t, b.Start()); whole(t, s.Lab, formLimit); s.routesVia(a, b, c) },
		func() { command(t, a, "out", c.Name) },
		func() { command(t, a, "in", c.Name); whole(t, s.Lab, formLimit) },
	)
	require.NoError(t, s.Isolate(c)) // it loses its lease, and withdraws its route
	s.routesVia(a, b)
	s.served()
	require.NoError(t, s.Heal())
	s.routesVia(a, b, c)
	require.NoError(t, errors.Join(b.Port.Unplug(), b.Kill(), birds[b].Kill()))
	s.routesVia(a, c)
	s.served()
}
