package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/e2e/lab"
)

// takeOut takes nodes out and waits until they accept no new flows. bringBack brings them back.
func takeOut(t *testing.T, operator *lab.Node, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		command(t, operator, "out", n.Name)
	}
	for _, n := range nodes {
		sharesBecome(t, operator, n.Name, func(own int) bool { return own == 0 })
	}
}

func bringBack(t *testing.T, operator *lab.Node, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		command(t, operator, "in", n.Name)
	}
	for _, n := range nodes {
		sharesBecome(t, operator, n.Name, func(own int) bool { return own > 0 })
	}
}

// sharesBecome waits until a node's share of every service is as wanted, and no bucket is being
// taken over.
func sharesBecome(t *testing.T, operator *lab.Node, name string, wanted func(own int) bool) {
	t.Helper()
	took := lab.Eventually(t, moveLimit, "shares of "+name, func() error {
		s, err := statusOf(operator)
		if err != nil {
			return err
		}
		for _, v := range s.Services {
			if _, err := v.owners(); err != nil {
				return err
			}
			if own := v.owned(name); !wanted(own) {
				return fmt.Errorf("%s owns %d buckets of %s", name, own, v.Name)
			}
		}
		return nil
	})
	t.Logf("shares of %s moved after %v", name, took)
}

// I1, I3: each node is taken out and brought back while connections of all kinds are open and new
// ones begin. No connection breaks, changes its node or waits.
func TestNobodyNoticesThatNodesComeAndGo(t *testing.T) {
	t.Parallel()
	undisturbed(t, func(t *testing.T) *clientMix {
		l := movingCluster(t, 3, movingServices("sourceip-sourceport"))
		c := startClients(t, l, serviceAddr)
		comeAndGo(c)
		if *movesLong {
			takeOut(t, l.Nodes[0], l.Nodes[2])
			for until := time.Now().Add(time.Minute); time.Now().Before(until); {
				c.wait()
			}
			bringBack(t, l.Nodes[0], l.Nodes[2])
			c.wait()
		}
		return c
	}, func(t *testing.T, r clientResults) { r.unharmed(t) })
}

// comeAndGo takes each node out and brings it back, with commands on another node.
func comeAndGo(c *clientMix) {
	for i, n := range c.lab.Nodes {
		operator := c.lab.Nodes[(i+1)%len(c.lab.Nodes)]
		takeOut(c.t, operator, n)
		c.wait()
		bringBack(c.t, operator, n)
		c.wait()
	}
}

// The same over IPv6, with a multicast MAC and a stealth MAC.
func TestNobodyNoticesOverIPv6(t *testing.T) {
	longTest(t)
	for _, mode := range []string{"multicast", "stealth"} {
		t.Run(mode, func(t *testing.T) {
			services := movingServices("sourceip-sourceport")
			for name, s := range services {
				s.Address, s.MACMode = sixthAddr.String()+"/64", mode
				services[name] = s
			}
			undisturbed(t, func(t *testing.T) *clientMix {
				c := startClients(t, movingCluster(t, 3, services), sixthAddr)
				takeOut(t, c.lab.Nodes[0], c.lab.Nodes[2])
				c.wait()
				bringBack(t, c.lab.Nodes[0], c.lab.Nodes[2])
				c.wait()
				return c
			}, func(t *testing.T, r clientResults) { r.unharmed(t) })
		})
	}
}

// The same while a second node is being drained.
func TestNobodyNoticesThatTwoNodesGoAtATime(t *testing.T) {
	longTest(t)
	undisturbed(t, func(t *testing.T) *clientMix {
		c := startClients(t, movingCluster(t, 3, movingServices("sourceip-sourceport")), serviceAddr)
		for i := range c.lab.Nodes {
			stays, first, second := c.lab.Nodes[i], c.lab.Nodes[(i+1)%3], c.lab.Nodes[(i+2)%3]
			takeOut(t, stays, first, second)
			c.wait()
			bringBack(t, stays, second, first)
			c.wait()
			if !*movesLong {
				break
			}
		}
		return c
	}, func(t *testing.T, r clientResults) { r.unharmed(t) })
}

// P12: buckets move on while they drain, from A through B to C, and back from B to A, some before
// the earlier move has ended. All former owners keep their flows.
func TestBucketsMoveOnAndBackAndNothingBreaks(t *testing.T) {
	longTest(t)
	undisturbed(t, func(t *testing.T) *clientMix {
		c := startClients(t, movingCluster(t, 3, movingServices("sourceip-sourceport")), serviceAddr)
		path := []string{"n2", "n3", "n1", "n3", "n2", "n3"}
		if *movesLong {
			path = slices.Repeat(path, 5)
		}
		for i, to := range path {
			for _, service := range []string{"web", "echo"} {
				moves(t, c.lab.Nodes[i%3], service, "0-340", to)
			}
			if i%3 > 0 {
				continue // start the next move at once
			}
			sharesBecome(t, c.lab.Nodes[0], to, func(own int) bool { return own >= 341 })
			c.wait()
		}
		c.wait()
		return c
	}, func(t *testing.T, r clientResults) { r.unharmed(t) })
}

// moves moves buckets to a node.
func moves(t *testing.T, operator *lab.Node, service, buckets, to string) {
	t.Helper()
	command(t, operator, "move", service, buckets, to)
}
