package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	connectRate = 300 // a second, and as many datagrams
	idleCount   = 60
	// connectRuns does not follow -runs: a rare slow connect shows only in many power losses.
	connectRuns = 20
	// Connects count from connectsBefore the power loss until connectsAfter it.
	connectsBefore = 700 * time.Millisecond
	connectsAfter  = 1300 * time.Millisecond
)

func connectsPart() part {
	return part{
		name:    "connects",
		doc:     "what new connections, idle ones and DNS queries feel of a power loss",
		prepare: func(log io.Writer) { needLatestRelease(log); needKeepalived(log); needSS(log) },
		run:     measureConnects,
		limit:   func(options) time.Duration { return connectRuns * failoverLimit },
	}
}

// needSS installs the program of forgetFlows.
func needSS(log io.Writer) {
	if err := lab.Need(log, map[string]string{"ss": "iproute2"}); err != nil {
		fmt.Fprintf(log, "bench: WARNING: the part connects will fail, because ss cannot be installed: %v\n", err)
	}
}

// A feeling sums up the power losses of one kind. Times are in ms.
type feeling struct {
	name              string
	connects, longest []float64 // of all runs; of each run
	idle, living      int       // idle connections of the dead node; those of others that were reset
	resets            []float64 // when
	datagrams, lost   int
	unconnected       int
}

