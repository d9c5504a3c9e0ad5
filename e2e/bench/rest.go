package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const restRounds, restSpan = 7, 10 * time.Second

func restPart() part {
	return part{
		name: "rest", doc: "idle clusters of 2, 3 and 8 nodes, beside the latest release", prepare: needLatestRelease, run: measureRest,
		rows:  func(f rowFilter) int { return len(restSizes(f)) },
		limit: func(o options) time.Duration { return time.Duration(len(restSizes(o.rows))) * 150 * time.Second },
	}
}

// restSizes returns the numbers of nodes of the chosen rows.
func restSizes(rows rowFilter) []int {
	return slices.DeleteFunc([]int{2, 3, 8}, func(count int) bool { return !rows.has(restRow(count)) })
}

func restRow(count int) string { return fmt.Sprint(count, " nodes") }

func measureRest(ctx context.Context, r *environment) (table, error) {
	t := table{
		Columns: []column{
			{Name: "CPU of all agents", Unit: "% of a core", digits: 1}, {Name: "÷ " + released, digits: 2},
			{Name: "written by each", Unit: "MB/day", digits: 1}, {Name: released, Unit: "MB/day", digits: 1},
		},
		Notes: []string{fmt.Sprintf("Both versions run side by side. Medians of %d rounds of %v, which are too short for the commit of each hour.", restRounds, restSpan)},
	}
	old := r.latestRelease()
	if old == nil {
		return t, errNoRelease
	}
	for _, count := range restSizes(r.rows) {
		values, err := restOf(ctx, count, r, old)
		if err != nil {
			return t, err
		}
		t.Rows = append(t.Rows, row{Name: restRow(count), Values: values})
	}
	return t, nil
}

func restOf(ctx context.Context, count int, versions ...*environment) (_ []figure, err error) {
	var all []*cluster
	for _, r := range versions {
		c, buildErr := r.clusterOf(count, lease, hashmode.SourceIP, 0)
		if buildErr != nil {
			return nil, buildErr
		}
		defer c.closeWith(&err)
		if _, err := c.form(ctx); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	var cpu [2][]float64
	var last [2]spent
	var written [2]float64
	for round, wait := 0, idleRestFor; round <= restRounds; round, wait = round+1, restSpan {
		if err := lab.Wait(ctx, wait); err != nil {
			return nil, err
		}
		for i, c := range all {
			agents, err := c.taken()
			if err != nil {
				return nil, err
			}
			var now spent
			for _, u := range agents {
				now.cpu, now.written = now.cpu+u.CPU.Seconds(), now.written+float64(u.Written)
			}
			if round > 0 {
				cpu[i], written[i] = append(cpu[i], 100*(now.cpu-last[i].cpu)/restSpan.Seconds()), written[i]+now.written-last[i].written
			}
			last[i] = now
		}
	}
	daily := 24 / (restRounds * restSpan).Hours() / 1e6 / float64(count)
	return []figure{figure(median(cpu[0])), ratio(cpu[0], cpu[1]), figure(written[0] * daily), figure(written[1] * daily)}, nil
}
