package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// growthLease is longer than the default. All agents share this machine's CPUs, and a lease that one of them
	// loses by chance would multiply the work.
	growthLease = time.Second
	// growthOpen is the number of open connections in the rows that have any.
	growthOpen = 10_000
	// growthLimit is the time limit for a cluster to settle.
	growthLimit = 2 * time.Minute
	// growthRowLimit is enough for ten hiccups of both versions on a busy machine.
	growthRowLimit = 15 * time.Minute
)

func growthPart() part {
	return part{
		name: "growth",
		doc:  "how the cost of a change grows with services, nodes, buckets and connections",
		run:  measureGrowth,
		rows: func(f rowFilter) int { return len(chosenScenarios(f)) },
		limit: func(o options) time.Duration {
			return time.Duration(o.repeats*len(chosenScenarios(o.rows))) * growthRowLimit
		},
	}
}

// shape describes a cluster.
type shape struct {
	size
	nodes int
	lease time.Duration
	open  int // connections to the first service, all on one follower
}

// A scenario is a row. Neighbours with the same shape share a cluster.
type scenario struct {
	name    string
	shape   shape
	measure func(*meteredCluster, context.Context) (cost, error)
}

func shapeOf(count, services int) shape {
	return shape{size: size{services: services, buckets: buckets}, nodes: count, lease: growthLease}
}

func scenarios() (all []scenario) {
	for _, c := range []struct {
		name  string
		shape shape
	}{{"1 service", shapeOf(nodes, 1)}, {"5 services", shapeOf(nodes, 5)}, {"50 services", shapeOf(nodes, 50)}, {"10 nodes", shapeOf(10, 1)}} {
		all = append(all,
			scenario{"hiccup, " + c.name, c.shape, (*meteredCluster).hiccup},
			scenario{"out and in, " + c.name, c.shape, (*meteredCluster).outAndIn},
			scenario{"failover, " + c.name, c.shape, (*meteredCluster).failover},
			scenario{"join, " + c.name, c.shape, (*meteredCluster).join}) // the last, because the node stays
	}
	tight, large, crowded, busy := shapeOf(nodes, 50), shapeOf(nodes, 2), shapeOf(nodes, 20), shapeOf(nodes, 1)
	tight.lease = lease
	large.buckets = 16_384
	crowded.open, busy.open = growthOpen, growthOpen
	return append(all,
		scenario{"ten hiccups, 50 services, default lease", tight, (*meteredCluster).tenHiccups},
		scenario{"join, 2 × 16,384 buckets", large, (*meteredCluster).join},
		scenario{"out --now, 10,000 connections, 20 services", crowded, (*meteredCluster).outNow},
		scenario{"longest connect in out, 10,000 connections, ms", busy, (*meteredCluster).longestConnect})
}

func chosenScenarios(rows rowFilter) []scenario {
	return slices.DeleteFunc(scenarios(), func(s scenario) bool { return !rows.has(s.name) })
}

// byShape groups the neighbours that share a cluster.
func byShape(all []scenario) (groups [][]scenario) {
	for i, s := range all {
		if i == 0 || s.shape != all[i-1].shape {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], s)
	}
	return groups
}

// costs has the repeats of each scenario, by its name.
type costs map[string][]cost

// measureGrowth runs one cluster at a time. The versions take turns, and a cluster that fails costs only its own cells.
func measureGrowth(ctx context.Context, r *environment) (table, error) {
	versions, err := r.versions()
	if err != nil {
		return table{}, err
	}
	chosen := chosenScenarios(r.rows)
	names, results := [...]string{thisProgram, released}, [...]costs{{}, {}}
	var failures []string
	for _, group := range byShape(chosen) {
		for turn := range r.repeats * len(versions) {
			i := turn % len(versions)
			err := versions[i].play(ctx, names[i], group, results[i])
			if ctx.Err() != nil {
				return table{}, ctx.Err()
			}
			if err != nil {
				fmt.Fprintf(r.log, "bench: WARNING: %s: %v\n", names[i], err)
				why, _, _ := strings.Cut(err.Error(), "\n")
				failures = append(failures, fmt.Sprintf("FAILED: %s: %s", names[i], why))
			}
		}
	}
	t := growthTable(chosen, results[0], results[1])
	t.Notes = append(growthNotes(r.repeats), failures...)
	return t, nil
}

