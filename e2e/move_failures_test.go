package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// handMoved are the buckets that these tests move, a third that n1 owns.
const handMoved = "0-340"

// manualMove is a clientMix during a move of buckets 0-340 from one node to another. The third node
// leads, so that a failure does not also end the leader.
type manualMove struct {
	*clientMix
	former, next, third *lab.Node
}

func startManualMove(t *testing.T) manualMove {
	t.Helper()
	l := movingCluster(t, 3, movingServices("sourceip-sourceport"))
	i := slices.Index(l.Nodes, l.Node(ask(t, l.Nodes[0]).Cluster.Leader))
	if i < 0 {
		t.Fatal("no leader")
	}
	former, next, third := l.Nodes[(i+1)%3], l.Nodes[(i+2)%3], l.Nodes[i]
	for _, service := range []string{"web", "echo"} {
		moves(t, third, service, handMoved, former.Name)
	}
	sharesBecome(t, third, former.Name, func(own int) bool { return own >= 341 })
	return manualMove{startClients(t, l, serviceAddr), former, next, third}
}

// handOver starts the move and does not wait for it.
func (c manualMove) handOver() {
	c.t.Helper()
	for _, service := range []string{"web", "echo"} {
		moves(c.t, c.third, service, handMoved, c.next.Name)
	}
}

// awaitTakeOver waits until every bucket is answered. In a cluster that has just started, the
// first leader gives no buckets away for eleven leases.
func (c *clientMix) awaitTakeOver(by *lab.Node) {
	c.t.Helper()
	took := lab.Eventually(c.t, moveLimit, "every bucket is taken", func() error {
		s, err := statusOf(by)
		if err != nil {
			return err
		}
		for _, v := range s.Services {
			if _, err := v.owners(); err != nil {
				return err
			}
			for _, n := range v.Nodes {
				if n.Own != "" && !s.node(n.Name).Alive {
					return fmt.Errorf("%s is dead and owns %s", n.Name, n.Own)
				}
			}
		}
		return nil
	})
	c.t.Logf("every bucket is taken after %v", took)
}

// awaitDeath waits until the node is declared dead.
func (c *clientMix) awaitDeath(dead, operator *lab.Node) {
	c.t.Helper()
	lab.Eventually(c.t, moveLimit, dead.Name+" is declared dead", func() error {
		s, err := statusOf(operator)
		if err != nil {
			return err
		}
		if s.node(dead.Name).Alive {
			return errors.New("still alive")
		}
		return nil
	})
}

// othersTookOver waits until the node is declared dead and others own its buckets.
func (c *clientMix) othersTookOver(dead, operator *lab.Node) {
	c.t.Helper()
	c.awaitDeath(dead, operator)
	c.awaitTakeOver(operator)
}

// killDuring kills a node, runs the given functions, waits until others own its buckets, and starts
// it again.
func (c manualMove) killDuring(victim *lab.Node, meanwhile ...func() error) *lab.Node {
	c.t.Helper()
	require.NoError(c.t, victim.Kill())
	for _, do := range meanwhile {
		require.NoError(c.t, do())
	}
	c.othersTookOver(victim, c.third)
	require.NoError(c.t, victim.Start())
	return victim
}

// A node fails while it takes buckets over or gives them away. Its own flows are lost. Others are
// only delayed, and no question is answered twice.
func TestAFailureInTheMiddleOfAMove(t *testing.T) {
	longTest(t)
	for _, tc := range []struct {
		name string
		long bool // only with -moves.long
		// fail returns the node whose flows are lost, if any
		fail func(c manualMove) *lab.Node
	}{
		{name: "the new owner is killed", fail: func(c manualMove) *lab.Node {
			c.handOver()
			return c.killDuring(c.next)
		}},
		{name: "the new owner is killed with held packets", fail: func(c manualMove) *lab.Node {
			c.handOver()
			require.NoError(c.t, c.former.Pause()) // so that it does not answer questions about its flows
			lab.Eventually(c.t, moveLimit, "packets are queued", func() error {
				use, err := c.next.QueueUse(heldQueue)
				if err == nil && use.Waiting == 0 {
					err = errors.New("none")
				}
				return err
			})
			return c.killDuring(c.next, c.former.Resume)
		}},
		{name: "the former owner is killed", fail: func(c manualMove) *lab.Node {
			c.handOver()
			return c.killDuring(c.former)
		}},
		{name: "the new owner stops for long", long: true, fail: func(c manualMove) *lab.Node {
			c.handOver()
			require.NoError(c.t, c.next.Pause())
			c.othersTookOver(c.next, c.third)
			require.NoError(c.t, c.next.Resume())
			return c.next
		}},
		{name: "the former owner stops for long", long: true, fail: func(c manualMove) *lab.Node {
			require.NoError(c.t, c.former.Pause()) // so that it does not release the buckets
			c.handOver()
			c.othersTookOver(c.former, c.third)
			require.NoError(c.t, c.former.Resume())
			return c.former
		}},
		{name: "the former owner stops for a moment", long: true, fail: func(c manualMove) *lab.Node {
			require.NoError(c.t, c.former.Pause())
			c.handOver()
			require.NoError(c.t, c.former.Resume())
			return nil
		}},
		{name: "the new owner stops for a moment", long: true, fail: func(c manualMove) *lab.Node {
			c.handOver()
			require.NoError(c.t, c.next.Pause())
			_, err := statusOf(c.third)
			require.NoError(c.t, errors.Join(err, c.next.Resume()))
			return nil
		}},
	} {
		if tc.long && !*movesLong {
			continue
		}
		t.Run(tc.name, func(t *testing.T) {
			var dead []string
			undisturbed(t, func(t *testing.T) *clientMix {
				c := startManualMove(t)
				c.victim = tc.fail(c)
				if c.victim != nil {
					dead = []string{c.victim.Name}
				}
				t.Logf("whole again after %v", whole(t, c.lab, formLimit))
				c.wait()
				return c.clientMix
			}, func(t *testing.T, r clientResults) { r.keptTheirNodes(t, dead...) })
		})
	}
}

// I1: flows that were cut go on with another node. When their bucket comes back, the first node has
// forgotten them, so no question is answered twice.
func TestFlowsThatWereCutAreAnsweredOnce(t *testing.T) {
	longTest(t)
	l := movingCluster(t, 3, movingServices("sourceip-sourceport"))
	c := startClients(t, l, serviceAddr)
	for _, n := range l.Nodes[:2] {
		command(t, n, "out", "--now")
		sharesBecome(t, n, n.Name, func(own int) bool { return own == 0 })
		c.awaitFlowsLeave(n)
		bringBack(t, n, n)
		c.wait()
	}
	assert.NotEmpty(t, c.stop().records["quick flows"].Moved(), "no flow was cut")
}

// awaitFlowsLeave waits until other nodes answer all quick flows. A flow that loses a datagram in the cut
// sends the next one only after its timeout.
func (c *clientMix) awaitFlowsLeave(n *lab.Node) {
	c.t.Helper()
	lab.Eventually(c.t, time.Minute, "the flows go on with other nodes", func() error {
		last := map[netip.AddrPort]string{}
		for _, r := range c.open["quick flows"].Records() {
			last[r.Client] = r.Node
		}
		for client, node := range last {
			if node == "" || node == n.Name {
				return fmt.Errorf("the last answer to %s is from %q", client, node)
			}
		}
		return nil
	})
}
