package nft

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/internal/grid"
	"earshot/internal/supervisor"
	"earshot/nft/conn"
)

// lookEvery is the time between two looks for changes that the kernel does not report.
const lookEvery = 400 * time.Millisecond

// Watch calls changed when somebody else may have changed what Apply made: our tables, the virtual IPs with their MACs
// and settings, or their interfaces. The next Apply then compares everything. The first call comes as soon as Watch
// listens, because of changes before that. Calls do not overlap.
//
// Watch also renews the virtual IPs and finds address conflicts. It returns when ctx is done,
// or with an error that keeps it from watching.
func (p *Plane) Watch(ctx context.Context, changed func()) error {
	rules, err := p.subscribe(unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("watch nf_tables: %w", err)
	}
	defer rules.Close()
	links, err := p.subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return fmt.Errorf("watch interfaces: %w", err)
	}
	defer links.Close()
	news := make(chan struct{}, 1)
	tell := func() { signal(news) }
	rulesMissed := func() {
		p.firewallChanged("")
		tell()
	}
	stop, err := p.tables.Listen(rules, rulesMissed)
	if err != nil {
		return fmt.Errorf("watch nf_tables: %w", err)
	}
	defer stop()
	linkWatch := p.addresses.WatchLinks()
	rulesMissed()
	g, ctx := errgroup.WithContext(ctx)
	watch := func(run func(context.Context) error) {
		g.Go(func() error { return supervisor.Keep(ctx, "kernel watch", run) })
	}
	watch(func(ctx context.Context) error {
		ours := p.tables.Watch()
		return receive(ctx, rules, func(m netlink.Message) bool {
			p.hearFirewall(m)
			return ours.Concerns(m)
		}, rulesMissed)
	})
	linkNews := make(chan struct{}, 1)
	watch(func(ctx context.Context) error {
		return receive(ctx, links, func(m netlink.Message) bool { signal(linkNews); return linkWatch.Concerns(m) }, tell)
	})
	watch(func(ctx context.Context) error { p.watchRelay(ctx, linkNews, tell); return nil })
	g.Go(func() error { p.taps.ReadLog(ctx); return nil })
	g.Go(func() error { p.conflicts.Run(ctx); return nil })
	g.Go(func() error { p.addresses.Renew(ctx); return nil })
	watch(func(ctx context.Context) error { p.lookForMissing(ctx, tell); return nil })
	for {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-news:
			p.Resync()
			p.guardLeftovers()
			changed()
		}
	}
}

func signal(news chan<- struct{}) {
	select {
	case news <- struct{}{}:
	default: // one is waiting already
	}
}

// guardLeftovers is for an agent that has no ruleset yet, and so cannot repair the rules for the addresses
// that its predecessor left.
func (p *Plane) guardLeftovers() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.asked.Services) > 0 {
		return
	}
	if err := p.removeUnguarded(); err != nil {
		p.repeats.Warn(p.log, "cannot check whether the virtual IPs have their rules", "error", err)
	}
}

// lookForMissing calls back once for each loss that the kernel does not report. The next Apply may be unable to repair
// it.
func (p *Plane) lookForMissing(ctx context.Context, tell func()) {
	flows := restorer{plane: p}
	for missing := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(grid.Near(lookEvery)):
		}
		p.gates.Renew()
		before := missing
		missing = p.addresses.Missing()
		if missing != "" && missing != before {
			tell()
		}
		flows.look()
	}
}

func (p *Plane) subscribe(family int, groups ...uint32) (c *netlink.Conn, err error) {
	err = p.ns.Do(func() error {
		c, err = netlink.Dial(family, nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	_ = c.SetReadBuffer(conn.ReceiveBuffer) // messages that do not fit count as a change
	for _, g := range groups {
		if err := c.JoinGroup(g); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// receive calls back for each message that matters, until ctx is done. It also does after a loss of messages.
func receive(ctx context.Context, c *netlink.Conn, matters func(netlink.Message) bool, tell func()) error {
	_ = c.SetReadDeadline(time.Time{})                                                // an earlier run may have set one
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }) // ends Receive
	defer stop()
	for {
		messages, err := c.Receive()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, unix.ENOBUFS):
			tell()
			continue
		case err != nil:
			return fmt.Errorf("watch the kernel: %w", err)
		}
		for _, m := range messages {
			if matters(m) {
				tell()
			}
		}
	}
}