// play measures scenarios of one shape on a new cluster.
func (r *environment) play(ctx context.Context, version string, group []scenario, results costs) (err error) {
	c, err := r.meteredCluster(group[0].shape)
	if err != nil {
		return err
	}
	defer c.closeWith(&err)
	for _, s := range group {
		err := c.startMissing(ctx)
		if err != nil {
			return fmt.Errorf("before %s: %w", s.name, err)
		}
		result, err := s.measure(c, ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Fprintf(r.log, "bench: %s: %s: %v\n", s.name, version, result)
		results[s.name] = append(results[s.name], result)
	}
	return nil
}

func growthNotes(repeats int) []string {
	return []string{
		fmt.Sprintf("A figure is the CPU time of all agents above their idle use, in seconds, until the cluster has been settled for %v. Repeats: %d. Lost leases are their sum, and the rest are medians.", steadyFor, repeats),
		fmt.Sprintf("Unless a row says otherwise: %d nodes, one service, %d buckets for each, a lease of %v, and no traffic. A join adds one more node.", nodes, buckets, growthLease),
		fmt.Sprintf("A hiccup stops a follower's agent for %v, or for %v at the default lease; the figure of ten is their sum. A failover cuts a follower's power, and includes the grace.", hiccupLength(growthLease), hiccupLength(lease)),
		"Leases lost: all but the one that each hiccup must cost.",
		fmt.Sprintf("The open connections are on the node that goes out. Longest connect: the median of %d moves at %d connects a second, by the client's kernel.", connectMoves, growthRate),
	}
}

func growthTable(chosen []scenario, own, old costs) table {
	t := table{Columns: []column{
		{Name: thisProgram, digits: 2}, {Name: released, digits: 2}, {Name: "÷ release", digits: 2},
		{Name: "leases lost"}, {Name: "by the release"}, {Name: "log entries"}, {Name: "of the release"},
		{Name: "took", Unit: "s", digits: 1}, {Name: "the release", Unit: "s", digits: 1},
	}}
	for _, s := range chosen {
		a, b := summarize(own[s.name]), summarize(old[s.name])
		t.Rows = append(t.Rows, row{Name: s.name, Samples: a.values, Values: []figure{
			figure(median(a.values)), figure(median(b.values)), ratio(a.values, b.values),
			a.lost, b.lost, a.entries, b.entries, a.took, b.took,
		}})
	}
	for _, s := range chosen {
		change, isLarge := strings.CutSuffix(s.name, ", 50 services")
		small := change + ", 5 services"
		if !isLarge || len(own[small]) == 0 {
			continue
		}
		values := slices.Repeat([]figure{missing()}, len(t.Columns))
		for i, version := range []costs{own, old} {
			values[i] = ratio(summarize(version[s.name]).values, summarize(version[small]).values)
		}
		t.Rows = append(t.Rows, row{Name: change + ", 50 services ÷ 5", Values: values})
	}
	return t
}

// costSummary sums up the repeats of a scenario. Without any, its figures are missing.
type costSummary struct {
	values              []float64
	lost, entries, took figure
}

func summarize(repeats []cost) costSummary {
	s := costSummary{lost: missing()}
	var entries, took []float64
	for _, c := range repeats {
		s.values = append(s.values, c.value)
		s.lost.add(c.lost)
		entries = append(entries, float64(c.entries))
		took = append(took, c.took.Seconds())
	}
	s.entries, s.took = figure(median(entries)), figure(median(took))
	return s
}
