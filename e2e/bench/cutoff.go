package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

func cutOffPart() part {
	return part{
		name:    "cutoff",
		doc:     "from a port in the wrong VLAN until the node's clients are served again",
		prepare: needKeepalived,
		run:     measureCutOff,
		limit:   func(o options) time.Duration { return time.Duration(o.runs+1) * failoverLimit },
	}
}

func measureCutOff(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{{Name: "median", Unit: "ms"}, {Name: "max", Unit: "ms"}, {Name: "goal", Unit: "ms"}, {Name: "runs"}},
		Notes: []string{
			"The node keeps its carrier, and Earshot's agents have a second network. The segment has no gateway.",
			"keepalived sends its adverts on the clients' segment, once a second.",
		},
	}
	add := func(name string, goal figure, ms []float64) {
		t.Rows = append(t.Rows, row{Name: name, Samples: ms, Values: []figure{figure(median(ms)), figure(slices.Max(ms)), goal, figure(len(ms))}})
	}
	for _, count := range []int{nodes, 2} {
		ms, err := r.cutOffEarshot(ctx, count)
		if err != nil {
			return t, fmt.Errorf("%d nodes: %w", count, err)
		}
		add(fmt.Sprintf("Earshot, %d nodes", count), 3000, ms)
	}
	s, err := r.vrrpSite(ctx, nodes, 1, time.Second)
	if errors.Is(err, errNoKeepalived) {
		t.Notes = append(t.Notes, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
		return t, nil
	}
	if err != nil {
		return t, err
	}
	ms, err := r.cutOffOften(ctx, s, s.Lab)
	if err = errors.Join(err, s.Close()); err != nil {
		return t, fmt.Errorf("keepalived: %w", err)
	}
	add("keepalived, the master", missing(), ms)
	return t, nil
}

func (r *environment) cutOffEarshot(ctx context.Context, count int) (ms []float64, err error) {
	c, err := r.clusterIn(lab.Options{
		Nodes: count, Clients: 1, Apart: true, Dir: r.dir, Lease: lease,
		Services: map[string]lab.Service{service: {
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(hashmode.SourceIP), Buckets: buckets, MAC: clusterMAC,
		}},
	})
	if err != nil {
		return nil, err
	}
	defer c.closeWith(&err)
	s, err := startSite(ctx, c)
	if err != nil {
		return nil, err
	}
	return r.cutOffOften(ctx, s, c.Lab)
}

// cutOffOften cuts off the leader and another node in turn. It returns the outages in milliseconds.
func (r *environment) cutOffOften(ctx context.Context, s failoverSite, l *lab.Lab) (ms []float64, err error) {
	p, err := newProbe(s.client(), probeEvery, outageLimit)
	if err != nil {
		return nil, err
	}
	defer p.close()
	for i := range r.runs {
		n, clients, err := chooseVictim(ctx, s, p, i%2 == 0)
		if err != nil {
			return nil, err
		}
		if err := l.CutOffClients(n); err != nil {
			return nil, err
		}
		outage, err := p.allAnswered(ctx, clients, time.Now())
		if err = errors.Join(err, l.Heal()); err != nil {
			return nil, fmt.Errorf("run %d: %w", i+1, err)
		}
		ms = append(ms, milliseconds(outage))
	}
	return ms, nil
}
