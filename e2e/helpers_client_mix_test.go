package e2e

import (
	"flag"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// Flags of the tests about moves. The defaults are for a small and busy machine.
var (
	movesRate = flag.Int("moves.rate", 500, "new TCP connections per second while buckets move")
	movesLong = flag.Bool("moves.long", false, "more open connections, and a minute of silence on idle ones")
)

const (
	talkPort = 22
	// onceAPort is the port for datagrams that do not belong to a flow.
	onceAPort = 7001
	// lateAfter is the time after which an answer counts as late.
	lateAfter = 200 * time.Millisecond
)

// movingServices are a TCP and a UDP service at one address.
func movingServices(hash string) map[string]lab.Service {
	return map[string]lab.Service{
		"web":  web(hash, "tcp/80", "tcp/22"),
		"echo": web(hash, "udp/7000", "udp/7001"),
	}
}

// movingCluster is a cluster with two clients.
func movingCluster(t *testing.T, nodes int, services map[string]lab.Service) *lab.Lab {
	t.Helper()
	takePlaces(t, heavyLab)
	return newCluster(t, lab.Options{Nodes: nodes, Clients: 2, Services: services})
}

// clientMix has clients of all kinds, which run while buckets move.
type clientMix struct {
	t       *testing.T
	lab     *lab.Lab
	at      netip.Addr
	capture *load.Capture
	news    *load.Run // new TCP connections
	once    *load.Run // datagrams, each from a new port
	open    map[string]*load.Run
	victim  *lab.Node // the node that the test has made fail, or nil
}

// startClients starts clients of all kinds and waits until all lasting connections are open.
func startClients(t *testing.T, l *lab.Lab, at netip.Addr) *clientMix {
	t.Helper()
	c := &clientMix{t: t, lab: l, at: at, capture: watch(t, l), open: map[string]*load.Run{}}
	sources := l.Clients[0].SourceList(1000)
	if at.Is6() {
		sources = []netip.Addr{l.Clients[0].Port.IPv6}
	}
	each, often := 10, time.Duration(1)
	if *movesLong {
		each, often = 60, 4 // most of the load are new connections
	}
	start := func(what string, p load.Plan, port uint16) *load.Run {
		p.Target, p.Sources, p.Timeout = netip.AddrPortFrom(at, port), sources, 10*time.Second
		p.Interval *= often
		if p.Rate == 0 {
			p.Rate, p.Count = 200, each
		}
		run := generate(t, l, p)
		if p.Count > 0 {
			c.open[what] = run
		}
		return run
	}
	start("busy", load.Plan{Kind: load.KeepAlive, Interval: 100 * time.Millisecond}, webPort)
	start("idle", load.Plan{Kind: load.KeepAlive, Interval: time.Hour}, webPort)
	start("WebSocket", load.Plan{Kind: load.WebSocket, Interval: 300 * time.Millisecond}, webPort)
	start("interactive", load.Plan{Kind: load.Interactive, Interval: 150 * time.Millisecond}, talkPort)
	start("half-closed", load.Plan{Kind: load.HalfClosed, Interval: 100 * time.Millisecond}, talkPort)
	start("download", load.Plan{Kind: load.Download, Interval: 100 * time.Millisecond, Bytes: 100_000}, talkPort)
	start("quick flows", load.Plan{Kind: load.Flow, Interval: 100 * time.Millisecond}, echoPort)
	start("slow flows", load.Plan{Kind: load.Flow, Interval: 3 * time.Second}, echoPort)
	for what, run := range c.open {
		require.NoError(t, run.Await(each, 20*time.Second), what)
	}
	c.news = start("new", load.Plan{Kind: load.HTTP, Rate: *movesRate}, webPort)
	c.once = start("once", load.Plan{Kind: load.UDP, Rate: max(*movesRate/5, 1)}, onceAPort)
	c.wait()
	return c
}

// wait waits until as many connections have begun as in a second.
func (c *clientMix) wait() {
	c.t.Helper()
	require.NoError(c.t, c.news.AwaitMore(*movesRate, 40*time.Second))
}
