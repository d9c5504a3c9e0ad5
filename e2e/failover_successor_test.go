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

// A powerLossCluster is a cluster with clients that send no SYN and no datagram twice.
type powerLossCluster struct {
	*lab.Lab
	t    *testing.T
	at   netip.Addr
	from *lab.Namespace
	// sources are the clients' addresses.
	sources []netip.Addr
}

func newPowerLossCluster(t *testing.T, nodes int, at netip.Addr, service func(*lab.Service), node func(*lab.Node)) powerLossCluster {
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
	c := powerLossCluster{Lab: l, t: t, at: at, from: l.Clients[0].Namespace, sources: l.Clients[0].SourceList(100)}
	if at.Is6() {
		c.sources = []netip.Addr{l.Clients[0].Port.IPv6}
	}
	return c
}

func (c powerLossCluster) awaitSuccessors() {
	c.t.Helper()
	lab.Eventually(c.t, moveLimit, "each bucket has a successor", func() error { return lab.HaveSuccessors(c.Nodes, "web", 1024) })
}

// powerLossResults is what the clients have seen of a power loss.
type powerLossResults struct {
	connections, datagrams load.Records
	idle                   *load.Idle
	over                   time.Time // the failover
}

// hits takes the power from a node while clients come.
func (c powerLossCluster) hits(dead *lab.Node) powerLossResults {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), formLimit)
	defer cancel()
	idle, err := load.OpenIdle(ctx, c.from, netip.AddrPortFrom(c.at, talkPort), 60)
	require.NoError(c.t, err)
	c.t.Cleanup(idle.Close)
	require.NoError(c.t, c.from.SendSYNsOnce())
	start := func(kind load.Kind, port uint16) *load.Run {
		run, err := load.Start(c.from, load.Plan{
			Kind: kind, Target: netip.AddrPortFrom(c.at, port), Sources: c.sources, Rate: 100, Elastic: true, Linger: 1,
			Timeout: 12 * time.Second, // a request that the dead node has accepted is reset after the grace
		})
		require.NoError(c.t, err)
		return run
	}
	connections, datagrams := start(load.HTTP, webPort), start(load.UDP, echoPort)
	require.NoError(c.t, connections.AwaitMore(20, moveLimit))
	losesPower(c.t, c.Lab, dead)
	other := c.Nodes[slices.IndexFunc(c.Nodes, func(n *lab.Node) bool { return n != dead })]
	shareBecomes(c.t, other, dead.Name, func(own int) bool { return own == 0 })
	over := time.Now()
	require.NoError(c.t, connections.AwaitMore(20, moveLimit))
	return powerLossResults{finish(c.t, "connections", connections), finish(c.t, "datagrams", datagrams), idle, over}
}

// costsNothing demands that only those connections failed that the dead node had accepted, and all of them by a reset.
func (c powerLossCluster) costsNothing(r powerLossResults, dead *lab.Node) {
	c.t.Helper()
	noFailure(c.t, "connections", slices.DeleteFunc(r.connections, func(r load.Record) bool { return r.Failure == load.Reset && r.Opened > 0 }))
	if r.datagrams != nil {
		noFailure(c.t, "datagrams", r.datagrams)
	}
	lab.Eventually(c.t, moveLimit, "the idle connections of the dead node are reset", func() error {
		if count, resets := r.idle.Of(dead.Name); count == 0 || len(resets) < count {
			return fmt.Errorf("%d of %d are", len(resets), count)
		}
		return nil
	})
	for _, n := range c.Nodes {
		if count, resets := r.idle.Of(n.Name); n != dead && len(resets) > 0 {
			c.t.Errorf("%d of %d idle connections of %s were reset, although it lives", len(resets), count, n.Name)
		}
	}
}

func usualService(*lab.Service) {}

func usualNode(*lab.Node) {}

// Rules K1 to K6: after a power loss, no client has to send anything again.
func TestAFailoverLosesNoNewConnection(t *testing.T) {
	t.Parallel()
	c := newPowerLossCluster(t, 3, serviceAddr, usualService, usualNode)
	c.awaitSuccessors()
	w := watch(t, c.Lab)
	leader, _ := leaderOf(t, c.Lab)
	c.costsNothing(c.hits(leader), leader)
	if v, err := w.Answers(load.TCP); err != nil || len(v.Twice) > 0 || v.AfterDeath == 0 {
		t.Errorf("answered twice: %q, and %d after the death; %v", v.Twice, v.AfterDeath, err)
	}
}

// The survivor of two nodes has no lease for a while, so its own clients wait, too.
func TestTheSurvivorOfTwoLosesNoNewConnection(t *testing.T) {
	t.Parallel()
	c := newPowerLossCluster(t, 2, sixthAddr, func(s *lab.Service) { s.MACMode = "stealth" }, func(n *lab.Node) { n.Config.XDP = true })
	c.awaitSuccessors()
	voter, _ := leaderOf(t, c.Lab)
	c.costsNothing(c.hits(voter), voter)
}

// The clients are behind a NAT that drops invalid packets, and the nodes have a stateful firewall.
func TestIdleConnectionsAreResetThroughANAT(t *testing.T) {
	longTest(t)
	c := newPowerLossCluster(t, 2, serviceAddr, usualService, func(n *lab.Node) {
		require.NoError(t, n.Firewall(webPort, talkPort, 7440))
	})
	router, err := c.AddRouter(1500)
	require.NoError(c.t, err)
	require.NoError(c.t, router.Masquerade())
	c.from, c.sources = router.Far, []netip.Addr{router.Source(1)}
	c.awaitSuccessors()
	_, other := leaderOf(t, c.Lab)
	r := c.hits(other)
	r.datagrams = nil // the firewall has no UDP port
	c.costsNothing(r, other)
}

// With keep_syns: 0, and where another program has the queue, the failover is as it is without successors.
func TestAFailoverWithoutKeptSYNs(t *testing.T) {
	longTest(t)
	var reader *lab.Queue
	c := newPowerLossCluster(t, 3, serviceAddr, usualService, func(n *lab.Node) {
		if n.Name == "n2" {
			n.Config.KeepSYNs = "off"
		} else if n.Name == "n3" {
			var err error
			reader, err = n.ReadQueue(spec.KeepQueueNumber)
			require.NoError(t, err)
		}
	})
	defer reader.Close()
	awaitWarning(t, c.Nodes[0], "n3: it cannot keep SYNs, so clients that connect during a failover have to retransmit: bind queue 7441: the queue is taken", true)
	r := c.hits(c.Nodes[0])
	if _, resets := r.idle.Of("n1"); len(resets) > 0 || len(r.connections.Failed()) == 0 || reader.Accepted() > 0 {
		t.Errorf("%d resets, %d failed connections, and the other program got %d packets", len(resets), len(r.connections.Failed()), reader.Accepted())
	}
	noFailure(t, "connections after the failover", r.connections.Since(r.over))
}
