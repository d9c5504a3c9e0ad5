package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/api"
	"earshot/e2e/internal/faultydisk"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	// diskFaultFor is how long each fault lasts with the default number of runs.
	diskFaultFor = time.Minute
	// commandEvery is the time between `out` and `in`.
	commandEvery = 5 * time.Second
	// Busy disks have so many writers, each of which writes and syncs a file of so many MiB again and again.
	diskWriters, writtenMiB = 4, 600
	// electionSync is how long a sync takes while the leader dies.
	electionSync = 100 * time.Millisecond
)

func disksPart() part {
	return part{
		name:    "disks",
		doc:     "what clients notice when all disks are busy, slow, hung or full",
		prepare: needKeepalived,
		run:     measureDisks,
		limit: func(o options) time.Duration {
			return 12*(diskFaultTime(o.runs)+2*settleLimit) + time.Duration(o.runs)*failoverLimit
		},
	}
}

// diskFaultTime is how long each fault lasts. Fewer runs make it shorter.
func diskFaultTime(runs int) time.Duration { return diskFaultFor * time.Duration(runs) / defaultRuns }

// diskFault is something that happens to all disks.
type diskFault struct {
	name  string
	spoil func(*faultydisk.Disk) error // nil: the machine's own disk is kept busy
}

func diskFaults() []diskFault {
	return []diskFault{
		{"busy", nil},
		{"0.5 s a sync", func(d *faultydisk.Disk) error { d.Slow(500 * time.Millisecond); return nil }},
		{"hung", func(d *faultydisk.Disk) error { d.Hang(); return nil }},
		{"full", (*faultydisk.Disk).Fill},
	}
}

// disks are those of all nodes.
type disks []*faultydisk.Disk

// mountDisks gives each node a data directory that can be spoiled. Close the result, also after an error.
func mountDisks(l *lab.Lab) (all disks, err error) {
	for _, n := range l.Nodes {
		d, err := faultydisk.Mount(n.Path("data"))
		if err != nil {
			return all, err
		}
		all = append(all, d)
	}
	return all, nil
}

func (all disks) each(do func(*faultydisk.Disk) error) (err error) {
	for _, d := range all {
		err = errors.Join(err, do(d))
	}
	return err
}

func measureDisks(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{{Name: "requests"}, {Name: "failed"}, {Name: "slow"}, {Name: "agents ended"}, {Name: "outage, median", Unit: "ms"}, {Name: "max", Unit: "ms"}},
		Notes: []string{
			fmt.Sprintf("Each fault lasts %v. Meanwhile one node is taken out and brought in again, with %v between the commands. Slow: answered after more than %v.", diskFaultTime(r.runs), commandEvery, noticeable),
			fmt.Sprintf("Busy: %d writers on this machine's disk, each of which writes and syncs %d MiB again and again. The other faults are those of a FUSE file system under data_dir.", diskWriters, writtenMiB),
			"keepalived writes nothing to a disk. Its rows show what this machine does to clients by itself.",
		},
	}
	for _, f := range diskFaults() {
		for _, count := range []int{nodes, 2} {
			figures, err := r.spoilEarshot(ctx, count, f)
			if err != nil {
				return t, fmt.Errorf("%d nodes, disks %s: %w", count, f.name, err)
			}
			t.Rows = append(t.Rows, row{Name: fmt.Sprintf("%s: Earshot, %d nodes", f.name, count), Values: figures})
		}
		figures, err := r.spoilKeepalived(ctx, f)
		if errors.Is(err, errNoKeepalived) {
			continue
		}
		if err != nil {
			return t, fmt.Errorf("keepalived, disks %s: %w", f.name, err)
		}
		t.Rows = append(t.Rows, row{Name: f.name + ": keepalived", Values: figures})
	}
	return t, r.failOnSlowDisks(ctx, &t)
}

// onDisks runs a measurement in a new cluster. With faulty, its disks can be spoiled.
func (r *environment) onDisks(ctx context.Context, count int, faulty bool, measure func(webSite, disks) error) (err error) {
	at := *r
	if faulty {
		at.dir = "" // the lab's own, where the agents see the faulty file systems
	}
	c, err := at.clusterOf(count, lease, hashmode.SourceIP, 1)
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	var all disks
	if faulty {
		all, err = mountDisks(c.Lab)
		defer func() { err = errors.Join(err, all.each((*faultydisk.Disk).Close)) }()
	}
	if err != nil {
		return err
	}
	s, err := startSite(ctx, c)
	if err != nil {
		return err
	}
	if err := s.settle(ctx); err != nil {
		return err
	}
	return measure(s, all)
}

