package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"earshot/coordinator/api"
	leaselog "earshot/coordinator/lease"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	// sizesSpan is the time at rest in which lost leases and the processor's time are counted.
	sizesSpan = 20 * time.Second
	// sizesLook is the time between two requests for the status while the cluster forms.
	sizesLook = 50 * time.Millisecond
	// sizesAsk is how many buckets move one by one.
	sizesAsk = 20
	// countForgotten is the time after which an agent counts its flows anew for a status.
	countForgotten = 6 * time.Second
	// sizesLimit is the time limit for one cluster.
	sizesLimit = 2 * time.Minute
)

// size is what a cluster has to carry.
type size struct{ services, ports, buckets int }

func sizes() []size {
	return []size{{1, 0, 1024}, {50, 10, 1024}, {1, 0, hashmode.MaxBuckets}, {5, 0, hashmode.MaxBuckets}}
}

func (s size) String() string {
	text := fmt.Sprintf("%d × %d buckets", s.services, s.buckets)
	if s.ports > 0 {
		text += fmt.Sprintf(", %d ports each", s.ports)
	}
	return text
}

// config has the services, each with an address of its own, counted from the first.
func (s size) config(first netip.Addr) map[string]lab.Service {
	all, address := map[string]lab.Service{}, first
	for i := range s.services {
		one := lab.Service{Address: address.String() + "/24", Interface: "eth1", Hash: string(hashmode.SourceIP), Buckets: s.buckets}
		for port := range s.ports {
			one.Ports = append(one.Ports, fmt.Sprint("tcp/", 8000+2*port))
		}
		all[fmt.Sprint(service, i)], address = one, address.Next()
	}
	return all
}

func sizesPart() part {
	return part{
		name:  "sizes",
		doc:   "what many services and large maps cost",
		run:   measureSizes,
		limit: func(options) time.Duration { return time.Duration(len(sizes())) * sizesLimit },
	}
}

func measureSizes(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{
			{Name: "ready", Unit: "s", digits: 1}, {Name: "leases lost until then"}, {Name: fmt.Sprintf("lost in %v", sizesSpan)},
			{Name: "leader CPU", Unit: "% of a core", digits: 1}, {Name: "others", Unit: "% of a core", digits: 1}, {Name: "RSS", Unit: "MiB"},
			{Name: "status", Unit: "ms of CPU", digits: 2}, {Name: "one bucket moves", Unit: "ms", digits: 2},
			{Name: "another hash", Unit: "s", digits: 1}, {Name: "leases lost by it"},
		},
		Notes: []string{
			fmt.Sprintf("%d nodes on this machine, lease %v. Ready: from the start of the agents until each node owns its share of all services. Processor time over %v without traffic.", nodes, lease, sizesSpan),
			"Status: processor time of all agents for one `earshot status`. One bucket moves: the time in which an agent brings the new map into its kernel, from its metrics.",
			"Another hash: all services get one at the same time. The time until all nodes have taken over their buckets.",
		},
	}
	for _, s := range sizes() {
		row, err := r.measureSize(ctx, s)
		if err != nil {
			return table{}, fmt.Errorf("%s: %w", s, err)
		}
		t.Rows = append(t.Rows, row)
		fmt.Fprintf(r.log, "bench: %s: %v\n", row.Name, row.Values)
	}
	return t, nil
}

// measureSize starts a cluster, and measures it.
func (r *environment) measureSize(ctx context.Context, s size) (line row, err error) {
	ctx, cancel := context.WithTimeout(ctx, sizesLimit)
	defer cancel()
	c, err := r.clusterIn(lab.Options{Nodes: nodes, Lease: lease, Services: s.config(shared)})
	if err != nil {
		return line, err
	}
	defer c.closeWith(&err)
	for _, n := range c.Nodes {
		n.Config.HTTP = pages
	}
	began := time.Now()
	if err := c.StartAll(); err != nil {
		return line, err
	}
	var status api.Status
	if err := lab.Poll(ctx, sizesLimit, func() error {
		if err := lab.Wait(ctx, sizesLook); err != nil {
			return err
		}
		var err error
		if status, err = c.Nodes[0].API.Status(ctx); err != nil {
			return err
		}
		if len(status.Services) != s.services {
			return errors.New("not all services are there")
		}
		return lab.Even(status, c.Names()...)
	}); err != nil {
		return line, fmt.Errorf("wait for the cluster: %w", err)
	}
	ready := time.Since(began)
	if err := lab.Wait(ctx, restFor); err != nil {
		return line, err
	}
	lost := len(c.leasesLost())
	before, leader, err := c.usage(ctx)
	if err != nil {
		return line, err
	}
	if err := lab.Wait(ctx, sizesSpan); err != nil {
		return line, err
	}
	after, _, err := c.usage(ctx)
	if err != nil {
		return line, err
	}
	lines := c.leasesLost()
	for _, line := range lines {
		fmt.Fprintf(r.log, "bench: %s\n", line)
	}
	asked, err := c.costOfStatus(ctx)
	if err != nil {
		return line, err
	}
	moved, err := c.timeOfMoves(ctx, status)
	if err != nil {
		return line, err
	}
	beforeHash := len(c.leasesLost())
	rehashed, err := c.rehash(ctx)
	if err != nil {
		return line, err
	}
	if err := lab.Wait(ctx, restFor); err != nil {
		return line, err
	}
	lostByHash := len(c.leasesLost()) - beforeHash
	var leads, follows spent
	for i, n := range c.Nodes {
		if n.Name == leader {
			leads.add(before[i], after[i])
		} else {
			follows.add(before[i], after[i])
		}
	}
	return row{Name: s.String(), Values: []figure{
		figure(ready.Seconds()), figure(lost), figure(len(lines) - lost),
		figure(100 * leads.cpu / leads.seconds), figure(100 * follows.cpu / follows.seconds), mebibytes(leads.last.RSS),
		figure(asked), figure(moved), figure(rehashed.Seconds()), figure(lostByHash),
	}}, nil
}

