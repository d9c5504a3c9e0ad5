// Package site runs servers at one address in a lab, behind Earshot, keepalived or nothing. It switches their
// machines off and on, and knows when they have recovered. So tests and benchmarks treat all three alike.
package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	// SettleLimit is the time limit for a site to recover.
	SettleLimit = time.Minute
	// askEvery is slower than lab.Poll, whose questions would take CPU time that the agents need.
	askEvery = 100 * time.Millisecond
)

// Kind is what gives a site its address.
type Kind int

const (
	Earshot Kind = iota
	Keepalived
	Plain
)

// Options describe a site.
type Options struct {
	Kind    Kind
	Address netip.Addr
	Port    uint16 // for faults that concern the service's port
	// Servers run on each node, or in its container if it has one.
	Servers load.Service
	// Beside is a second process on each node, such as a proxy. It may be nil.
	Beside     *load.Service
	Containers map[*lab.Node]*lab.Namespace

	// Init has the arguments of `earshot init` that follow the address. Without any, the agents get the lab's configs.
	Init []string
	// BeforeJoin changes a node that is about to join. It may be nil.
	BeforeJoin func(context.Context, *Site, *lab.Node) error
	// Config is added to the files that init and join write.
	Config string
	// Witness: the last node joins as a witness, and has no servers.
	Witness bool
	// ByHook: servers do not start at a boot, but by RunServers.
	ByHook bool

	// Advert is keepalived's interval. With one, a master stays until it fails. Without, keepalived has its
	// defaults: an advert each second, and the first node takes the address back.
	Advert time.Duration
	// Script is a command that keepalived runs each second as its health check.
	Script string
	// MoreAddresses move together with the address of keepalived.
	MoreAddresses []netip.Addr
}

// Agents are the programs that keep a site's address.
type Agents interface {
	Start(*lab.Node) error
	// Restart reads the config again, with a typo or without.
	Restart(n *lab.Node, typo bool) error
	Signal(*lab.Node, unix.Signal) error
	Kill(*lab.Node) error
	// Drain gives new clients to the other nodes, where that is possible without a stop.
	Drain(context.Context, *lab.Node) error
	// ShutDown ends an agent as the shutdown of its machine does.
	ShutDown(*lab.Node) error
	// Pids lists an agent's processes. There are none if it has ended.
	Pids(*lab.Node) []int

	setUp(context.Context) error
	// whole fails until all nodes take part as before.
	whole(context.Context) error
	// leader is Earshot's leader, or the node that has the address.
	leader(context.Context) (*lab.Node, error)
	// forget removes what a kernel loses with its power.
	forget(*lab.Node) error
}

// Site is a lab with servers at one address.
type Site struct {
	*lab.Lab
	Options
	Agents  Agents
	Gateway *lab.Router // nil before AddGateway

	servers map[*lab.Node]*server
	off     map[*lab.Node]bool
	booted  map[*lab.Node]time.Time
	turn    int // counts the followers that were victims
}

// New describes a site in a lab. Nothing runs before SetUp.
func New(l *lab.Lab, o Options) *Site {
	s := &Site{
		Lab: l, Options: o,
		servers: map[*lab.Node]*server{}, off: map[*lab.Node]bool{}, booted: map[*lab.Node]time.Time{},
	}
	switch {
	case o.Kind == Plain:
		s.Agents = plain{s}
	case o.Kind == Keepalived:
		s.Agents = &keepalived{site: s, running: map[*lab.Node]*lab.Process{}, logged: map[*lab.Node]int{}}
	case len(o.Init) > 0:
		s.Agents = joined{earshot{s}}
	default:
		s.Agents = earshot{s}
	}
	return s
}

// SetUp starts the servers and the agents.
func (s *Site) SetUp(ctx context.Context) error {
	for _, n := range s.Nodes {
		service := s.Servers
		service.Name = n.Name
		s.servers[n] = &server{host: cmp.Or(s.Containers[n], n.Namespace), service: service}
		if s.Beside != nil {
			s.servers[n].side = &server{host: s.servers[n].host, service: *s.Beside}
		}
		s.booted[n] = time.Now()
	}
	// init chooses its checks by the servers that run, so these start here also if a hook is to manage them.
	if err := Each(s.Serving(), func(n *lab.Node) error { return s.RunServers(n, true) }); err != nil {
		return err
	}
	return s.Agents.setUp(ctx)
}

