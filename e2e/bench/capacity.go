package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const capacitySpan = 15 * time.Second

var capacityNodes = []int{1, 2, 4, 8}

// The rows of the table.
const (
	earshotEqual = iota
	earshotSkewed
	earshotAdvised
	haproxyEqual
	haproxySkewed
	keepalivedEqual
)

func capacityPart() part {
	return part{
		name: "capacity", doc: "goodput of 1 to 8 limited servers, beside HAProxy and keepalived", run: measureCapacity,
		prepare: func(log io.Writer) { needBalancer(log); needKeepalived(log) },
		limit:   func(options) time.Duration { return 10 * time.Minute },
	}
}

func measureCapacity(ctx context.Context, r *environment) (t table, err error) {
	for _, name := range []string{"Earshot", "Earshot, skewed clients", "the same after the status's advice", "HAProxy", "HAProxy, skewed clients", keepalived} {
		t.Rows = append(t.Rows, row{Name: name, Values: slices.Repeat([]figure{missing()}, len(capacityNodes)+1)})
	}
	for i, count := range capacityNodes {
		t.Columns = append(t.Columns, column{Name: fmt.Sprint(count), Unit: "nodes", digits: 1})
		set := func(row int, f figure) { t.Rows[row].Values[i] = f }
		var sites errgroup.Group // they run side by side, so they have the same load beside them
		sites.Go(func() error { return r.capacityOfEarshot(ctx, count, set) })
		sites.Go(func() error { return r.capacityOfHAProxy(ctx, count, set) })
		sites.Go(func() error { return r.capacityOfKeepalived(ctx, count, set) })
		if err := errors.Join(sites.Wait(), ctx.Err()); err != nil {
			return t, err
		}
	}
	t.Columns = append(t.Columns, column{Name: "÷ HAProxy", digits: 2})
	for row, peer := range map[int]int{earshotEqual: haproxyEqual, earshotSkewed: haproxySkewed, earshotAdvised: haproxySkewed, keepalivedEqual: haproxyEqual} {
		last := len(capacityNodes) - 1
		t.Rows[row].Values[last+1] = t.Rows[row].Values[last] / t.Rows[peer].Values[last]
	}
	t.Notes = []string{
		fmt.Sprintf("Goodput in servers, over %v. Each takes %v for a request, and refuses while %d wait. Clients offer %v of all capacity.", capacitySpan, requestTime, mostWaiting, offered),
		"2,000 equal clients, or 1,000 by Zipf's law. HAProxy has leastconn, on a host of its own. Earshot has a lease of 1 s.",
	}
	return t, nil
}

// withLimitedServers runs them on all nodes meanwhile.
func withLimitedServers(l *lab.Lab, do func() error) error {
	for _, n := range l.Nodes {
		listener, err := n.Listen("tcp", fmt.Sprint(":", limitedPort))
		if err != nil {
			return err
		}
		defer listener.Close()
		go serveLimited(listener)
	}
	return do()
}

func (r *environment) capacityOfEarshot(ctx context.Context, count int, set func(int, figure)) (err error) {
	c, err := r.clusterOf(count, time.Second, hashmode.SourceIP, 1, fmt.Sprint("tcp/", limitedPort))
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	for _, n := range c.Nodes { // as after init, commands may change it
		v := n.Config.Services[service]
		v.Initial = true
		n.Config.Services[service] = v
	}
	goodput := func(skewed bool) figure {
		return audienceOf(skewed).goodput(ctx, c.Lab, netip.AddrPortFrom(shared, limitedPort), capacitySpan)
	}
	return withLimitedServers(c.Lab, func() error {
		if _, err := c.form(ctx); err != nil {
			return err
		}
		set(earshotEqual, goodput(false))
		if set(earshotSkewed, goodput(true)); count < slices.Max(capacityNodes) {
			return nil
		}
		for range 12 {
			goodput(true)
			text, _ := c.Nodes[0].Run("status")
			if _, advice, found := strings.Cut(text.Stdout, "`earshot"); found && strings.Contains(text.Stdout, "times its share") {
				fmt.Fprint(r.log, text.Stdout)
				advice, _, _ = strings.Cut(advice, "`")
				_, err := c.Nodes[0].Command(append(strings.Fields(advice), "--yes")...)
				goodput(true) // all buckets move meanwhile
				set(earshotAdvised, goodput(true))
				return err
			}
		}
		return errors.New("the status gives no advice")
	})
}

func (r *environment) capacityOfHAProxy(ctx context.Context, count int, set func(int, figure)) (err error) {
	c, err := r.clusterOf(count, lease, hashmode.SourceIP, 2)
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	var config strings.Builder
	config.WriteString("global\n  maxconn 4096\nlisten nodes\n  bind :80\n  balance leastconn\n  timeout connect 3s\n  timeout client 60s\n  timeout server 60s\n")
	for _, n := range c.Nodes {
		fmt.Fprintf(&config, "  server %s %s:%d\n", n.Name, n.Port.Addr, limitedPort)
	}
	return withLimitedServers(c.Lab, func() error {
		if err := startHAProxy(ctx, c.Clients[0], c.Clients[1], r.dir, config.String()); err != nil {
			return err
		}
		at := netip.AddrPortFrom(c.Clients[1].Port.Addr, 80)
		set(haproxyEqual, audienceOf(false).goodput(ctx, c.Lab, at, capacitySpan))
		set(haproxySkewed, audienceOf(true).goodput(ctx, c.Lab, at, capacitySpan))
		return nil
	})
}

func (r *environment) capacityOfKeepalived(ctx context.Context, count int, set func(int, figure)) (err error) {
	s, err := r.vrrpSite(ctx, count, 1, time.Second)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return withLimitedServers(s.Lab, func() error {
		if err := s.settle(ctx); err != nil {
			return err
		}
		set(keepalivedEqual, audienceOf(false).goodput(ctx, s.Lab, netip.AddrPortFrom(shared, limitedPort), capacitySpan))
		return nil
	})
}
