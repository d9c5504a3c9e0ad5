// Package duel lets the same disturbance hit a plain server, keepalived and Earshot, and reports what
// their clients notice. The benchmark compares the sites, and the tests hold Earshot to its promises.
package duel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	port = 7000 // of no known protocol, so that init's health check fits the server
	// steady is how long a site must look whole. Right after a short disturbance, it may not have reacted yet.
	steady = time.Second
)

// Options describe a site.
type Options struct {
	Kind  site.Kind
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
	QuorumLoss string // in place of what init writes
	XDP        bool
	Containers bool // the servers are behind DNAT; not with IPv6
}

// Site can suffer one disturbance after another.
type Site struct {
	*site.Site
	options Options
	sources []netip.Addr
}

// New builds a site and starts it. Close it at the end.
func New(ctx context.Context, o Options) (*Site, error) {
	l, err := lab.New(lab.Options{Nodes: o.Nodes, Clients: 1, Bin: o.Bin, Dir: o.Dir, Strict: o.MACMode == "unicast"})
	if err != nil {
		return nil, err
	}
	s := &Site{Site: site.New(l, o.ofSite()), options: o, sources: l.Clients[0].SourceList(clientCount)}
	if err := s.build(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("set up the site: %w%s", err, s.LogTails(10)), s.Close())
	}
	return s, nil
}

func (o Options) ofSite() site.Options {
	s := site.Options{
		Kind:       o.Kind,
		Address:    netip.MustParseAddr("192.168.56.20"),
		Port:       port,
		Servers:    load.Service{Talk: []string{fmt.Sprint(":", port)}},
		Containers: map[*lab.Node]*lab.Namespace{},
		Init:       []string{fmt.Sprint(port)},
	}
	if o.XDP {
		s.Config = "xdp: true\n"
	}
	if o.IPv6 {
		s.Address = netip.MustParseAddr("fd00:38::20")
	}
	if o.MACMode != "" {
		s.Init = append(s.Init, "mac_mode="+o.MACMode)
	}
	if o.QuorumLoss != "" {
		s.Init = append(s.Init, "quorum_loss="+o.QuorumLoss)
	}
	if o.Containers {
		s.Init = append(s.Init, fmt.Sprintf("check=tcp://%s:%d", containerAddress, port))
	}
	return s
}

func (s *Site) build(ctx context.Context) (err error) {
	if s.options.IPv6 {
		if s.sources, err = s.Clients[0].OwnIPv6(s.Lab, clientCount); err != nil {
			return err
		}
	}
	if s.options.Containers {
		if err := site.Each(s.Nodes, func(n *lab.Node) error { return s.addContainer(ctx, n) }); err != nil {
			return err
		}
	}
	return s.SetUp(ctx)
}
