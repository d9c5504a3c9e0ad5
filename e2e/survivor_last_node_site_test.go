package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A lastNodeSite has a service for TCP and UDP with quorum_loss: last_node.
type lastNodeSite struct {
	*site.Site
	t       *testing.T
	sources []netip.Addr
}

type lastNodeOptions struct {
	nodes        int // default 3
	buckets      int // default 60
	v6, unicast  bool
	fenced       bool // secondAddr has a service with quorum_loss: fence
	restartLease string
}

func lastNodeNetworks() map[string]lastNodeOptions {
	return map[string]lastNodeOptions{
		"multicast": {}, "IPv6": {v6: true}, "unicast": {unicast: true}, "unicast IPv6": {unicast: true, v6: true},
	}
}

// eachLastSite runs a long test on several sites.
func eachLastSite(t *testing.T, all map[string]lastNodeOptions, test func(*testing.T, *lastNodeSite)) {
	longTest(t)
	for name, o := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newLastNodeSite(t, o))
		})
	}
}

func newLastNodeSite(t *testing.T, o lastNodeOptions) *lastNodeSite {
	t.Helper()
	service, vip := web("sourceip-sourceport", "tcp/80", "udp/7000"), serviceAddr
	service.QuorumLoss, service.Buckets = "last_node", cmp.Or(o.buckets, 60)
	if o.v6 {
		service.Address, vip = sixthAddr.String()+"/64", sixthAddr
	}
	if o.unicast {
		service.MACMode = "unicast"
	}
	services := map[string]lab.Service{"web": service}
	if o.fenced {
		service.Address, service.QuorumLoss = secondAddr.String()+"/24", "fence"
		services["fenced"] = service
	}
	l := newEmptyLab(t, lab.Options{Nodes: cmp.Or(o.nodes, 3), Services: services, Mature: "0s", Strict: o.unicast})
	servers := load.Service{HTTP: []string{":80"}, UDP: []string{":7000"}}
	s := &lastNodeSite{site.New(l, site.Options{Address: vip, Servers: servers}), t, l.Clients[0].SourceList(50)}
	if o.v6 {
		s.sources = []netip.Addr{l.Clients[0].Port.IPv6}
	}
	for _, n := range l.Nodes {
		n.Config.RestartLease = o.restartLease
	}
	require.NoError(t, s.SetUp(t.Context()))
	s.settle()
	return s
}

// settle waits until all nodes have their shares, and each would serve as the last one.
func (s *lastNodeSite) settle() {
	s.t.Helper()
	require.NoError(s.t, s.Settle(s.t.Context(), 0))
	require.NoError(s.t, lab.Armed(s.t.Context(), s.Nodes))
}

// divide returns a bare majority of the nodes, and the rest. The leader is the first node of its side.
func (s *lastNodeSite) divide(leaderStays bool) (most, rest []*lab.Node) {
	s.t.Helper()
	leader, err := s.Victim(s.t.Context(), false)
	require.NoError(s.t, err)
	i, half := slices.Index(s.Nodes, leader), len(s.Nodes)/2
	all := slices.Concat(s.Nodes[i:], s.Nodes[:i])
	if leaderStays {
		return all[half:], all[:half]
	}
	return all[:half+1], all[half+1:]
}

func (s *lastNodeSite) plan(kind load.Kind) load.Plan {
	p := load.Plan{Kind: kind, Target: netip.AddrPortFrom(s.Address, webPort), Sources: s.sources, Rate: 50, Timeout: 30 * time.Second}
	if kind == load.UDP {
		p.Target, p.Timeout = netip.AddrPortFrom(s.Address, echoPort), time.Second
	}
	return p
}

// probe returns the results of a few requests.
func (s *lastNodeSite) probe(p load.Plan) load.Records {
	s.t.Helper()
	p.Count, p.Rate = 30, 200
	records, err := generate(s.t, s.Lab, p).Wait()
	require.NoError(s.t, err)
	return records
}

// servedBy waits until these nodes answer all requests, by TCP and UDP.
func (s *lastNodeSite) servedBy(nodes ...*lab.Node) {
	s.t.Helper()
	for _, kind := range []load.Kind{load.HTTP, load.UDP} {
		took := lab.Eventually(s.t, time.Minute, "all clients are served", func() error {
			for _, r := range s.probe(s.plan(kind)) {
				if r.Failure != "" || !slices.Contains(nodes, s.Node(r.Node)) {
					return fmt.Errorf("%+v", r)
				}
			}
			return nil
		})
		s.t.Logf("%s is served after %v", kind, took)
	}
}

// connect returns when connections are open that keep sending. They are enough for each node to have some.
func (s *lastNodeSite) connect() *load.Run {
	s.t.Helper()
	p := s.plan(load.KeepAlive)
	p.Count, p.Rate, p.Interval = 40, 500, 200*time.Millisecond
	open := generate(s.t, s.Lab, p)
	lab.Eventually(s.t, time.Minute, "all connections are open", func() error {
		seen := map[netip.AddrPort]bool{}
		for _, r := range open.Records() {
			seen[r.Client] = true
		}
		if len(seen) < p.Count {
			return errors.New("not yet")
		}
		return nil
	})
	return open
}

// keptBy ends connections, and demands that these nodes have lost none of theirs.
func (s *lastNodeSite) keptBy(open *load.Run, nodes ...*lab.Node) {
	s.t.Helper()
	records := finish(s.t, "connections", open)
	for _, n := range nodes {
		left := records.Left(n.Name)
		if len(left) > 0 {
			s.t.Errorf("%s has lost %d connections, such as %+v", n.Name, len(left), left[0])
		}
	}
}

// unnoticed demands that no request fails and no connection breaks from a change until the cluster is whole.
func (s *lastNodeSite) unnoticed(change func()) {
	s.t.Helper()
	open, news := s.connect(), generate(s.t, s.Lab, s.plan(load.HTTP))
	change()
	s.settle()
	require.NoError(s.t, news.AwaitMore(25, time.Minute))
	noFailure(s.t, "open connections", finish(s.t, "open connections", open))
	noFailure(s.t, "new connections", finish(s.t, "new connections", news))
}

// serveFor has clients come for about so many leases. All must be served.
func (s *lastNodeSite) serveFor(leases int) {
	s.t.Helper()
	p := s.plan(load.HTTP)
	p.Count = int(float64(leases*p.Rate) * labLease.Seconds())
	allAnswered(s.t, s.Lab, p)
}

// neverTwice demands that no SYN and no datagram had two answers (I1).
func (s *lastNodeSite) neverTwice(w *load.Capture) {
	s.t.Helper()
	for _, proto := range []load.Proto{load.TCP, load.Datagram} {
		v, err := w.Answers(proto)
		require.NoError(s.t, err)
		if v.Asked == 0 || len(v.Twice) > 0 {
			s.t.Errorf("%s: %d of %d were answered twice: %q", proto, len(v.Twice), v.Asked, v.Twice[:min(len(v.Twice), 5)])
		}
	}
}
