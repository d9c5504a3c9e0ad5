package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/load"
)

// crashOpen is the number of connections that are open during a crash.
const crashOpen = 90

func crashPart() part {
	return part{
		name:  "crash",
		doc:   "how often a crash of the agent breaks connections",
		run:   measureCrashes,
		limit: func(o options) time.Duration { return time.Duration(o.runs+1) * failoverLimit },
	}
}

func measureCrashes(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{{Name: "crashes"}, {Name: "that broke connections"}, {Name: "share", Unit: "%"}, {Name: "most broken"}},
		Notes: []string{fmt.Sprintf("The agent is killed and started at once, as systemd does. Its kernel serves for the rest of the lease of %v. "+
			"If the agent is not back by then, the node fails over. %d connections to all nodes are open, each with ten requests a second.", lease, crashOpen)},
	}
	for _, count := range []int{nodes, 2} {
		rows, err := r.crashOften(ctx, count)
		if err != nil {
			return t, fmt.Errorf("%d nodes: %w", count, err)
		}
		t.Rows = append(t.Rows, rows...)
	}
	return t, nil
}

// crashOften returns a row for a node that does not lead, and one for the leader.
func (r *environment) crashOften(ctx context.Context, count int) (rows []row, err error) {
	s, err := r.earshotSite(count, 1, lease)
	defer s.closeWith(&err)
	if err != nil {
		return nil, err
	}
	for kind, who := range []string{"a node", "the leader"} {
		var broken []float64
		harmful := 0
		for i := range r.runs {
			n, err := s.crash(ctx, kind == 1)
			if err != nil {
				return nil, fmt.Errorf("%s, run %d: %w", who, i+1, err)
			}
			broken, harmful = append(broken, float64(n)), harmful+min(n, 1)
		}
		rows = append(rows, row{Name: fmt.Sprintf("%d nodes, %s", count, who), Samples: broken, Values: []figure{
			figure(r.runs), figure(harmful), figure(100 * float64(harmful) / float64(r.runs)), figure(slices.Max(broken)),
		}})
	}
	return rows, nil
}

// crash kills one agent and starts it again. It returns how many connections broke.
func (s *earshotSite) crash(ctx context.Context, leader bool) (broken int, err error) {
	if err := s.settle(ctx); err != nil {
		return 0, err
	}
	n, _, err := s.chooseNode(ctx, leader)
	if err != nil {
		return 0, err
	}
	open, err := load.Start(s.client().Namespace, load.Plan{
		Kind: load.KeepAlive, Target: netip.AddrPortFrom(shared, 80), Sources: s.client().SourceList(crashOpen), Rate: 300,
	})
	if err != nil {
		return 0, err
	}
	if err = open.Await(crashOpen, settleLimit); err == nil {
		s.started[n.Name] = time.Now()
		err = errors.Join(n.Kill(), n.Start(), n.AwaitReady(settleLimit), s.whole(ctx))
	}
	records, stopErr := open.Stop() // which uses each connection once more
	return len(records.Failed()), errors.Join(err, stopErr)
}
