package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	// networks is the size of a country list, and loads is how often it is loaded.
	networks = 60_000
	loads    = 3
	// listLimit is the time that `nft list ruleset` gets.
	listLimit = 15 * time.Second
	// firewallOpen is the number of open connections.
	firewallOpen = 100
)

func firewallPart() part {
	return part{
		name:    "firewall",
		doc:     fmt.Sprintf("a node and a firewall with %d networks, beside the latest release", networks),
		prepare: func(log io.Writer) { needLatestRelease(log); needRuleTools(log) },
		run:     measureFirewall,
		limit:   func(options) time.Duration { return 2 * time.Minute },
	}
}

func measureFirewall(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{
			{Name: "new rulesets at rest", Unit: "/min"}, {Name: "without a lease", Unit: "s", digits: 2},
			{Name: "nft list ruleset", Unit: "s", digits: 1}, {Name: "on a host without Earshot", Unit: "s", digits: 1},
			{Name: "all nodes load: without a lease", Unit: "s", digits: 2}, {Name: "broken connections"}, {Name: "longest wait", Unit: "ms"},
		},
		Notes: []string{
			fmt.Sprintf("%d nodes, lease %v. The node loads its firewall %d times; without a lease it answers nobody.", nodes, lease, loads),
			fmt.Sprintf("Then all nodes do so at once, while clients keep %d connections open and open %d a second. Their times without a lease are added up.", firewallOpen, moveNews),
			fmt.Sprintf("A listing that did not end within %v is missing here.", listLimit),
		},
	}
	for _, v := range []struct {
		name string
		r    *environment
	}{{released, r.latestRelease()}, {"this program", r}} {
		if v.r == nil {
			continue
		}
		values, err := firewallFigures(ctx, v.r)
		if err != nil {
			return t, fmt.Errorf("%s: %w", v.name, err)
		}
		t.Rows = append(t.Rows, row{Name: v.name, Values: values})
	}
	return t, nil
}

func firewallFigures(ctx context.Context, r *environment) (values []figure, err error) {
	c, err := r.cluster(hashmode.SourceIPSourcePort, 1, "tcp/80")
	if err != nil {
		return nil, err
	}
	defer c.closeWith(&err)
	if err := load.NewServers(load.Service{HTTP: []string{":80"}}).Start(c.Nodes...); err != nil {
		return nil, err
	}
	if _, err := c.form(ctx); err != nil {
		return nil, err
	}
	if err := lab.Wait(ctx, restFor); err != nil {
		return nil, err
	}
	node := c.Nodes[1]
	changes, err := rulesets(node.Namespace, idleSpan)
	if err != nil {
		return nil, err
	}
	silent, err := loadFirewall(node.Namespace)
	if err != nil {
		return nil, err
	}
	listed, err := listTime(ctx, node.Namespace)
	if err != nil {
		return nil, err
	}
	client := c.Clients[0].Namespace
	if err := client.LargeFirewall(networks); err != nil {
		return nil, err
	}
	alone, err := listTime(ctx, client)
	if err != nil {
		return nil, err
	}
	values = []figure{figure(float64(changes) / idleSpan.Minutes()), figure(silent.Seconds()), listed, alone}
	all, err := c.loadFirewalls()
	return append(values, all...), err
}

// loadFirewall loads the firewall on a node, and returns how long it had no lease meanwhile.
func loadFirewall(n *lab.Namespace) (silent time.Duration, err error) {
	return withoutLease(n, func() error {
		for range loads {
			if err := n.LargeFirewall(networks); err != nil {
				return err
			}
		}
		return nil
	})
}

// loadFirewalls loads the firewall on all nodes at once under load. It returns how long they had no
// lease, how many connections broke, and the longest wait of a client.
func (c *cluster) loadFirewalls() ([]figure, error) {
	var runs []*load.Run
	for _, p := range []load.Plan{{Kind: load.KeepAlive, Rate: 200, Count: firewallOpen}, {Kind: load.HTTP, Rate: moveNews}} {
		p.Target, p.Sources, p.Timeout = netip.AddrPortFrom(shared, 80), c.Clients[0].SourceList(1000), 10*time.Second
		run, err := load.Start(c.Clients[0].Namespace, p)
		if err == nil {
			err = run.Await(firewallOpen, moveLimit)
		}
		if err != nil {
			return nil, err
		}
		runs = append(runs, run)
	}
	var all errgroup.Group
	silent := make([]time.Duration, len(c.Nodes))
	for i, n := range c.Nodes {
		all.Go(func() (err error) {
			silent[i], err = loadFirewall(n.Namespace)
			return err
		})
	}
	err := all.Wait()
	broken, slowest, sum := 0, time.Duration(0), time.Duration(0)
	for _, run := range runs {
		records, runErr := run.Stop()
		err = errors.Join(err, runErr)
		broken += len(records.Failed())
		for _, r := range records {
			slowest = max(slowest, r.Latency)
		}
	}
	for _, s := range silent {
		sum += s
	}
	return []figure{figure(sum.Seconds()), figure(broken), figure(milliseconds(slowest))}, err
}

// rulesets counts how often the rules of a node change in some time.
func rulesets(n *lab.Namespace, span time.Duration) (changes int, err error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: n.Fd()})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := errors.Join(c.JoinGroup(unix.NFNLGRP_NFTABLES), c.SetReadDeadline(time.Now().Add(span))); err != nil {
		return 0, err
	}
	for {
		messages, err := c.Receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return changes, nil
		} else if err != nil {
			return 0, err
		}
		for _, m := range messages {
			if m.Header.Type == unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN {
				changes++
			}
		}
	}
}

// withoutLease is how long a node had no lease while something was done.
func withoutLease(n *lab.Namespace, do func() error) (silent time.Duration, err error) {
	c, err := nftables.New(nftables.WithNetNSFd(n.Fd()), nftables.AsLasting())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.CloseLasting()) }()
	done := make(chan error, 1)
	go func() { done <- do() }()
	for last := time.Now(); ; {
		has, err := leased(c)
		if err != nil {
			return 0, err
		}
		now := time.Now()
		if !has {
			silent += now.Sub(last)
		}
		last = now
		select {
		case err := <-done:
			return silent, err
		case <-time.After(time.Millisecond):
		}
	}
}

// leased reports whether any set of the lease is filled. Each version has others.
func leased(c *nftables.Conn) (bool, error) {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "earshot"}
	sets, err := c.GetSets(table)
	if err != nil {
		return false, err
	}
	for _, s := range sets {
		if s.Name != "lease" && s.Name != "lease_a" && s.Name != "lease_b" {
			continue
		}
		elements, err := c.GetSetElements(s)
		if err != nil || len(elements) > 0 && elements[0].Expires > 0 {
			return true, err
		}
	}
	return false, nil
}

// listTime is how long `nft list ruleset` takes.
func listTime(ctx context.Context, n *lab.Namespace) (figure, error) {
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	began := time.Now()
	err := n.Do(func() error {
		cmd := exec.CommandContext(ctx, "nft", "list", "ruleset")
		cmd.Stdout = io.Discard
		return cmd.Run()
	})
	if ctx.Err() != nil || errors.Is(err, exec.ErrNotFound) {
		return missing(), nil
	}
	return figure(time.Since(began).Seconds()), err
}
