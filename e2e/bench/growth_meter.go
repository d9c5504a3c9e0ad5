package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/coordinator/api"
	"earshot/e2e/bench/process"
	"earshot/e2e/lab"
)

const (
	// lookEvery is the time between two requests for the status. They also run while the idle use is measured, so
	// their cost is subtracted with it.
	lookEvery = 500 * time.Millisecond
	// steadyFor is longer than the leader's pause between two rounds of moves.
	steadyFor = 1500 * time.Millisecond
	// baselineSpan is the period of an agent's slowest regular work, the comparison of its rules.
	baselineSpan = 10 * time.Second
)

// cost is what a scenario took.
type cost struct {
	value   float64 // the row's figure
	took    time.Duration
	entries int // of Raft's log
	lost    int // leases
}

func (c cost) String() string {
	return fmt.Sprintf("%.2f in %.1f s, %d log entries, %d leases lost", c.value, c.took.Seconds(), c.entries, c.lost)
}

// meteredCluster measures what its agents spend on a change. It reads only their clocks, metrics and JSON, which
// are the same in all releases. The first node is asked for the status, and is never disturbed.
type meteredCluster struct {
	*cluster
	shape  shape
	status api.Status         // the latest
	idle   map[string]float64 // CPU seconds a second, by node; nil until it is measured
}

func (r *environment) meteredCluster(s shape) (*meteredCluster, error) {
	c, err := r.clusterIn(lab.Options{Nodes: s.nodes, Clients: 1, Dir: r.dir, Lease: s.lease, Services: s.config(scaleShared)})
	return &meteredCluster{cluster: c, shape: s}, err
}

// startMissing boots the nodes whose agents do not run, and waits until the cluster is idle.
func (c *meteredCluster) startMissing(ctx context.Context) error {
	stopped := slices.DeleteFunc(slices.Clone(c.Nodes), (*lab.Node).Running)
	if len(stopped) == 0 {
		return nil
	}
	for _, n := range stopped {
		err := c.boot(n)
		if err != nil {
			return err
		}
	}
	return errors.Join(c.settle(ctx), lab.Wait(ctx, steadyFor))
}

// boot starts an agent with metrics, on a new node or on one that has lost its power.
func (c *meteredCluster) boot(n *lab.Node) error {
	if n.Agent() != nil {
		return errors.Join(n.Flush(), n.Port.Replug(), n.Start())
	}
	n.Config.HTTP = pages
	// Without traffic, a grace runs only while the default gateway replies.
	gateway := &netlink.Route{Gw: c.Clients[0].Port.Addr.AsSlice()}
	return errors.Join(n.Do(func() error { return netlink.RouteAdd(gateway) }), n.Start())
}

// look waits for the next request for the status, and makes it.
func (c *meteredCluster) look(ctx context.Context) error {
	err := lab.Wait(ctx, lookEvery)
	if err != nil {
		return err
	}
	c.status, err = c.Nodes[0].API.StatusWithoutFlows(ctx)
	return err
}

// settle waits until all nodes but the absent ones have equal shares, and all drains and graces have ended.
func (c *meteredCluster) settle(ctx context.Context, absent ...*lab.Node) error {
	return c.steady(ctx, func(s api.Status) error { return errors.Join(lab.Even(s, c.Names(absent...)...), noDrains(s)) })
}

// steady waits until the status has all services, and has passed a check in one epoch for steadyFor.
func (c *meteredCluster) steady(ctx context.Context, check func(api.Status) error) error {
	began := time.Now()
	since, epoch := began, uint64(0)
	for {
		err := c.checkSteady(ctx, check, epoch)
		epoch = c.status.Cluster.Epoch
		switch {
		case err == nil && time.Since(since) >= steadyFor:
			return nil
		case err == nil:
		case ctx.Err() != nil || time.Since(began) > growthLimit:
			return fmt.Errorf("wait for the cluster to settle: %w", err)
		default:
			since = time.Now()
		}
	}
}

