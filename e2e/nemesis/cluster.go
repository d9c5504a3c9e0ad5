package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/internal/faultydisk"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	buckets = 64 // per service: few, so that each move affects many questions
	web     = "web"
	echo    = "echo"

	// askLimit is the time limit of one request to an agent.
	askLimit = 2 * time.Second
	// askEvery is the time between two requests to all agents, because each costs them time.
	askEvery = 25 * time.Millisecond
	// wholeLimit is the time for the cluster to be complete again. It is generous, because the
	// checks find what takes too long.
	wholeLimit = 40 * time.Second
)

// shared is the address of both services.
var shared = netip.AddrFrom4([4]byte{192, 168, 56, 20})

// services are a TCP and a UDP service at one address.
func services() map[string]lab.Service {
	all := map[string]lab.Service{}
	for name, port := range map[string]string{web: "tcp/80", echo: "udp/7000"} {
		all[name] = lab.Service{
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(hashmode.SourceIPSourcePort),
			Ports: []string{port}, Buckets: buckets, Drain: lab.Duration(time.Minute),
		}
	}
	return all
}

// testCluster is the cluster in which faults are injected. Its agents have a segment of their own.
type testCluster struct {
	*lab.Lab
	// Clients are those of the virtual IP. With -one, the lab has one more for each node.
	Clients  []*lab.Client
	one      *oneActive // nil without -one
	site     *site.Site // only for package fault: it runs no servers
	servers  *load.Servers
	disks    map[string]*faultydisk.Disk
	takenOut map[string]bool // nodes that the tool took out
}

// newTestCluster builds the lab. No agent and no server runs yet. Call Close at the end.
func newTestCluster(o options) (*testCluster, error) {
	clients := 1
	if o.nodes == 2 {
		clients = 2 // one for each half of a segment that falls apart
	}
	all := services()
	for name, s := range all {
		if o.unicast {
			s.MACMode = "unicast"
		}
		if !o.last {
			s.QuorumLoss = "survive"
		}
		all[name] = s
	}
	sticky := 0
	if o.one {
		all[writer], sticky = writerService(), o.nodes
	}
	l, err := lab.New(lab.Options{
		Nodes: o.nodes, Clients: clients + sticky, Apart: true, Bin: o.bin, Dir: o.dir, Lease: o.lease, Services: all, Strict: o.unicast,
		Mature: "0s", // a node that came back gets buckets at once, so that the next fault meets some
	})
	if err != nil {
		return nil, err
	}
	servers := load.NewServers(load.Service{HTTP: []string{":80"}, UDP: []string{":7000"}})
	f := &testCluster{Lab: l, Clients: l.Clients[:clients], servers: servers, disks: map[string]*faultydisk.Disk{}, takenOut: map[string]bool{}}
	f.site = site.New(l, site.Options{Address: shared})
	if o.one {
		f.one = &oneActive{}
		if err := f.one.setRoleHooks(l); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	for _, n := range l.Nodes {
		d, err := faultydisk.Mount(n.Path("data"))
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		f.disks[n.Name] = d
	}
	return f, nil
}

func (f *testCluster) Close() error {
	var errs []error
	for _, d := range f.disks {
		errs = append(errs, d.Close())
	}
	return errors.Join(append(errs, f.Lab.Close())...)
}

func (f *testCluster) status(ctx context.Context, n *lab.Node) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	return n.API.Status(ctx)
}

// leader finds the node that leads.
func (f *testCluster) leader(ctx context.Context) (*lab.Node, error) {
	var leader *lab.Node
	err := lab.Poll(ctx, wholeLimit, func() error {
		for _, n := range f.Nodes {
			if s, err := f.status(ctx, n); err == nil && f.Node(s.Cluster.Leader) != nil {
				leader = f.Node(s.Cluster.Leader)
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader, err
}

// awaitWhole waits until all nodes report that the cluster is complete.
func (f *testCluster) awaitWhole(ctx context.Context) error {
	var asked time.Time
	var last error
	err := lab.Poll(ctx, wholeLimit, func() error {
		if time.Since(asked) >= askEvery {
			last = f.checkWhole(ctx)
			asked = time.Now()
		}
		return last
	})
	if err != nil {
		return fmt.Errorf("wait until the cluster is whole: %w", err)
	}
	return nil
}

// checkWhole returns nil if all nodes report the same complete cluster.
func (f *testCluster) checkWhole(ctx context.Context) error {
	epochs := map[uint64]bool{}
	err := f.AllReport(ctx, func(s api.Status, _ ...string) error {
		epochs[s.Cluster.Epoch] = true
		return f.checkStatus(s)
	})
	if err == nil && len(epochs) > 1 {
		return fmt.Errorf("the nodes report different epochs: %v", epochs)
	}
	return err
}

// checkStatus returns nil if the cluster is whole, apart from the nodes that the operator has taken out.
func (f *testCluster) checkStatus(s api.Status) error {
	if len(f.Nodes) == 2 && !s.Cluster.Survives {
		return errors.New("neither node survives the other")
	}
	if len(s.Services) != len(f.Nodes[0].Config.Services) {
		return fmt.Errorf("%d services", len(s.Services))
	}
	var serving []string
	for _, n := range s.Nodes {
		out := n.State == api.StateOut || n.State == api.StateDraining
		switch {
		case !f.takenOut[n.Name]:
			serving = append(serving, n.Name)
		case !out || !n.Alive || n.Restarting:
			return fmt.Errorf("node %s should be alive and out: %+v", n.Name, n)
		}
	}
	return lab.Whole(s, serving...)
}
