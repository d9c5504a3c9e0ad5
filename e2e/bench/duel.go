package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/e2e/internal/duel"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

func duelPart() part {
	return part{
		name: "duel",
		doc:  "the same disturbance hits a plain server, keepalived and Earshot",
		prepare: func(log io.Writer) {
			needKeepalived(log)
			if err := lab.Need(log, map[string]string{"nft": "nftables", "ip": "iproute2"}); err != nil {
				fmt.Fprintf(log, "bench: WARNING: some disturbances of the duel will fail: %v\n", err)
			}
		},
		run:   measureDuel,
		rows:  func(f rowFilter) int { return len(duelRows(f)) },
		limit: func(o options) time.Duration { return time.Duration(len(duelRows(o.rows))+5) * time.Minute },
	}
}

// duelRows are the chosen disturbances.
func duelRows(rows rowFilter) []duel.Disturbance {
	return slices.DeleteFunc(duel.All(), func(d duel.Disturbance) bool { return !rows.has(d.Name) })
}

// duellist is a column. It keeps its site from row to row, because a set-up takes longer than most rows.
type duellist struct {
	name    string
	options duel.Options
	site    *duel.Site
}

func (c *duellist) suffer(ctx context.Context, d duel.Disturbance) (result duel.Result, err error) {
	o := c.options
	o.Nodes = max(o.Nodes, d.Nodes)
	if c.site != nil && len(c.site.Nodes) != o.Nodes {
		err = c.close()
	}
	if err != nil {
		return result, err
	}
	if c.site == nil {
		if c.site, err = duel.New(ctx, o); err != nil {
			return result, err
		}
	}
	if result, err = c.site.Suffer(ctx, d); err != nil {
		err = errors.Join(fmt.Errorf("%w%s", err, c.site.LogTails(10)), c.close())
	}
	if d.Litters {
		err = errors.Join(err, c.close())
	}
	return result, err
}

func (c *duellist) close() (err error) {
	if c.site != nil {
		err = c.site.Close()
		c.site = nil
	}
	return err
}

func (r *environment) duellists() ([]*duellist, error) {
	earshot := func(name, bin string) []*duellist {
		return []*duellist{
			{name: name + "2 nodes", options: duel.Options{Nodes: 2, Bin: bin, Dir: r.dir}},
			{name: name + "3 nodes", options: duel.Options{Nodes: 3, Bin: bin, Dir: r.dir}},
		}
	}
	others := []*duellist{
		{name: "plain", options: duel.Options{Kind: site.Plain, Nodes: 1}},
		{name: keepalived, options: duel.Options{Kind: site.Keepalived, Nodes: 3}},
	}
	if r.release {
		old := r.latestRelease()
		if old == nil {
			return nil, errNoRelease
		}
		others = earshot(released+", ", old.bin)
	}
	return append(others, earshot("", r.bin)...), nil
}