func measureConnects(ctx context.Context, r *environment) (t table, err error) {
	var all []*feeling
	add := func(name string, measure func(*feeling) error) {
		if f := (&feeling{name: name}); err == nil {
			all = append(all, f)
			if err = measure(f); err != nil {
				err = fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	add("Earshot, three nodes", func(f *feeling) error { return r.feelEarshot(ctx, f, nodes) })
	add("Earshot, the voter of two", func(f *feeling) error { return r.feelEarshot(ctx, f, 2) })
	if old := r.latestRelease(); old != nil {
		add(released+", three nodes", func(f *feeling) error { return old.feelEarshot(ctx, f, nodes) })
	}
	var notes []string
	if _, missing := lab.FindProgram(keepalived); missing != nil {
		notes = append(notes, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
	} else {
		add("keepalived, adverts every 100ms", func(f *feeling) (err error) {
			s, err := r.vrrpSite(ctx, nodes, 1, 100*time.Millisecond)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.Close()) }()
			return r.feelOften(ctx, f, s, func(int) bool { return true }, func() error { return nil })
		})
	}
	if err != nil {
		return table{}, err
	}
	t = connectsTable(all)
	t.Notes = append(t.Notes, notes...)
	return t, nil
}

// feelEarshot measures a cluster of so many nodes.
func (r *environment) feelEarshot(ctx context.Context, f *feeling, count int) (err error) {
	c, err := r.clusterOf(count, lease, hashmode.SourceIPSourcePort, 1)
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	for _, n := range c.Nodes {
		v := n.Config.Services[service]
		v.UDPRepeat = true
		v.Grace = "0s" // a run is shorter than the default, which the duel measures
		n.Config.Services = map[string]lab.Service{service: v}
		if err := n.Sysctl("net/netfilter/nf_conntrack_udp_timeout", "2"); err != nil { // a node's return would take 30 s
			return err
		}
	}
	s, err := startSite(ctx, c)
	if err != nil {
		return err
	}
	return r.feelOften(ctx, f, s, func(run int) bool { return count == 2 || run%3 == 2 }, func() error {
		return lab.Poll(ctx, settleLimit, func() error {
			return lab.HaveSuccessors(c.Nodes, service, buckets)
		})
	})
}

func (r *environment) feelOften(ctx context.Context, f *feeling, s failoverSite, leader func(run int) bool, ready func() error) error {
	for run := range connectRuns {
		if err := errors.Join(s.settle(ctx), ready()); err != nil {
			return err
		}
		n, _, err := s.chooseNode(ctx, leader(run))
		if err != nil {
			return fmt.Errorf("run %d: %w", run+1, err)
		}
		if err := f.powerLoss(ctx, s, n); err != nil {
			return fmt.Errorf("run %d: %w", run+1, err)
		}
		fmt.Fprintf(r.log, "bench: %s, run %d: the longest connect took %.0f ms\n", f.name, run+1, f.longest[run])
	}
	return nil
}

func (f *feeling) powerLoss(ctx context.Context, s failoverSite, n *lab.Node) error {
	client := s.client()
	idle, err := load.OpenIdle(ctx, client.Namespace, netip.AddrPortFrom(shared, talkPort), idleCount)
	if err != nil {
		return err
	}
	defer idle.Close()
	var runs [2]*load.Run
	for i, p := range []load.Plan{{Kind: load.HTTP, Target: netip.AddrPortFrom(shared, 80)}, {Kind: load.UDP, Target: netip.AddrPortFrom(shared, echoPort)}} {
		p.Sources, p.Rate, p.Timeout = client.SourceList(clientCount), connectRate, 4*time.Second
		if runs[i], err = load.Start(client.Namespace, p); err != nil {
			return err
		}
	}
	if err := runs[0].Await(connectRate, settleLimit); err != nil {
		return err
	}
	began := time.Now()
	if err := errors.Join(s.PowerOff(n), lab.Wait(ctx, time.Until(began.Add(connectsAfter)))); err != nil {
		return err
	}
	var records [2]load.Records
	var errs [2]error
	var stopping sync.WaitGroup
	for i, run := range runs {
		stopping.Go(func() { records[i], errs[i] = run.Stop() })
	}
	stopping.Wait()
	f.add(records[0].Since(began.Add(-connectsBefore)), records[1].Since(began.Add(-connectsBefore)))
	f.addIdle(idle, n.Name, began)
	return errors.Join(errs[0], errs[1], forgetSockets(ctx, n), s.PowerOn(n))
}

// forgetSockets does what a reboot would. A later drain would wait for the idle connections that the node had.
func forgetSockets(ctx context.Context, n *lab.Node) error {
	return command(ctx, n.Namespace, "ss", "", "--kill", "--tcp", "src", shared.String())
}

func (f *feeling) add(connections, datagrams load.Records) {
	longest := 0.0
	for _, r := range connections {
		took := r.Connect()
		if r.Opened == 0 {
			f.unconnected++
		}
		f.connects, longest = append(f.connects, milliseconds(took)), max(longest, milliseconds(took))
	}
	f.longest = append(f.longest, longest)
	f.datagrams, f.lost = f.datagrams+len(datagrams), f.lost+len(datagrams.Failed())
}

func (f *feeling) addIdle(idle *load.Idle, dead string, began time.Time) {
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		count, resets := idle.Of(name)
		if name != dead {
			f.living += len(resets)
			continue
		}
		f.idle += count
		for _, at := range resets {
			f.resets = append(f.resets, milliseconds(at.Sub(began)))
		}
	}
}

func connectsTable(all []*feeling) table {
	t := table{
		Columns: []column{
			{Name: "connects"}, {Name: "failed"}, {Name: "over 2 leases", Unit: "%", digits: 1},
			{Name: "p50", Unit: "ms", digits: 1}, {Name: "p95", Unit: "ms"}, {Name: "p99", Unit: "ms"},
			{Name: "longest: median", Unit: "ms"}, {Name: "max", Unit: "ms"},
			{Name: "idle"}, {Name: "reset"}, {Name: "the last after", Unit: "ms"}, {Name: "of living nodes"}, {Name: "queries"}, {Name: "lost"},
		},
		Notes: []string{
			fmt.Sprintf("Clients open %d connections and send %d datagrams a second, from %v before the power loss until %v after it. The lease is %v.", connectRate, connectRate, connectsBefore, connectsAfter, lease),
			"Longest: the longest connect of each run. Of three nodes, the leader fails in every third run.",
			"Idle: connections to the dead node that only read. Queries are not repeated; Earshot's service has udp_repeat.",
		},
	}
	for _, f := range all {
		slow := len(slices.DeleteFunc(slices.Clone(f.connects), func(ms float64) bool { return ms <= milliseconds(2*lease) }))
		last := missing()
		if len(f.resets) > 0 {
			last = figure(slices.Max(f.resets))
		}
		t.Rows = append(t.Rows, row{Name: f.name, Samples: f.longest, Values: []figure{
			figure(len(f.connects)), figure(f.unconnected), figure(100 * float64(slow) / float64(len(f.connects))),
			figure(median(f.connects)), figure(quantileOf(f.connects, 0.95)), figure(quantileOf(f.connects, 0.99)),
			figure(median(f.longest)), figure(slices.Max(f.longest)),
			figure(f.idle), figure(len(f.resets)), last, figure(f.living), figure(f.datagrams), figure(f.lost),
		}})
	}
	return t
}