func (r *environment) spoilEarshot(ctx context.Context, count int, f diskFault) (figures []figure, err error) {
	err = r.onDisks(ctx, count, f.spoil != nil, func(s webSite, all disks) error {
		out := false
		figures, err = r.underDiskFault(ctx, s, all, f, func(ctx context.Context) {
			out = !out
			_, _ = s.Nodes[0].API.Wish(ctx, api.WishRequest{Node: s.Nodes[1].Name, Out: out}) // it may wait in vain
		})
		ended := len(slices.DeleteFunc(slices.Clone(s.Nodes), (*lab.Node).Running))
		figures = append(figures, figure(ended), missing(), missing())
		return err
	})
	return figures, err
}

func (r *environment) spoilKeepalived(ctx context.Context, f diskFault) (figures []figure, err error) {
	s, err := r.vrrpSite(ctx, nodes, 1, time.Second)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.settle(ctx); err != nil {
		return nil, err
	}
	figures, err = r.underDiskFault(ctx, s, nil, f, func(context.Context) {})
	ended := 0
	for _, n := range s.Nodes {
		if len(s.Agents.Pids(n)) == 0 {
			ended++
		}
	}
	return append(figures, figure(ended), missing(), missing()), err
}

// underDiskFault counts all requests, the failed and the slow ones, during a fault and its repair.
func (r *environment) underDiskFault(ctx context.Context, s failoverSite, all disks, f diskFault, command func(context.Context)) ([]figure, error) {
	run, err := load.Start(s.client().Namespace, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(shared, 80), Sources: s.client().SourceList(clientCount),
		Rate: clientCount, Timeout: 2 * time.Second,
	})
	if err != nil {
		return nil, err
	}
	lasting, cancel := context.WithTimeout(ctx, diskFaultTime(r.runs))
	defer cancel()
	var busy errgroup.Group
	for i := 0; f.spoil == nil && i < diskWriters; i++ {
		busy.Go(func() error { return keepWriting(lasting, filepath.Join(r.dir, fmt.Sprint("busy", i))) })
	}
	err = all.each(f.spoil)
	for lasting.Err() == nil && err == nil {
		command(lasting)
		_ = lab.Wait(lasting, commandEvery) // the loop ends with the fault
	}
	cancel()
	err = errors.Join(err, busy.Wait(), all.each((*faultydisk.Disk).Repair), run.AwaitMore(2*clientCount, settleLimit))
	records, stopped := run.Stop()
	return []figure{figure(len(records)), figure(len(records.Failed())), figure(len(records.Slower(noticeable)))}, errors.Join(err, stopped)
}

// keepWriting writes and syncs a large file again and again, until ctx ends.
func keepWriting(ctx context.Context, name string) (err error) {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(name)) }()
	block := make([]byte, 1<<20)
	for i := 0; ctx.Err() == nil && err == nil; i = (i + 1) % writtenMiB {
		if _, err = f.WriteAt(block, int64(i)<<20); err == nil && i == writtenMiB-1 {
			err = f.Sync()
		}
	}
	return err
}

// slowSite is a cluster whose disks are slow from just before a failure until the node starts again.
type slowSite struct {
	webSite
	disks disks
}

func (s slowSite) chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error) {
	for _, d := range s.disks {
		d.Slow(electionSync)
	}
	return s.webSite.chooseNode(ctx, leader)
}

func (s slowSite) PowerOn(n *lab.Node) error {
	return errors.Join(s.disks.each((*faultydisk.Disk).Repair), s.webSite.PowerOn(n))
}

// failOnSlowDisks adds the rows for a leader that loses power while all disks are slow.
func (r *environment) failOnSlowDisks(ctx context.Context, t *table) error {
	fewer := *r
	fewer.runs = (r.runs + 2) / 3
	kinds := []outageSeries{{name: fmt.Sprintf("%v a sync, the leader dies: Earshot, goal 2500 ms", electionSync)}}
	err := r.onDisks(ctx, nodes, true, func(s webSite, all disks) error {
		return failOften(ctx, &fewer, slowSite{s, all}, kinds, func(int) bool { return true })
	})
	if err != nil {
		return err
	}
	switch vrrp, err := fewer.failKeepalived(ctx, time.Second); {
	case errors.Is(err, errNoKeepalived):
		t.Notes = append(t.Notes, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
	case err != nil:
		return err
	default:
		kinds = append(kinds, vrrp)
	}
	for _, kind := range kinds {
		var ms []float64
		for _, one := range kind.list {
			ms = append(ms, milliseconds(one.outage))
		}
		t.Rows = append(t.Rows, row{Name: kind.name, Samples: ms, Values: []figure{
			missing(), missing(), missing(), missing(), figure(median(ms)), figure(slices.Max(ms)),
		}})
	}
	return nil
}
