package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	serviceName = "s"
	// standingWarning belongs to a site of two nodes with `fence`, whatever happens to it.
	standingWarning = "only_vote"
	// steady is how long a new site must look whole.
	steady = 500 * time.Millisecond
	// firstLocal and localCount are the local clients' part of the nodes' network.
	firstLocal, localCount = 130, 100
)

var virtualIP = netip.MustParseAddr("192.168.56.20")

// A stage is the site of a cell, ready for its event.
type stage struct {
	*site.Site
	cell  cell
	hooks *hooks
	// host has the clients' addresses, the sources.
	host    *lab.Namespace
	sources []netip.Addr
	// hit are the nodes that the event hits.
	hit []*lab.Node
	// leader is the node that leads after the set-up.
	leader string
}

// newStage sets a site up with a program. Close it at the end.
func newStage(ctx context.Context, c cell, bin string) (*stage, error) {
	nodes := 3
	if c.Nodes == twoNodes {
		nodes = 2
	}
	l, err := lab.New(lab.Options{Nodes: nodes, Clients: 1, Bin: bin, Strict: c.service().unicast, LogLevel: "info"})
	if err != nil {
		return nil, err
	}
	s := &stage{Site: site.New(l, c.siteOptions()), cell: c}
	s.hooks = &hooks{site: s.Site}
	if err := s.build(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("set up the site: %w%s", err, s.LogTails(10)), s.close())
	}
	return s, nil
}

func (c cell) siteOptions() site.Options {
	p := c.protocol()
	port := fmt.Sprint("tcp/", p.port)
	if p.isUDP() {
		port = fmt.Sprint("udp/", p.port)
	}
	keys := c.service().keys
	if p.name == "mysql" && !c.service().oneActive { // as for Galera
		keys = slices.Concat(keys, []string{"active=all"})
	}
	if p.name == "mysql" && hasClusterMAC(c) {
		keys = append(keys, "mac_mode=multicast")
	}
	o := site.Options{
		Address: virtualIP, Port: p.port, Servers: p.servers,
		Init:    append([]string{port, "name=" + serviceName}, keys...),
		Config:  hooksConfig(c.service().onRole),
		Witness: c.Nodes == withWitness, ByHook: c.service().byHook,
	}
	if change := c.shape().change; change != nil {
		change(&o)
	}
	return o
}

func (s *stage) build(ctx context.Context) error {
	if s.cell.Gateway != noGateway {
		if err := s.AddGateway(ctx); err != nil {
			return err
		}
	}
	if err := site.Each(s.Nodes, s.hooks.listen); err != nil {
		return err
	}
	if e := s.cell.event(); e.atSetUp {
		if _, err := e.fault(ctx, s.Site, s.Nodes...); err != nil {
			return err
		}
	}
	if err := s.SetUp(ctx); err != nil {
		return err
	}
	if more := s.cell.shape().more; more != nil {
		if _, err := s.Nodes[0].Command(more(s.Options)...); err != nil {
			return err
		}
	}
	if err := s.awaitWhole(ctx); err != nil {
		return err
	}
	if err := s.chooseTarget(ctx); err != nil {
		return err
	}
	status, err := s.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	s.leader = status.Cluster.Leader
	return s.chooseSources(ctx, status.Services[0])
}

// A notWholeError says that the commands have succeeded, and that some node does not take part. That is a result.
type notWholeError struct{ error }

// wholeLimit is for a site that differs from the plain one, and so may never be whole.
const wholeLimit = 25 * time.Second

func (s *stage) awaitWhole(ctx context.Context) error {
	if s.cell.Shape == plain {
		return s.Settle(ctx, steady)
	}
	ctx, cancel := context.WithTimeout(ctx, wholeLimit)
	defer cancel()
	err := s.Settle(ctx, steady)
	if err == nil {
		err = lab.Poll(ctx, wholeLimit, func() error { return s.allCanServe(ctx) })
	}
	if err != nil {
		return notWholeError{fmt.Errorf("%s", statusOf(s.Nodes[0], false))}
	}
	return nil
}

