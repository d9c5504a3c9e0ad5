package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// claimLeases is longer than a node without a lease takes to claim.
const claimLeases = 12

func TestTheLastNodeServesAndTheOthersReturn(t *testing.T) {
	t.Parallel()
	s := newLastNodeSite(t, lastNodeOptions{})
	w := watch(t, s.Lab)
	most, rest := s.divide(false)
	require.NoError(t, s.PowerOff(most...))
	s.servedBy(rest...)
	s.unnoticed(func() { require.NoError(t, site.Each(most, s.PowerOn)) })
	s.neverTwice(w)
}

func TestMostNodesLosePowerAndReturnOneByOne(t *testing.T) {
	sites := lastNodeNetworks()
	sites["five"] = lastNodeOptions{nodes: 5}
	eachLastSite(t, sites, func(t *testing.T, s *lastNodeSite) {
		w := watch(t, s.Lab)
		for _, leaderStays := range []bool{false, true} {
			most, rest := s.divide(leaderStays)
			before := s.connect()
			require.NoError(t, s.PowerOff(most...))
			s.servedBy(rest...)
			s.unnoticed(func() {
				for _, n := range most {
					require.NoError(t, s.PowerOn(n))
					s.serveFor(5)
				}
			})
			s.keptBy(before, rest...)
		}
		s.neverTwice(w)
	})
}

// An ordinary failover moves so many buckets in several steps.
func TestTheLastNodeKeepsALargeMapAndItsLeaseL6(t *testing.T) {
	sites := map[string]lastNodeOptions{"two": {nodes: 2, buckets: 16384}, "three": {buckets: 16384}}
	eachLastSite(t, sites, func(t *testing.T, s *lastNodeSite) {
		leader, err := s.Victim(t.Context(), false)
		require.NoError(t, err)
		i := (slices.Index(s.Nodes, leader) + 1) % len(s.Nodes)
		last, others := s.Nodes[i], slices.Concat(s.Nodes[:i], s.Nodes[i+1:])
		require.NoError(t, s.PowerOff(others...))
		s.servedBy(last)
		status, err := last.API.StatusWithoutFlows(t.Context())
		require.NoError(t, err)
		assert.Equal(t, api.ServedAll, status.Cluster.Served, "it serves all clients, and says %q", status.Warnings)
		before := len(last.DebugLog())
		open, news := s.connect(), generate(t, s.Lab, s.plan(load.HTTP))
		require.NoError(t, site.Each(others, s.PowerOn))
		lab.Eventually(t, moveLimit, "buckets begin to move back", func() error { // even shares take a minute
			if !strings.Contains(last.DebugLog()[before:], "step=lose node="+last.Name) {
				return errors.New("not yet")
			}
			return nil
		})
		s.serveFor(3)
		noFailure(t, "new connections", finish(t, "new connections", news))
		s.keptBy(open, last)
		assert.NotContains(t, last.DebugLog()[before:], "lease lost", "it has lost its lease when the others returned")
	})
}

func TestMostNodesAreShutDownAndReturnTogether(t *testing.T) {
	sites := map[string]lastNodeOptions{"three": {}, "five unicast": {nodes: 5, unicast: true}}
	eachLastSite(t, sites, func(t *testing.T, s *lastNodeSite) {
		w := watch(t, s.Lab)
		most, rest := s.divide(false)
		require.NoError(t, s.ShutDown(most...))
		s.servedBy(rest...)
		s.serveFor(claimLeases)
		s.unnoticed(func() { require.NoError(t, site.Each(most, s.PowerOn)) })
		s.neverTwice(w)
	})
}

func TestOneOfThreeBootsAlone(t *testing.T) {
	eachLastSite(t, lastNodeNetworks(), func(t *testing.T, s *lastNodeSite) {
		w := watch(t, s.Lab)
		most, rest := s.divide(false)
		require.NoError(t, s.PowerOff(s.Nodes...))
		require.NoError(t, s.PowerOn(rest[0]))
		s.servedBy(rest...)
		s.unnoticed(func() { require.NoError(t, site.Each(most, s.PowerOn)) })
		s.neverTwice(w)
	})
}

// Two of five nodes boot, and a check that only the log has passes on one of them. Then it passes on the other one.
func TestStoredChecksChooseTheLastNodeL3(t *testing.T) {
	longTest(t)
	s := newLastNodeSite(t, lastNodeOptions{nodes: 5})
	backends := load.NewServers(load.Service{HTTP: []string{":8080"}})
	require.NoError(t, backends.Start(s.Nodes...))
	command(t, s.Nodes[0], "service", "add", secondAddr.String(), "80", "udp/7000", "--name", "stored",
		"--check", "tcp://127.0.0.1:8080", "quorum_loss=last_node", "--yes")
	s.Address = secondAddr
	s.settle()
	s.serveFor(3)
	first, second := s.Nodes[0], s.Nodes[1]
	require.NoError(t, s.PowerOff(s.Nodes...))
	require.NoError(t, backends.Stop(first))
	require.NoError(t, site.Each(s.Nodes[:2], s.PowerOn))
	s.servedBy(second)
	require.NoError(t, backends.Start(first))
	require.NoError(t, backends.Stop(second))
	s.servedBy(first)
}

