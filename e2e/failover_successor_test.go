package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/spec"
)

// A powerLoss is a cluster with clients that send no SYN and no datagram twice.
type powerLoss struct {
	*lab.Lab
	t    *testing.T
	at   netip.Addr
	from *lab.Namespace
	// sources are the clients' addresses.
	sources []netip.Addr
}

func newPowerLoss(t *testing.T, nodes int, at netip.Addr, service func(*lab.Service), node func(*lab.Node)) powerLoss {
	t.Helper()
	s := web("sourceip-sourceport", "tcp/80", "tcp/22", "udp/7000")
	s.Address, s.QuorumLoss, s.UDPRepeat = at.String(), "survive", true
	service(&s)
	l := newEmptyLab(t, lab.Options{Nodes: nodes, Services: map[string]lab.Service{"web": s}})
	// The servers take some time, so that a lease ends between a request and its reply.
	servers := load.NewServers(load.Service{HTTP: []string{":80"}, UDP: []string{":7000"}, Talk: []string{":22"}, Delay: 8 * time.Millisecond})
	require.NoError(t, servers.Start(l.Nodes...))
	for _, n := range l.Nodes {
		node(n)
	}
	startAgents(t, l)
	awaitFirstMoves(t, l)
	if nodes == 2 {
		singleVote(t, l)
		armed(t, l)
	}
	p := powerLoss{Lab: l, t: t, at: at, from: l.Clients[0].Namespace, sources: l.Clients[0].SourceList(100)}
	if at.Is6() {
		p.sources = []netip.Addr{l.Clients[0].Port.IPv6}
	}
	return p
}

func (p powerLoss) awaitSuccessors() {
	p.t.Helper()
	lab.Eventually(p.t, moveLimit, "each bucket has a successor", func() error { return lab.HaveSuccessors(p.Nodes, "web", 1024) })
}

// felt is what the clients have felt of it.
type felt struct {
	connections, datagrams load.Records
	idle                   *load.Idle
	over                   time.Time // the failover
}

// hits takes the power from a node while clients come.
func (p powerLoss) hits(dead *lab.Node) felt {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), formLimit)
	defer cancel()
	idle, err := load.OpenIdle(ctx, p.from, netip.AddrPortFrom(p.at, talkPort), 60)
	require.NoError(p.t, err)
	p.t.Cleanup(idle.Close)
	require.NoError(p.t, p.from.SendSYNsOnce())
	start := func(kind load.Kind, port uint16) *load.Run {
		run, err := load.Start(p.from, load.Plan{
			Kind: kind, Target: netip.AddrPortFrom(p.at, port), Sources: p.sources, Rate: 100, Elastic: true, Linger: 1,
			Timeout: 12 * time.Second, // a request that the dead node has accepted is reset after the grace
		})
		require.NoError(p.t, err)
		return run
	}
	connections, datagrams := start(load.HTTP, webPort), start(load.UDP, echoPort)
	require.NoError(p.t, connections.AwaitMore(20, moveLimit))
	losesPower(p.t, p.Lab, dead)
	other := p.Nodes[slices.IndexFunc(p.Nodes, func(n *lab.Node) bool { return n != dead })]
	shareBecomes(p.t, other, dead.Name, func(own int) bool { return own == 0 })
	over := time.Now()
	require.NoError(p.t, connections.AwaitMore(20, moveLimit))
	return felt{finish(p.t, "connections", connections), finish(p.t, "datagrams", datagrams), idle, over}
}

// costsNothing demands that only those connections failed that the dead node had accepted, and all of them by a reset.
func (p powerLoss) costsNothing(f felt, dead *lab.Node) {
	p.t.Helper()
	noFailure(p.t, "connections", slices.DeleteFunc(f.connections, func(r load.Record) bool { return r.Failure == load.Reset && r.Opened > 0 }))
	if f.datagrams != nil {
		noFailure(p.t, "datagrams", f.datagrams)
	}
	lab.Eventually(p.t, moveLimit, "the idle connections of the dead node are reset", func() error {
		if count, resets := f.idle.Of(dead.Name); count == 0 || len(resets) < count {
			return fmt.Errorf("%d of %d are", len(resets), count)
		}
		return nil
	})
	for _, n := range p.Nodes {
		if count, resets := f.idle.Of(n.Name); n != dead && len(resets) > 0 {
			p.t.Errorf("%d of %d idle connections of %s were reset, although it lives", len(resets), count, n.Name)
		}
	}
}

func usualService(*lab.Service) {}

func usualNode(*lab.Node) {}

// Rules K1 to K6: after a power loss, no client has to send anything again.
func TestAFailoverLosesNoNewConnection(t *testing.T) {
	t.Parallel()
	p := newPowerLoss(t, 3, serviceAddr, usualService, usualNode)
	p.awaitSuccessors()
	w := watch(t, p.Lab)
	leader, _ := leaderOf(t, p.Lab)
	p.costsNothing(p.hits(leader), leader)
	if v, err := w.Answers(load.TCP); err != nil || len(v.Twice) > 0 || v.AfterDeath == 0 {
		t.Errorf("answered twice: %q, and %d after the death; %v", v.Twice, v.AfterDeath, err)
	}
}

// The survivor of two nodes has no lease for a while, so its own clients wait, too.
func TestTheSurvivorOfTwoLosesNoNewConnection(t *testing.T) {
	t.Parallel()
	p := newPowerLoss(t, 2, sixthAddr, func(s *lab.Service) { s.MACMode = "stealth" }, func(n *lab.Node) { n.Config.XDP = true })
	p.awaitSuccessors()
	voter, _ := leaderOf(t, p.Lab)
	p.costsNothing(p.hits(voter), voter)
}

// The clients are behind a NAT that drops invalid packets, and the nodes have a stateful firewall.
func TestIdleConnectionsAreResetThroughANAT(t *testing.T) {
	longTest(t)
	p := newPowerLoss(t, 2, serviceAddr, usualService, func(n *lab.Node) {
		require.NoError(t, n.Firewall(webPort, talkPort, 7440))
	})
	router, err := p.AddRouter(1500)
	require.NoError(p.t, err)
	require.NoError(p.t, router.Masquerade())
	p.from, p.sources = router.Far, []netip.Addr{router.Source(1)}
	p.awaitSuccessors()
	_, other := leaderOf(t, p.Lab)
	f := p.hits(other)
	f.datagrams = nil // the firewall has no UDP port
	p.costsNothing(f, other)
}

// With keep_syns: 0, and where another program has the queue, the failover is as it is without successors.
func TestAFailoverWithoutKeptSYNs(t *testing.T) {
	longTest(t)
	var reader *lab.Queue
	p := newPowerLoss(t, 3, serviceAddr, usualService, func(n *lab.Node) {
		if n.Name == "n2" {
			n.Config.KeepSYNs = "off"
		} else if n.Name == "n3" {
			var err error
			reader, err = n.ReadQueue(spec.KeepQueueNumber)
			require.NoError(t, err)
		}
	})
	defer reader.Close()
	awaitWarning(t, p.Nodes[0], "n3: it cannot keep SYNs, so clients that connect during a failover have to retransmit: bind queue 7441: the queue is taken", true)
	f := p.hits(p.Nodes[0])
	if _, resets := f.idle.Of("n1"); len(resets) > 0 || len(f.connections.Failed()) == 0 || reader.Accepted() > 0 {
		t.Errorf("%d resets, %d failed connections, and the other program got %d packets", len(resets), len(f.connections.Failed()), reader.Accepted())
	}
	noFailure(t, "connections after the failover", f.connections.Since(f.over))
}