// Close ends all processes of the site, and removes its containers and its lab.
func (s *Site) Close() error {
	for _, c := range s.Containers {
		c.Close()
	}
	return errors.Join(Each(s.Nodes, s.Agents.Kill), s.Lab.Close())
}

// serve starts a node's servers, which is the first step of its boot.
func (s *Site) serve(n *lab.Node) error {
	s.booted[n] = time.Now()
	return s.RunServers(n, !s.ByHook && slices.Contains(s.Serving(), n))
}

// Serving are the nodes without the witness.
func (s *Site) Serving() []*lab.Node {
	if s.Witness {
		return s.Nodes[:len(s.Nodes)-1]
	}
	return s.Nodes
}

// Booted is when a node last began to boot.
func (s *Site) Booted(n *lab.Node) time.Time { return s.booted[n] }

// Settle waits until the site has been whole for some time. Right after a short fault, it may not have reacted yet.
func (s *Site) Settle(ctx context.Context, steady time.Duration) error {
	since := time.Now()
	return lab.Poll(ctx, SettleLimit, func() error {
		if err := errors.Join(lab.Wait(ctx, askEvery), s.Agents.whole(ctx)); err != nil {
			since = time.Now()
			return err
		}
		if time.Since(since) < steady {
			return fmt.Errorf("the site does not stay whole for %v", steady)
		}
		return nil
	})
}

// Victim chooses a node with clients: the leader, or the followers in turn. Only Earshot's followers have clients.
func (s *Site) Victim(ctx context.Context, follower bool) (*lab.Node, error) {
	var leader *lab.Node
	err := lab.Poll(ctx, SettleLimit, func() (err error) {
		leader, err = s.Agents.leader(ctx)
		return err
	})
	if err != nil || !follower || s.Kind != Earshot {
		return leader, err
	}
	followers := s.Names(leader)
	s.turn++
	return s.Node(followers[s.turn%len(followers)]), nil
}

// After is the next node, and the first one after the last.
func (s *Site) After(n *lab.Node) *lab.Node {
	return s.Nodes[(slices.Index(s.Nodes, n)+1)%len(s.Nodes)]
}

// Signal sends a signal to a node's agent and servers.
func (s *Site) Signal(n *lab.Node, signal unix.Signal) error {
	return errors.Join(s.Agents.Signal(n, signal), s.servers[n].signal(signal))
}

// PowerOff unplugs all the nodes first, so that no process can tell anybody that it ends.
func (s *Site) PowerOff(nodes ...*lab.Node) error {
	err := Each(nodes, func(n *lab.Node) error { return n.Port.Unplug() })
	for _, n := range nodes {
		s.off[n] = true
		err = errors.Join(err, s.Agents.Kill(n), s.RunServers(n, false))
	}
	return err
}

// ShutDown shuts machines down at the same time, as their hypervisor does.
func (s *Site) ShutDown(nodes ...*lab.Node) error {
	return errors.Join(AtOnce(nodes, s.Agents.ShutDown), s.PowerOff(nodes...))
}

// PowerOn boots a node if it is off.
func (s *Site) PowerOn(n *lab.Node) error {
	if !s.off[n] {
		return nil
	}
	delete(s.off, n)
	return errors.Join(s.Agents.forget(n), FlushConntrack(n), n.Port.Replug(), s.serve(n), s.Agents.Start(n))
}

// Reboot ends a node's agent and servers in order, and starts them again.
func (s *Site) Reboot(n *lab.Node) error {
	return errors.Join(s.Agents.ShutDown(n), s.RunServers(n, false), s.serve(n), s.Agents.Start(n))
}

// FlushConntrack makes a node's kernel forget all flows.
func FlushConntrack(n *lab.Node) error {
	return n.Do(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
}

// AtOnce calls f for all nodes at the same time.
func AtOnce(nodes []*lab.Node, f func(*lab.Node) error) error {
	var group errgroup.Group
	for _, n := range nodes {
		group.Go(func() error { return f(n) })
	}
	return group.Wait()
}

// Each calls f for all nodes, also after an error.
func Each(nodes []*lab.Node, f func(*lab.Node) error) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, f(n))
	}
	return err
}
