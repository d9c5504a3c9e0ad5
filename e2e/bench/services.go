package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/google/nftables"

	"earshot/e2e/bench/process"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	state "earshot/raftstore/cluster"
)

const (
	servicesLease = time.Second // as the manual advises for many services
	servicesIdle  = 10 * time.Second
	servicesLimit = 3 * time.Minute // for one row
	firstPort     = 80
)

// A serviceMix is what a cluster of the services part carries. Each service has one port, or the only one has all.
type serviceMix struct {
	name                       string
	addresses, services, ports int
	vrrp                       bool
}

func serviceMixes(rows rowFilter) (all []serviceMix) {
	for _, n := range []int{10, 100, state.MaxServices - 1} { // a command adds one
		all = append(all, serviceMix{name: fmt.Sprint(n, " services"), addresses: n, services: n}, serviceMix{name: fmt.Sprint(n, " addresses, keepalived"), addresses: n, vrrp: true})
	}
	all = append(all, serviceMix{name: "140 services at one address", addresses: 1, services: 140},
		serviceMix{name: "1000 ports", addresses: 1, services: 1, ports: 1000}, serviceMix{name: "3000 ports", addresses: 1, services: 1, ports: 3000})
	return slices.DeleteFunc(all, func(s serviceMix) bool { return !rows.has(s.name) })
}

func (s serviceMix) config() map[string]lab.Service {
	all := map[string]lab.Service{}
	for i := range s.services {
		one := lab.Service{Initial: true, Address: manyAddress(i%s.addresses).String() + "/16", Interface: "eth1"}
		for port := range max(s.ports, 1) {
			one.Ports = append(one.Ports, fmt.Sprint("tcp/", firstPort+2*(port+i/s.addresses)))
		}
		all[fmt.Sprint(service, i)] = one
	}
	return all
}

func servicesPart() part {
	return part{
		name: "services", doc: "what many services and ports cost, beside keepalived", run: measureServices,
		rows:  func(f rowFilter) int { return len(serviceMixes(f)) },
		limit: func(o options) time.Duration { return time.Duration(len(serviceMixes(o.rows))) * servicesLimit },
	}
}

// mixCosts are the figures of a row.
type mixCosts struct {
	served, startCPU, failover, failoverCPU, repair, repairCPU, idle, private figure
	commands                                                                  []figure
	lost                                                                      figure
}

// commands are the command lines whose cost is measured.
func commands(config string) [][]string {
	return [][]string{
		{"status"}, {"service", "set", service + "0", "drain=5m", "--yes"},
		{"service", "add", "10.56.200.1", "80", "name=added", "--yes"}, {"service", "remove", "added", "--yes"}, {"check", "--config", config},
	}
}

func measureServices(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{
			{Name: "served", Unit: "s", digits: 1}, {Name: "start", Unit: "s CPU", digits: 1}, {Name: "failover", Unit: "s", digits: 1}, {Name: "failover", Unit: "s CPU", digits: 2},
			{Name: "repair", Unit: "s", digits: 1}, {Name: "repair", Unit: "s CPU", digits: 2}, {Name: "idle", Unit: "%", digits: 1}, {Name: "private", Unit: "MiB"},
			{Name: "status", digits: 2}, {Name: "set", digits: 2}, {Name: "add", digits: 2}, {Name: "remove", digits: 2}, {Name: "check", digits: 2}, {Name: "leases lost"},
		},
		Notes: []string{
			fmt.Sprintf("%d nodes, lease 1 s; keepalived has its defaults. Served and failover: from the start, and from a power cut of the leader or master, until %d clients reach each of %d addresses.",
				nodes, sampledClients, sampledAddresses),
			"Repair: the same from a `flush ruleset` on a follower.",
			"CPU: of all agents, until the shares are even. Idle: of the busiest agent, in % of a core. Private: of the largest one.",
			"Commands: seconds of CPU of the command and all agents, without their idle use. Leases lost: during the commands.",
		},
	}
	for _, s := range serviceMixes(r.rows) {
		measure := r.measureMix
		if s.vrrp {
			measure = r.measureVRRPMix
		}
		limited, cancel := context.WithTimeout(ctx, servicesLimit)
		c, err := measure(limited, s)
		cancel()
		if err != nil {
			return table{}, fmt.Errorf("%s: %w (so far %+v)", s.name, err, c)
		}
		values := slices.Concat([]figure{c.served, c.startCPU, c.failover, c.failoverCPU, c.repair, c.repairCPU, c.idle, c.private}, c.commands, []figure{c.lost})
		t.Rows = append(t.Rows, row{Name: s.name, Values: values})
		fmt.Fprintf(r.log, "bench: %s: %.2f\n", s.name, values)
	}
	return t, nil
}