// leasesLost has what the agents have logged when they lost their leases.
func (c *cluster) leasesLost() (lines []string) {
	for _, node := range c.Nodes {
		for line := range strings.Lines(node.Log()) {
			if strings.Contains(line, leaselog.LogLost) {
				lines = append(lines, node.Name+": "+strings.TrimSpace(line))
			}
		}
	}
	return lines
}

// costOfStatus is the processor time that all agents take for one status, in milliseconds. Each time they have
// to count their flows anew.
func (c *cluster) costOfStatus(ctx context.Context) (float64, error) {
	const asked = 5
	var took time.Duration
	for range asked {
		if err := lab.Wait(ctx, countForgotten); err != nil {
			return 0, err
		}
		before, err := c.taken()
		if err != nil {
			return 0, err
		}
		if _, err := c.Nodes[0].API.Status(ctx); err != nil {
			return 0, err
		}
		after, err := c.taken()
		if err != nil {
			return 0, err
		}
		for i := range after {
			took += after[i].CPU - before[i].CPU
		}
	}
	return milliseconds(took) / asked, nil
}

// timeOfMoves moves buckets of the first service, one by one. It returns the time that an agent takes to
// bring a map into its kernel, in milliseconds.
func (c *cluster) timeOfMoves(ctx context.Context, status api.Status) (float64, error) {
	count, seconds, err := c.installed(ctx)
	if err != nil {
		return 0, err
	}
	for i := range sizesAsk {
		to := c.Nodes[i%len(c.Nodes)].Name
		if err := c.Nodes[0].API.Move(ctx, api.MoveRequest{Service: status.Services[0].Name, Buckets: strconv.Itoa(i), Node: to}); err != nil {
			return 0, err
		}
	}
	if err := lab.Wait(ctx, restFor); err != nil { // within a second, an agent tells the same again
		return 0, err
	}
	countAfter, secondsAfter, err := c.installed(ctx)
	return 1000 * (secondsAfter - seconds) / (countAfter - count), err
}

// installed is how many maps all agents have brought into their kernels, and the time for it.
func (c *cluster) installed(ctx context.Context) (count, seconds float64, err error) {
	for _, n := range c.Nodes {
		text, err := metricsOf(ctx, n)
		if err != nil {
			return 0, 0, err
		}
		count += metric(text, "earshot_map_install_seconds_count")
		seconds += metric(text, "earshot_map_install_seconds_sum")
	}
	return count, seconds, nil
}

// rehash gives all services another hash at once, which moves every bucket. It returns the time until
// all nodes have taken theirs over.
func (c *cluster) rehash(ctx context.Context) (time.Duration, error) {
	first := c.Nodes[0]
	first.Config.Services = maps.Clone(first.Config.Services)
	for name, service := range first.Config.Services {
		service.Hash = string(hashmode.SourceIPSourcePort)
		first.Config.Services[name] = service
	}
	if err := first.WriteConfig(); err != nil {
		return 0, err
	}
	plan, err := first.API.PlanApply(ctx, api.ApplyRequest{})
	if err != nil {
		return 0, err
	}
	if plan.Refused != "" || len(plan.Changes) != len(first.Config.Services) {
		return 0, fmt.Errorf("another hash changes %d services: %s", len(plan.Changes), plan.Refused)
	}
	began := time.Now()
	if err := first.API.Apply(ctx, plan.Changes); err != nil {
		return 0, err
	}
	err = lab.Poll(ctx, sizesLimit, func() error {
		if err := lab.Wait(ctx, sizesLook); err != nil {
			return err
		}
		for _, n := range c.Nodes {
			status, err := n.API.Status(ctx)
			if err != nil {
				return err
			}
			if err := rehashed(status); err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("wait for another hash: %w", err)
	}
	return time.Since(began), nil
}

// rehashed returns nil if the services have the new hash, and no node is still taking buckets over.
func rehashed(status api.Status) error {
	for _, v := range status.Services {
		if v.Hash != string(hashmode.SourceIPSourcePort) {
			return errors.New(v.Name + " has the old hash")
		}
		if _, err := lab.Shares(v); err != nil {
			return err
		}
	}
	return nil
}