// checkSteady reads the status, and fails unless it passes the check, has all services and still has this epoch.
func (c *meteredCluster) checkSteady(ctx context.Context, check func(api.Status) error, epoch uint64) error {
	if err := c.look(ctx); err != nil {
		return err
	}
	if err := check(c.status); err != nil {
		return err
	}
	if len(c.status.Services) != c.shape.services {
		return errors.New("not all services are there")
	}
	if c.status.Cluster.Epoch != epoch {
		return errors.New("the epoch still changes")
	}
	return nil
}

// cpuOf measures the CPU time that a change takes above the idle use.
func (c *meteredCluster) cpuOf(ctx context.Context, change func() error) (cost, error) {
	return c.costOf(ctx, func() (float64, time.Duration, error) {
		err := c.measureBaseline(ctx)
		if err != nil {
			return 0, 0, err
		}
		before, after, err := c.clocksAround(change)
		return aboveIdle(before, after, c.idle), after.at.Sub(before.at), err
	})
}

// costOf adds the agents' counters to a measurement. It reads them outside of it, because a scrape costs CPU time.
func (c *meteredCluster) costOf(ctx context.Context, measure func() (float64, time.Duration, error)) (cost, error) {
	before, err := c.readAllMetrics(ctx)
	if err != nil {
		return cost{}, err
	}
	value, took, err := measure()
	if err != nil {
		return cost{}, err
	}
	after, err := c.readAllMetrics(ctx)
	if err != nil {
		return cost{}, err
	}
	rise := func(node, name string) int { return int(metric(after[node], name) - metric(before[node], name)) }
	result := cost{value: value, took: took, entries: rise(c.Nodes[0].Name, "earshot_raft_applied_index")}
	for node := range after {
		result.lost += rise(node, "earshot_lease_losses_total")
	}
	return result, nil
}

// readAllMetrics returns the metrics of the running agents, by node.
func (c *meteredCluster) readAllMetrics(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		text, err := readMetrics(ctx, n)
		if err != nil {
			return nil, err
		}
		all[n.Name] = text
	}
	return all, nil
}

// measureBaseline measures the idle use, once for each cluster.
func (c *meteredCluster) measureBaseline(ctx context.Context) error {
	if c.idle != nil {
		return nil
	}
	before, after, err := c.clocksAround(func() (err error) {
		for end := time.Now().Add(baselineSpan - lookEvery/2); err == nil && time.Now().Before(end); {
			err = c.look(ctx)
		}
		return err
	})
	c.idle = cpuRates(before, after)
	return err
}

// clocks has the CPU time of each running agent at one moment, by node.
type clocks struct {
	at  time.Time
	cpu map[string]time.Duration
}

func (c *meteredCluster) clocksAround(do func() error) (before, after clocks, err error) {
	before, err = c.readClocks()
	if err != nil {
		return before, after, err
	}
	if err := do(); err != nil {
		return before, after, err
	}
	after, err = c.readClocks()
	return before, after, err
}

func (c *meteredCluster) readClocks() (clocks, error) {
	now := clocks{at: time.Now(), cpu: map[string]time.Duration{}}
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		cpu, err := process.FamilyCPU(n.Agent().Pid())
		if err != nil {
			return now, fmt.Errorf("agent of %s: %w", n.Name, err)
		}
		now.cpu[n.Name] = cpu
	}
	return now, nil
}

// cpuRates returns the CPU seconds that each agent took in a second.
func cpuRates(before, after clocks) map[string]float64 {
	rates := map[string]float64{}
	for node, cpu := range after.cpu {
		rates[node] = (cpu - before.cpu[node]).Seconds() / after.at.Sub(before.at).Seconds()
	}
	return rates
}

// aboveIdle returns the CPU seconds that the agents took above their idle use. An agent that has ended does not
// count. A new one is expected to idle like the median of the others.
func aboveIdle(before, after clocks, idle map[string]float64) (seconds float64) {
	for node, rate := range cpuRates(before, after) {
		usual, known := idle[node]
		if !known {
			usual = median(slices.Collect(maps.Values(idle)))
		}
		seconds += (rate - usual) * after.at.Sub(before.at).Seconds()
	}
	return seconds
}