func (r *environment) measureMix(ctx context.Context, s serviceMix) (all mixCosts, err error) {
	c, err := r.clusterIn(lab.Options{Nodes: nodes, Clients: 1, Lease: servicesLease, Services: s.config()})
	if err != nil {
		return all, err
	}
	defer c.closeWith(&err)
	if err := errors.Join(openLargeNetwork(c.Lab), acceptOnAll(ctx, c.Lab, firstPort)); err != nil {
		return all, err
	}
	m := cpuMeter{taken: c.taken}
	reached := func() error { return awaitClients(ctx, c.Clients[0], s.addresses, firstPort) }
	began := time.Now()
	if err := errors.Join(c.StartAll(), c.awaitEven(ctx, s.services), reached()); err != nil {
		return all, err
	}
	all.served = figure(time.Since(began).Seconds())
	if all.startCPU, all.idle, all.private, err = m.rest(ctx); err != nil {
		return all, err
	}
	lost := len(c.leasesLost())
	for _, args := range commands(c.Nodes[0].ConfigFile()) {
		cost, err := m.cost(ctx, func() error { _, err := c.Nodes[0].Command(args...); return err })
		if err != nil {
			return all, err
		}
		all.commands = append(all.commands, cost)
	}
	all.lost = figure(len(c.leasesLost()) - lost)
	dead := c.Node(c.lastLeader())
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *lab.Node) bool { return n == dead })
	recovery := func(fault func() error) (took, cpu figure, err error) {
		began := time.Now()
		if err := fault(); err != nil { // before the meter, which would count all the time of a killed agent
			return 0, 0, err
		}
		cpu, err = m.cost(ctx, func() error {
			defer func() { took = figure(time.Since(began).Seconds()) }()
			return reached()
		})
		return took, cpu, err
	}
	if all.repair, all.repairCPU, err = recovery(func() error { return flushRuleset(others[0]) }); err != nil {
		return all, err
	}
	if err := c.awaitEven(ctx, s.services); err != nil {
		return all, err
	}
	c.Nodes = others
	defer func() { c.Nodes = append(c.Nodes, dead) }()
	all.failover, all.failoverCPU, err = recovery(func() error { return errors.Join(dead.Port.Unplug(), dead.Kill()) })
	return all, err
}

func flushRuleset(n *lab.Node) error {
	return n.Do(func() error {
		var c nftables.Conn
		c.FlushRuleset()
		return c.Flush()
	})
}

// awaitEven waits until each node has its share of all services, and says that it serves.
func (c *cluster) awaitEven(ctx context.Context, services int) error {
	return lab.Poll(ctx, servicesLimit, func() error {
		if err := lab.Wait(ctx, time.Second/2+time.Duration(services)*time.Millisecond); err != nil {
			return err
		}
		status, err := c.Nodes[0].API.StatusWithoutFlows(ctx)
		if err == nil && len(status.Services) != services {
			return errors.New("not all services are there")
		}
		return errors.Join(err, lab.Even(status, c.Names()...))
	})
}

func (r *environment) measureVRRPMix(ctx context.Context, s serviceMix) (all mixCosts, err error) {
	all = mixCosts{commands: slices.Repeat([]figure{missing()}, len(commands(""))), lost: missing(), failoverCPU: missing(), repair: missing(), repairCPU: missing()}
	if _, err := lab.FindProgram(keepalived); err != nil {
		return all, errNoKeepalived
	}
	l, err := lab.New(lab.Options{Nodes: nodes, Clients: 1, Dir: r.dir})
	if err != nil {
		return all, err
	}
	options := site.Options{Kind: site.Keepalived, Address: shared, Servers: webService()}
	for i := range s.addresses {
		options.MoreAddresses = append(options.MoreAddresses, manyAddress(i))
	}
	vrrp := webSite{site.New(l, options)}
	defer func() { err = errors.Join(err, vrrp.Close()) }()
	reached := func() error { return awaitClients(ctx, l.Clients[0], s.addresses, firstPort) }
	began := time.Now()
	if err := errors.Join(openLargeNetwork(l), vrrp.SetUp(ctx), reached()); err != nil {
		return all, err
	}
	all.served = figure(time.Since(began).Seconds())
	m := cpuMeter{taken: vrrp.taken}
	if all.startCPU, all.idle, all.private, err = m.rest(ctx); err != nil {
		return all, err
	}
	began = time.Now()
	err = errors.Join(vrrp.PowerOff(l.Nodes[0]), reached())
	all.failover = figure(time.Since(began).Seconds())
	return all, err
}

// A cpuMeter measures the processor time of a site's agents.
type cpuMeter struct {
	taken func() ([]process.Usage, error)
	idle  float64 // of one agent on average, as a part of a core
}

// rest lets the site come to rest. It returns the time taken until then, and the largest idle use and private memory.
// It takes the quietest of some spans: an agent compares its rules once after the start.
func (m *cpuMeter) rest(ctx context.Context) (until, idle, private figure, err error) {
	waited := lab.Wait(ctx, restFor)
	before, err := m.taken()
	for _, u := range before {
		until += figure(u.CPU.Seconds())
	}
	m.idle = math.Inf(1)
	for range 3 {
		if err := errors.Join(waited, err, lab.Wait(ctx, servicesIdle)); err != nil {
			return 0, 0, 0, err
		}
		var after []process.Usage
		after, err = m.taken()
		var mean, most float64
		for i, u := range after {
			part := (u.CPU - before[i].CPU).Seconds() / u.At.Sub(before[i].At).Seconds()
			mean, most, private = mean+part/float64(len(after)), max(most, part), max(private, mebibytes(u.Private))
		}
		if mean < m.idle {
			m.idle, idle = mean, figure(100*most)
		}
		before = after
	}
	return until, idle, private, err
}

// cost is the processor time of a job and of the work that follows it, in seconds.
func (m *cpuMeter) cost(ctx context.Context, job func() error) (figure, error) {
	ofCommands := process.ChildrenCPU()
	before, err := m.taken()
	if err := errors.Join(err, job(), lab.Wait(ctx, restFor)); err != nil {
		return 0, err
	}
	after, err := m.taken()
	seconds := (process.ChildrenCPU() - ofCommands).Seconds()
	for i, u := range after {
		seconds += (u.CPU - before[i].CPU).Seconds() - m.idle*u.At.Sub(before[i].At).Seconds()
	}
	return figure(seconds), err
}
