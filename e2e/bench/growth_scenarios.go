package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	// connectMoves is how often a node goes out while clients make growthRate connects a second.
	connectMoves = 5
	growthRate   = 500
	// connectMovesApart is the least time between two of these moves, so that one does not slow the next.
	connectMovesApart = 6 * time.Second
	// heldPort is the port of the open connections.
	heldPort = 81
)

// follower returns a node that neither leads nor is asked for the status.
func (c *meteredCluster) follower() *lab.Node {
	if c.Nodes[1].Name == c.status.Cluster.Leader {
		return c.Nodes[2]
	}
	return c.Nodes[1]
}

// hiccupLength is long enough for the other nodes to take over, and shorter than the grace.
func hiccupLength(lease time.Duration) time.Duration { return max(time.Second, 2*lease) }

func (c *meteredCluster) hiccup(ctx context.Context) (cost, error)     { return c.hiccups(ctx, 1) }
func (c *meteredCluster) tenHiccups(ctx context.Context) (cost, error) { return c.hiccups(ctx, 10) }

// hiccups does not count the lease that each stopped agent must lose.
func (c *meteredCluster) hiccups(ctx context.Context, count int) (cost, error) {
	result, err := c.cpuOf(ctx, func() (err error) {
		for i := 0; i < count && err == nil; i++ {
			n := c.follower()
			err = errors.Join(n.Pause(), lab.Wait(ctx, hiccupLength(c.shape.lease)), n.Resume(), c.settle(ctx))
		}
		return err
	})
	if err == nil && result.lost < count {
		err = fmt.Errorf("the agents count %d lost leases after %d hiccups", result.lost, count)
	}
	result.lost -= count
	return result, err
}

func (c *meteredCluster) outAndIn(ctx context.Context) (cost, error) {
	return c.cpuOf(ctx, func() error {
		n := c.follower()
		err := c.takeOut(ctx, n)
		if err != nil {
			return err
		}
		_, err = n.Command("in")
		if err != nil {
			return err
		}
		return c.settle(ctx)
	})
}

func (c *meteredCluster) takeOut(ctx context.Context, n *lab.Node, flags ...string) error {
	_, err := n.Command(append([]string{"out"}, flags...)...)
	if err != nil {
		return err
	}
	return c.settle(ctx, n)
}

func (c *meteredCluster) failover(ctx context.Context) (cost, error) {
	return c.cpuOf(ctx, func() error {
		n := c.follower()
		return errors.Join(n.Port.Unplug(), n.Kill(), c.settle(ctx, n))
	})
}

func (c *meteredCluster) join(ctx context.Context) (cost, error) {
	return c.cpuOf(ctx, func() error {
		n, err := c.AddNode()
		if err != nil {
			return err
		}
		if err := c.boot(n); err != nil {
			return err
		}
		return c.settle(ctx)
	})
}

func (c *meteredCluster) outNow(ctx context.Context) (cost, error) {
	n := c.follower()
	server, err := c.openConnections(ctx, n)
	if err != nil {
		return cost{}, err
	}
	defer unix.Close(server)
	result, err := c.cpuOf(ctx, func() error { return c.takeOut(ctx, n, "--now") })
	if err != nil {
		return cost{}, err
	}
	text, err := readMetrics(ctx, n)
	reset := int(metric(text, "earshot_flows_cut_total"))
	if err == nil && reset != c.shape.open {
		err = fmt.Errorf("%s has reset %d of %d connections", n.Name, reset, c.shape.open)
	}
	return result, err
}

// openConnections gives a node the open connections of the cluster's shape. Close their listener at the end.
func (c *meteredCluster) openConnections(ctx context.Context, n *lab.Node) (server int, err error) {
	client, first := c.Clients[0], c.status.Services[0]
	clients, err := allClientsOf(client, first, n.Name)
	if err != nil {
		return 0, err
	}
	server, err = holdConnections(n.Namespace, heldPort, c.shape.open)
	if err != nil {
		return 0, err
	}
	err = client.Do(func() (err error) {
		for i := 0; i < c.shape.open && err == nil; i++ {
			err = errors.Join(ctx.Err(), connectAndLeave(nthClient(clients, i), netip.AddrPortFrom(scaleShared, heldPort)))
		}
		return err
	})
	if err != nil {
		return 0, errors.Join(err, unix.Close(server))
	}
	return server, nil
}

// longestConnect returns the median of several moves, in ms.
func (c *meteredCluster) longestConnect(ctx context.Context) (cost, error) {
	n := c.follower()
	server, err := c.openConnections(ctx, n)
	if err != nil {
		return cost{}, err
	}
	defer unix.Close(server)
	err = load.NewServers(load.Service{HTTP: []string{":80"}}).Start(c.Nodes...)
	if err != nil {
		return cost{}, err
	}
	return c.costOf(ctx, func() (float64, time.Duration, error) {
		began := time.Now()
		var longest []float64
		for moved := began; len(longest) < connectMoves; {
			err := lab.Wait(ctx, time.Until(moved.Add(connectMovesApart)))
			if err != nil {
				return 0, 0, err
			}
			records, err := c.connectsDuringOut(ctx, n)
			if err != nil {
				return 0, 0, err
			}
			moved = time.Now().Add(-moveWindow)
			longest = append(longest, slices.Max(connectTimes(records)))
			err = c.bringBack(ctx, n)
			if err != nil {
				return 0, 0, err
			}
		}
		return median(longest), time.Since(began), nil
	})
}

// connectsDuringOut returns the connections that began during `earshot out`, or within moveWindow after it.
func (c *meteredCluster) connectsDuringOut(ctx context.Context, n *lab.Node) (load.Records, error) {
	client := c.Clients[0]
	run, err := load.Start(client.Namespace, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(scaleShared, 80), Sources: client.SourceList(growthRate), Rate: growthRate,
	})
	if err != nil {
		return nil, err
	}
	warmErr := run.Await(growthRate/5, moveLimit)
	began := time.Now()
	_, outErr := n.Command("out")
	waitErr := lab.Wait(ctx, moveWindow)
	records, stopErr := run.Stop()
	during := records.Since(began)
	err = errors.Join(warmErr, outErr, waitErr, stopErr)
	if err == nil && len(during) == 0 {
		err = errors.New("no client connected during the move")
	}
	return during, err
}

// bringBack makes no agent count its flows, and does not wait for the drains of the open connections.
func (c *meteredCluster) bringBack(ctx context.Context, n *lab.Node) error {
	_, _, err := n.API.In(ctx, n.Name)
	if err != nil {
		return err
	}
	return c.steady(ctx, func(s api.Status) error { return lab.Even(s, c.Names()...) })
}

// connectTimes returns how long each client waited for its connection, in ms.
func connectTimes(records load.Records) (times []float64) {
	for _, r := range records {
		times = append(times, milliseconds(r.Connect()))
	}
	return times
}