func TestTheLastNodeLeavesAServiceWithFenceAlone(t *testing.T) {
	longTest(t)
	s := newLastNodeSite(t, lastNodeOptions{fenced: true})
	most, rest := s.divide(true)
	fenced := s.plan(load.HTTP)
	fenced.Target, fenced.Count = netip.AddrPortFrom(secondAddr, webPort), 30
	allAnswered(t, s.Lab, fenced)
	require.NoError(t, s.PowerOff(most...))
	s.servedBy(rest...)
	impatient := fenced
	impatient.Timeout = 2 * time.Second
	records := s.probe(impatient)
	if len(records.Failed()) < len(records) {
		t.Errorf("it is served without a quorum: %v", records.Summary())
	}
	w := watch(t, s.Lab)
	s.unnoticed(func() { require.NoError(t, site.Each(most, s.PowerOn)) })
	allAnswered(t, s.Lab, fenced)
	s.servedBy(s.Nodes...)
	s.neverTwice(w)
}

// It stays silent, also when the clients pause. It serves when the others are really gone.
func TestANodeThatReachesClientsButNoPeerL2(t *testing.T) {
	eachLastSite(t, map[string]lastNodeOptions{"IPv4": {}, "IPv6": {v6: true}}, func(t *testing.T, s *lastNodeSite) {
		w := watch(t, s.Lab)
		most, rest := s.divide(true)
		open, news := s.connect(), generate(t, s.Lab, s.plan(load.HTTP))
		require.NoError(t, news.Await(10, time.Minute))
		require.NoError(t, s.Isolate(rest...))
		s.servedBy(most...)
		s.serveFor(claimLeases)
		lab.Eventually(t, moveLimit, "the node says why it is silent", func() error {
			status, err := rest[0].API.StatusWithoutFlows(t.Context())
			if !strings.Contains(fmt.Sprint(status.Warnings), "this node is isolated") {
				return fmt.Errorf("it says %q (%w)", status.Warnings, err)
			}
			return nil
		})
		finish(t, "new connections", news)
		require.NoError(t, lab.Wait(t.Context(), claimLeases**labLease))
		s.serveFor(2)
		s.keptBy(open, most...)
		s.neverTwice(w)

		require.NoError(t, s.PowerOff(most...))
		s.servedBy(rest...)
	})
}

// The node hears nobody, so it claims. That must cost the others nothing when its port forwards again.
func TestTheBlockedPortOfOneOfThreeOpensL7(t *testing.T) {
	eachLastSite(t, lastNodeNetworks(), func(t *testing.T, s *lastNodeSite) {
		w := watch(t, s.Lab)
		most, rest := s.divide(true)
		require.NoError(t, s.CutOffClients(rest[0]))
		s.servedBy(most...)
		s.serveFor(claimLeases)
		s.unnoticed(func() { require.NoError(t, s.Heal()) })
		s.neverTwice(w)
	})
}

// Two nodes keep their quorum on a host that reaches nobody, while the third one serves all clients.
func TestTheHostOfTwoNodesLosesItsUplink(t *testing.T) {
	eachLastSite(t, lastNodeNetworks(), func(t *testing.T, s *lastNodeSite) {
		most, rest := s.divide(false)
		s.servedBy(s.Nodes...)
		for _, n := range most {
			require.NoError(t, s.Sever(n.Port, s.Clients[0].Port))
		}
		require.NoError(t, s.Isolate(most...))
		s.servedBy(rest...)
		open := s.connect()
		s.serveFor(claimLeases)
		require.NoError(t, s.Heal())
		s.settle()
		w := watch(t, s.Lab)
		s.servedBy(s.Nodes...)
		s.keptBy(open, rest...)
		s.neverTwice(w)
	})
}

// The switch answers for the dead entry. Only the returned frame shows that another kernel has a restart lease.
func TestTheLastNodeBehindASwitchThatAnswersFromItsCacheS20(t *testing.T) {
	longTest(t)
	s := newLastNodeSite(t, lastNodeOptions{unicast: true, restartLease: "1m"})
	entry, restarts, last := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	makeEntry(t, entry)
	answerARPFromCache(t, s.Clients[0], entry.Port.MAC)
	s.servedBy(s.Nodes...)
	require.NoError(t, restarts.Stop())
	require.NoError(t, s.PowerOff(entry))
	require.NoError(t, lab.Wait(t.Context(), claimLeases**labLease))
	assert.NotContains(t, last.DebugLog(), "taking over all buckets", "it claims beside a restart lease")
	require.NoError(t, s.PowerOff(restarts))
	s.servedBy(last)
	s.serveFor(3)
}