func (s *stage) allCanServe(ctx context.Context) error {
	status, err := s.Nodes[0].API.StatusWithoutFlows(ctx)
	if slices.ContainsFunc(status.Details, func(w api.Warning) bool { return w.Code == "cannot_serve" }) {
		return errors.Join(fmt.Errorf("%q", status.Warnings), lab.Wait(ctx, pollEvery))
	}
	return err
}

// chooseTarget also gives the role to the node that is to have it.
func (s *stage) chooseTarget(ctx context.Context) error {
	first, err := s.Victim(ctx, false)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(s.Serving()), func(n *lab.Node) bool { return n == first })
	if len(others) == len(s.Serving()) {
		return errors.New("the witness leads")
	}
	target, other := first, others[0]
	switch s.cell.Target {
	case allNodes:
		s.hit = s.Nodes
		return nil
	case follower:
		target, other = other, target
	}
	s.hit = []*lab.Node{target}
	switch s.cell.Role {
	case active:
		// Only a pinned node is active again after a boot.
		return activate(target, s.cell.Course == atBoot)
	case standby:
		return activate(other, false)
	}
	return nil
}

func activate(n *lab.Node, pinned bool) error {
	_, err := n.Command("move", serviceName, n.Name)
	if err != nil || pinned {
		return err
	}
	_, err = n.Command("move", "--unpin", serviceName)
	return err
}

func (s *stage) awaitHealthy(ctx context.Context) (status api.Status, err error) {
	err = lab.Poll(ctx, site.SettleLimit, func() error {
		status, err = s.Nodes[0].API.StatusWithoutFlows(ctx)
		isNews := func(w api.Warning) bool { return w.Code != standingWarning }
		if err == nil && !s.cell.event().atSetUp && (status.Cluster.Served != api.ServedAll || slices.ContainsFunc(status.Details, isNews)) {
			err = fmt.Errorf("%s clients are served: %q", status.Cluster.Served, status.Warnings)
		}
		if err == nil {
			return nil
		}
		return errors.Join(err, lab.Wait(ctx, pollEvery))
	})
	return status, err
}

// chooseSources gives each node as many clients, in turn. The seed of the hash is random.
func (s *stage) chooseSources(ctx context.Context, v api.ServiceStatus) error {
	var pool []netip.Addr
	for i := range localCount {
		if s.cell.Clients == routed {
			pool = append(pool, s.Gateway.Source(i))
		} else {
			pool = append(pool, netip.AddrFrom4([4]byte{192, 168, 56, byte(firstLocal + i)}))
		}
	}
	s.sources = pool[:clientCount]
	if !s.cell.service().oneActive {
		if err := s.spread(pool, v); err != nil {
			return err
		}
	}
	if s.cell.Clients == routed {
		s.host = s.Gateway.Far
		return nil
	}
	s.host = s.Clients[0].Namespace
	var script strings.Builder
	for _, a := range s.sources {
		fmt.Fprintf(&script, "address add %s/24 dev %s\n", a, s.Clients[0].Port.Device)
	}
	return lab.IP(ctx, s.host, script.String())
}

func (s *stage) spread(pool []netip.Addr, v api.ServiceStatus) error {
	owners, err := lab.Owners(v)
	if err != nil {
		return err
	}
	hash := hashmode.Spec{Mode: hashmode.Mode(v.Hash), Buckets: v.Buckets, Seed: v.Seed}
	s.sources = nil
	for i := range clientCount {
		n := s.Serving()[i%len(s.Serving())]
		at := slices.IndexFunc(pool, func(a netip.Addr) bool { return owners[hash.Bucket(netip.AddrPortFrom(a, 0), 0)] == n.Name })
		if at < 0 {
			return fmt.Errorf("%s has too few clients", n.Name)
		}
		s.sources = append(s.sources, pool[at])
		pool = slices.Delete(pool, at, at+1)
	}
	return nil
}

func (s *stage) close() error { return errors.Join(s.hooks.close(), s.Close()) }
