// Package duel lets the same disturbance hit a plain server, keepalived and Earshot, and reports what
// their clients notice. The benchmark compares the sites, and the tests hold Earshot to its promises.
package duel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	port        = 7000 // of no known protocol, so that init's health check fits the server
	settleLimit = time.Minute
	// steady is how long a site must look whole. Right after a short disturbance, it may not have reacted yet.
	steady = time.Second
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
	Kind  Kind
	Nodes int
	Dir   string // see lab.Options
	// Quiet clients only read, and open no further connections. So no frame tells a node of them.
	Quiet bool
	// Patience is added to the time that connections get for an answer or a reset. Tests need it on a busy machine.
	Patience time.Duration

	// The others are for Earshot alone.
	Bin        string
	IPv6       bool
	MACMode    string
	XDP        bool
	Containers bool // the servers are behind DNAT; not with IPv6
}

// agents are the programs that keep a site's address.
type agents interface {
	setUp(context.Context) error
	// whole fails until all nodes take part as before. It may help, as an operator would.
	whole(context.Context) error
	// victim is a node with clients: the leader, or another one if that serves, too.
	victim(ctx context.Context, follower bool) (*lab.Node, error)
	start(*lab.Node) error
	// restart reads the config again, with a typo or without.
	restart(n *lab.Node, typo bool) error
	signal(*lab.Node, unix.Signal) error
	kill(*lab.Node) error
	// drain gives new clients to the other nodes, where that is possible without a stop.
	drain(context.Context, *lab.Node) error
	shutDown(*lab.Node) error
	// forget removes what a kernel loses with its power.
	forget(*lab.Node) error
}

// Site is a lab with servers at one address. It can suffer one disturbance after another.
type Site struct {
	*lab.Lab
	options    Options
	agents     agents
	address    netip.Addr
	sources    []netip.Addr
	servers    map[*lab.Node]*load.Server
	containers map[*lab.Node]*lab.Namespace
	off        map[*lab.Node]bool
}

// New builds a site and starts it. Close it at the end.
func New(ctx context.Context, o Options) (*Site, error) {
	l, err := lab.New(lab.Options{Nodes: o.Nodes, Clients: 1, Bin: o.Bin, Dir: o.Dir, Strict: o.MACMode == "unicast"})
	if err != nil {
		return nil, err
	}
	s := &Site{
		Lab: l, options: o, address: netip.MustParseAddr("192.168.56.20"), sources: l.Clients[0].SourceList(clientCount),
		servers: map[*lab.Node]*load.Server{}, containers: map[*lab.Node]*lab.Namespace{}, off: map[*lab.Node]bool{},
	}
	s.agents = map[Kind]agents{Earshot: earshot{s}, Keepalived: &keepalived{Site: s}, Plain: plain{s}}[o.Kind]
	if err := s.build(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("set up the site: %w%s", err, s.LogTails(10)), s.Close())
	}
	return s, nil
}

func (s *Site) build(ctx context.Context) (err error) {
	if s.options.IPv6 {
		s.address = netip.MustParseAddr("fd00:38::20")
		if s.sources, err = s.Clients[0].OwnIPv6(s.Lab, clientCount); err != nil {
			return err
		}
	}
	if s.options.Containers {
		if err := each(s.Nodes, func(n *lab.Node) error { return s.addContainer(ctx, n) }); err != nil {
			return err
		}
	}
	if err := each(s.Nodes, s.serve); err != nil {
		return err
	}
	return s.agents.setUp(ctx)
}

// Close ends all processes of the site and removes it.
func (s *Site) Close() error {
	for _, c := range s.containers {
		c.Close()
	}
	return errors.Join(each(s.Nodes, s.agents.kill), s.Lab.Close())
}

func (s *Site) serve(n *lab.Node) (err error) {
	host := n.Namespace
	if s.options.Containers {
		host = s.containers[n]
	}
	s.servers[n], err = load.Serve(host, load.Service{Name: n.Name, Talk: []string{fmt.Sprint(":", port)}})
	return err
}

// settle waits until the site is whole, and stays so.
func (s *Site) settle(ctx context.Context) error {
	since := time.Now()
	return lab.Poll(ctx, settleLimit, func() error {
		// At Poll's own pace, the questions would take CPU time that the agents need.
		if err := errors.Join(lab.Wait(ctx, steady/10), s.agents.whole(ctx)); err != nil {
			since = time.Now()
			return err
		}
		if time.Since(since) < steady {
			return errors.New("the site does not stay whole")
		}
		return nil
	})
}

// powerOff unplugs all the nodes first, so that no process can tell anybody that it ends.
func (s *Site) powerOff(nodes ...*lab.Node) error {
	return errors.Join(each(nodes, func(n *lab.Node) error { return n.Port.Unplug() }), each(nodes, func(n *lab.Node) error {
		s.off[n] = true
		return errors.Join(s.agents.kill(n), s.servers[n].Close())
	}))
}

// powerOn boots a node if it is off.
func (s *Site) powerOn(n *lab.Node) error {
	if !s.off[n] {
		return nil
	}
	delete(s.off, n)
	return errors.Join(s.agents.forget(n), flushConntrack(n), n.Port.Replug(), s.serve(n), s.agents.start(n))
}

// after is the next node, and the first one after the last.
func (s *Site) after(n *lab.Node) *lab.Node {
	return s.Nodes[(slices.Index(s.Nodes, n)+1)%len(s.Nodes)]
}

func flushConntrack(n *lab.Node) error {
	return n.Do(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
}

func each(nodes []*lab.Node, f func(*lab.Node) error) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, f(n))
	}
	return err
}

func atOnce(nodes []*lab.Node, f func(*lab.Node) error) error {
	var group errgroup.Group
	for _, n := range nodes {
		group.Go(func() error { return f(n) })
	}
	return group.Wait()
}

// host is a namespace or a switch.
type host interface {
	Run(context.Context, lab.Command) (lab.Result, error)
}

func nft(ctx context.Context, h host, script string) error {
	return feed(ctx, h, script, "nft", "-f", "-")
}
func ip(ctx context.Context, h host, script string) error {
	return feed(ctx, h, script, "ip", "-batch", "-")
}

func feed(ctx context.Context, h host, script, program string, args ...string) error {
	path, err := lab.FindProgram(program)
	if err != nil {
		return err
	}
	r, err := h.Run(ctx, lab.Command{Path: path, Args: args, Stdin: strings.NewReader(script + "\n")})
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s: exit status %d: %.500s", program, r.Code, r.Stderr)
	}
	return err
}
