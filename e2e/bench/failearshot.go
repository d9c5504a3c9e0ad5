package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"earshot/coordinator/leader"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

// ripeLeases is the age, in leases, from which an agent that begins to lead does
// not wait for nodes that it has not heard.
const ripeLeases = leader.StartGrace + 1

// earshotSite is a cluster of agents in which one node after the other loses power.
type earshotSite struct {
	*cluster
	lease   time.Duration
	servers *load.Servers
	started map[string]time.Time
	turn    int
}

// earshotSite builds and starts a cluster of so many nodes and hosts of clients. Close it with closeWith.
func (r *environment) earshotSite(count, clients int, lease time.Duration) (*earshotSite, error) {
	c, err := r.clusterOf(count, lease, hashmode.SourceIP, clients)
	if err != nil {
		return &earshotSite{cluster: c}, err
	}
	return startSite(c, lease)
}

// startSite starts the servers and the agents of a cluster.
func startSite(c *cluster, lease time.Duration) (*earshotSite, error) {
	s := &earshotSite{cluster: c, lease: lease, servers: webServers(), started: map[string]time.Time{}}
	for _, n := range c.Nodes {
		// An echo request counts as a flow for 30 s, and a drain would wait for its end.
		if err := errors.Join(n.Sysctl("net/netfilter/nf_conntrack_icmp_timeout", "1"), s.start(n)); err != nil {
			return s, err
		}
	}
	return s, nil
}

// failEarshot measures one version with one lease.
func (r *environment) failEarshot(ctx context.Context, version string, lease time.Duration) (kinds []outageSeries, err error) {
	s, err := r.earshotSite(nodes, 1, lease)
	defer s.closeWith(&err)
	if err != nil {
		return nil, err
	}
	kinds = []outageSeries{
		{name: fmt.Sprintf("%s, a node, lease %v", version, lease), unit: lease, median: 1.2},
		{name: fmt.Sprintf("%s, the leader, lease %v", version, lease), unit: lease, median: 1.5, most: 2},
	}
	return kinds, failOften(ctx, r, s, kinds, func(kind int) bool { return kind == 1 })
}

func (s *earshotSite) client() *lab.Client { return s.Clients[0] }

// chooseNode chooses the leader, or one of the others in turn.
func (s *earshotSite) chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error) {
	st, err := s.Nodes[0].API.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	n := s.Node(st.Cluster.Leader)
	if n == nil {
		return nil, nil, fmt.Errorf("no node is called %q", st.Cluster.Leader)
	}
	if !leader {
		for s.turn++; s.Nodes[s.turn%len(s.Nodes)] == n; s.turn++ {
		}
		n = s.Nodes[s.turn%len(s.Nodes)]
	}
	clients, err := clientsOf(s.client(), st.Services[0], n.Name)
	return n, clients, err
}

func (s *earshotSite) clientsOf(ctx context.Context, c *lab.Client, n *lab.Node) ([]netip.Addr, error) {
	st, err := n.API.Status(ctx)
	if err != nil {
		return nil, err
	}
	return clientsOf(c, st.Services[0], n.Name)
}

func (s *earshotSite) kill(n *lab.Node) error   { return errors.Join(n.Kill(), s.servers.Stop(n)) }
func (s *earshotSite) forget(n *lab.Node) error { return n.Flush() }

func (s *earshotSite) start(n *lab.Node) error {
	s.started[n.Name] = time.Now()
	return errors.Join(s.servers.Start(n), n.Start())
}

func (s *earshotSite) restart(_ context.Context, n *lab.Node, machine bool) error {
	s.started[n.Name] = time.Now()
	if !machine {
		return errors.Join(n.Stop(), n.Start())
	}
	return errors.Join(n.ShutDown(), s.servers.Stop(n), s.start(n))
}

// whole waits until every node reports that each has its share. Flows may still be draining.
func (s *earshotSite) whole(ctx context.Context) error {
	return lab.Poll(ctx, settleLimit, func() error {
		for _, n := range s.Nodes {
			st, err := n.API.Status(ctx)
			if err == nil {
				err = s.shared(st, nil)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
		}
		return nil
	})
}

// settle is whole, and waits until every agent is old enough to give away buckets as soon as it
// leads.
func (s *earshotSite) settle(ctx context.Context) error {
	return lab.Poll(ctx, settleLimit, func() error {
		for _, n := range s.Nodes {
			st, err := n.API.Status(ctx)
			if err == nil {
				err = s.even(st)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			if age := time.Since(s.started[n.Name]); age < ripeLeases*s.lease {
				return fmt.Errorf("%s has run for %v only", n.Name, age)
			}
		}
		return nil
	})
}
