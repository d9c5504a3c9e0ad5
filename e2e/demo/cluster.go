package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	buckets = 1024
	sources = 1000 // addresses that the client asks from
	rate    = 300  // new connections per second
	// openConnections is how many connections stay open.
	openConnections = 60
	// requestEvery is the time between two requests on an open connection.
	requestEvery   = 250 * time.Millisecond
	requestTimeout = 5 * time.Second
	// formLimit is the time for three agents to become a cluster.
	formLimit = 12 * time.Second
	// logLines is how much of each agent's log an error shows.
	logLines = 6
)

// shared is the address of the service.
var shared = netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 168, 56, 20}), 80)

// cluster is the lab, and the part that each node plays in the demo.
type cluster struct {
	*lab.Lab
	servers    *load.Servers
	drained    *lab.Node // has a hiccup, and is taken out and brought back
	leaderNode *lab.Node // loses power
	console    *lab.Node // where commands are typed

	fresh *load.Run // the client's new connections, of one request each
	kept  *load.Run // the client's connections that stay open
}

// newCluster builds the lab, starts the servers and agents, and waits until the nodes share the
// buckets.
func newCluster(ctx context.Context, bin string) (*cluster, error) {
	l, err := lab.New(lab.Options{
		Nodes: 3, Clients: 1, Bin: bin,
		Services: map[string]lab.Service{"web": {
			Address: shared.Addr().String() + "/24", Interface: "eth1", Hash: "sourceip",
			Ports: []string{"tcp/80"}, Buckets: buckets, Drain: lab.Duration(time.Minute),
		}},
	})
	if err != nil {
		return nil, err
	}
	c := &cluster{Lab: l, servers: load.NewServers(load.Service{HTTP: []string{":80"}})}
	if err := c.form(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start the cluster: %w%s", err, c.LogTails(logLines)), c.Close())
	}
	return c, nil
}

func (c *cluster) form(ctx context.Context) error {
	if err := errors.Join(c.servers.Start(c.Nodes...), c.StartAll()); err != nil {
		return err
	}
	return lab.Poll(ctx, formLimit, func() error { return c.formed(ctx) })
}

// formed returns nil when each node owns a third of the buckets. Then it chooses the nodes' parts.
func (c *cluster) formed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := c.Nodes[0].API.Status(ctx)
	if err != nil {
		return err
	}
	if err := lab.Even(s, c.Names()...); err != nil {
		return err
	}
	if c.leaderNode = c.Node(s.Cluster.Leader); c.leaderNode == nil {
		return fmt.Errorf("no node is called %q", s.Cluster.Leader)
	}
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *lab.Node) bool { return n == c.leaderNode })
	c.console, c.drained = others[0], others[1]
	return nil
}

// standStill stops a node's agent and its frames, as a paused machine does.
func standStill(n *lab.Node) error {
	return errors.Join(n.Pause(), n.Port.Unplug(), n.Cluster.Unplug())
}

func goOn(n *lab.Node) error {
	return errors.Join(n.Port.Replug(), n.Cluster.Replug(), n.Resume())
}

// startClient starts the client's requests.
func (c *cluster) startClient() error {
	client := c.Clients[0]
	var err error
	c.fresh, err = load.Start(client.Namespace, load.Plan{
		Kind: load.HTTP, Target: shared, Sources: client.SourceList(sources), Rate: rate, Timeout: requestTimeout,
	})
	if err != nil {
		return err
	}
	c.kept, err = load.Start(client.Namespace, load.Plan{
		Kind: load.KeepAlive, Target: shared, Sources: client.SourceList(openConnections), Rate: rate,
		Interval: requestEvery, Timeout: requestTimeout,
	})
	return err
}