func measureDuel(ctx context.Context, r *environment) (t table, err error) {
	all, err := r.duellists()
	if err != nil {
		return t, err
	}
	t.Notes = []string{
		fmt.Sprintf("%d clients each hold an idle and a busy TCP connection. Broken: it answers no request in the end, also if its machine is dead.", duel.Connections/2),
		fmt.Sprintf("Each client opens a new connection every %v, and gives it up after %v. Unserved: the time in which the average client's got no answer within %v.", duel.NewEvery, duel.ConnectLimit, duel.Prompt),
		fmt.Sprintf("A site is watched until it is whole again, or for %v after machines are lost. The time of resets is missing unless all came by then.", duel.Watched),
		"One is the only server, the master or the leader. A pause stops the processes and loses the frames. keepalived has three nodes. Sites of three have five where a row says so. All settings are defaults.",
	}
	if _, err := lab.FindProgram(keepalived); err != nil {
		all = slices.DeleteFunc(all, func(c *duellist) bool { return c.name == keepalived })
		t.Notes = append(t.Notes, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
	}
	var names []string
	for _, c := range all {
		defer func() { err = errors.Join(err, c.close()) }()
		names = append(names, c.name)
		for _, figure := range duelColumns {
			figure.Name = c.name + ", " + figure.Name
			t.Columns = append(t.Columns, figure)
		}
	}
	for _, d := range duelRows(r.rows) {
		values, failures := duelRow(ctx, r.log, all, d)
		if ctx.Err() != nil {
			return t, ctx.Err()
		}
		t.Rows, t.Notes = append(t.Rows, row{Name: d.Name, Values: values}), append(t.Notes, failures...)
	}
	t.text = duelMarkdown(names, t.Rows)
	return t, nil
}

// duelRow disturbs all sites at once, so that they have the same load beside them. A site that fails costs one cell.
func duelRow(ctx context.Context, log io.Writer, all []*duellist, d duel.Disturbance) (values []figure, failures []string) {
	values = slices.Repeat([]figure{missing()}, len(all)*len(duelColumns))
	var group sync.WaitGroup
	var mu sync.Mutex
	for i, c := range all {
		if c.options.Nodes < min(d.Nodes, 3) { // sites of three grow for a row that needs more
			continue
		}
		group.Go(func() {
			result, err := c.suffer(ctx, d)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				fmt.Fprintf(log, "bench: WARNING: %s: %s: %v\n", d.Name, c.name, err)
				why, _, _ := strings.Cut(err.Error(), "\n")
				failures = append(failures, fmt.Sprintf("FAILED: %s: %s: %s", d.Name, c.name, why))
				return
			}
			fmt.Fprintf(log, "bench: %s: %s: %v\n", d.Name, c.name, result)
			copy(values[i*len(duelColumns):], duelFigures(result))
		})
		if d.Heavy {
			group.Wait()
		}
	}
	group.Wait()
	return values, failures
}

// duelColumns are the figures of each site. For people, each two of them make a table.
var duelColumns = []column{
	{Name: fmt.Sprint("broken of ", duel.Connections)}, {Name: "unserved", Unit: "s", digits: 1},
	{Name: "longest stall", Unit: "s", digits: 1}, {Name: "slowest connect", Unit: "s", digits: 2},
	{Name: "idle reset after", Unit: "s", digits: 1}, {Name: "busy reset after", Unit: "s", digits: 1},
}

func duelFigures(r duel.Result) []figure {
	last := func(resets duel.Resets) figure {
		if resets.Of == 0 || resets.Count < resets.Of {
			return missing()
		}
		return figure(resets.Last.Seconds())
	}
	return []figure{
		figure(len(r.Broken)), figure(r.Unserved.Seconds()), figure(r.Stall.Seconds()), figure(r.Connect.Seconds()), last(r.Idle), last(r.Busy),
	}
}

// duelMarkdown leaves out the rows and tables that have no figure.
func duelMarkdown(sites []string, rows []row) (lines []string) {
	line := func(first string, cells []string) string {
		return "| " + first + " | " + strings.Join(cells, " | ") + " |"
	}
	for k := 0; k < len(duelColumns); k += 2 {
		a, b := duelColumns[k], duelColumns[k+1]
		var body []string
		for _, r := range rows {
			var cells []string
			for v := range slices.Chunk(r.Values, len(duelColumns)) {
				cells = append(cells, strings.Replace(v[k].text(a.digits)+" / "+v[k+1].text(b.digits), "- / -", "-", 1))
			}
			if slices.ContainsFunc(cells, func(cell string) bool { return cell != "-" }) {
				body = append(body, line(r.Name, cells))
			}
		}
		if len(body) > 0 {
			lines = append(lines, line(a.Name+" / "+b.Name+", "+b.Unit, sites), line("---", slices.Repeat([]string{"---"}, len(sites))))
			lines = append(append(lines, body...), "")
		}
	}
	return lines
}
