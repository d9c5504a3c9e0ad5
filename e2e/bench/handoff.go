package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	handoffMoves = 18 // each node goes out and in three times
	handoffRate  = 500
)

// The part "moves" keeps both processors so busy that its waits are mostly those for a processor.
// This one has a single move at a time, and no other load.
func handoffPart() part {
	return part{
		name:    "handoff",
		doc:     "how long a connect waits at one planned move, beside the latest release",
		prepare: needLatestRelease,
		run:     measureHandoffs,
		limit:   func(options) time.Duration { return 5 * time.Minute },
	}
}

func measureHandoffs(ctx context.Context, r *environment) (t table, err error) {
	t = table{
		Columns: []column{
			{Name: "connects"}, {Name: "p50", Unit: "ms", digits: 1}, {Name: "p99", Unit: "ms", digits: 1}, {Name: "max", Unit: "ms", digits: 1},
			{Name: "p99 ÷ " + released, digits: 2},
		},
		Notes: []string{fmt.Sprintf(
			"The time of the handshakes that begin within %v after `earshot out` or `earshot in`, over %d moves at %d connections a second and a lease of %v. The two clusters take turns.",
			moveWindow, handoffMoves, handoffRate, movesLease)},
	}
	old := r.latestRelease()
	if old == nil {
		return t, errors.New("the latest release cannot be built")
	}
	var sites [2]*cluster
	for i, version := range []*environment{r, old} {
		if sites[i], err = version.clusterOf(nodes, movesLease, hashmode.SourceIPSourcePort, 1, "tcp/80"); err != nil {
			return t, err
		}
		defer sites[i].closeWith(&err)
		if err := webServers().Start(sites[i].Nodes...); err != nil {
			return t, err
		}
		if _, err := sites[i].form(ctx); err != nil {
			return t, err
		}
	}
	var waits [2][]float64
	for move := range handoffMoves {
		for i, c := range sites {
			some, err := c.connectsAtMove(ctx, c.Nodes[move/2%nodes], move%2 == 1)
			if err != nil {
				return t, err
			}
			waits[i] = append(waits[i], some...)
		}
	}
	for i, name := range []string{"this program", released} {
		p99 := quantileOf(waits[i], 0.99)
		t.Rows = append(t.Rows, row{Name: name, Values: []figure{
			figure(len(waits[i])), figure(median(waits[i])), figure(p99), figure(quantileOf(waits[i], 1)), figure(p99 / quantileOf(waits[1], 0.99)),
		}})
	}
	return t, nil
}

// connectsAtMove returns the times of the handshakes in ms, when the cluster is at rest again.
func (c *cluster) connectsAtMove(ctx context.Context, n *lab.Node, in bool) (waits []float64, err error) {
	run, err := load.Start(c.Clients[0].Namespace, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(shared, 80), Sources: c.Clients[0].SourceList(1000), Rate: handoffRate, Timeout: moveLimit,
	})
	if err != nil {
		return nil, err
	}
	verb, away := "out", n
	if in {
		verb, away = "in", nil
	}
	ready := run.Await(handoffRate/5, moveLimit)
	began := time.Now()
	_, err = n.Command(verb)
	err = errors.Join(ready, err, lab.Wait(ctx, time.Until(began.Add(moveWindow))))
	records, stopErr := run.Stop()
	if err := errors.Join(err, stopErr); err != nil {
		return nil, err
	}
	if failed := records.Failed(); len(failed) > 0 {
		return nil, fmt.Errorf("earshot %s: %d connections failed, the first with %s", verb, len(failed), failed[0].Detail)
	}
	for _, r := range records {
		if r.Start.After(began) && r.Start.Before(began.Add(moveWindow)) {
			waits = append(waits, milliseconds(r.Opened))
		}
	}
	return waits, lab.Poll(ctx, moveLimit, func() error {
		s, err := c.Nodes[0].API.Status(ctx)
		if err != nil {
			return err
		}
		return errors.Join(c.shared(s, away), noDrains(s))
	})
}
