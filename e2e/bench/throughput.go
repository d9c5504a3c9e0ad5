package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

const (
	rounds      = 15
	connections = 64
	warmup      = 200 * time.Millisecond
	span        = time.Second
)

func throughputPart() part {
	return part{
		name:    "throughput",
		doc:     "requests/s through the virtual IP, to one node and through HAProxy",
		prepare: func(log io.Writer) { needServers(log); needRuleTools(log) },
		run:     measureThroughput,
	}
}

// way is one way from the client to a server.
type way struct {
	name   string
	client *lab.Client
	target netip.AddrPort
	from   []netip.Addr // one connection from each
}

// The names of the ways. The table compares all of them with wayDirect and wayHAProxy.
const (
	wayShared  = "virtual IP"
	wayDirect  = "direct to a node"
	wayHAProxy = "through HAProxy"
	wayLeast   = "least rules, no Earshot"
)

func measureThroughput(ctx context.Context, r *environment) (t table, err error) {
	c, err := r.cluster(hashmode.SourceIPSourcePort, 1, "tcp/80")
	if err != nil {
		return table{}, err
	}
	defer c.closeWith(&err)
	server, err := c.serve(ctx)
	if err != nil {
		return table{}, err
	}
	if _, err := c.form(ctx); err != nil {
		return table{}, err
	}
	client := c.Clients[0]
	ways := []way{
		{wayDirect, client, netip.AddrPortFrom(c.Nodes[0].Port.Addr, 80), client.SourceList(connections)},
		{wayShared, client, netip.AddrPortFrom(shared, 80), client.SourceList(connections)},
	}
	notes := []string{
		fmt.Sprintf("Median of %d rounds of %v with %d connections. Ratios are calculated for each round.", rounds, span, connections),
		"Web server on every node: " + server + ". The client, the nodes and HAProxy share this machine's processors.",
	}
	for _, build := range []func(context.Context) (*rival, error){r.balanced, r.leastRules} {
		other, missing := build(ctx)
		if errors.Is(missing, errNoBalancer) || errors.Is(missing, errNoRules) {
			notes = append(notes, "SKIPPED "+missing.Error())
			continue
		}
		if missing != nil {
			return table{}, missing
		}
		defer other.closeWith(&err)
		ways, notes = append(ways, other.way), append(notes, other.note)
	}
	all, err := compare(ctx, ways)
	if err != nil {
		return table{}, err
	}
	t = throughputTable(ways, all)
	t.Notes = append(notes, t.Notes...)
	return t, nil
}

// results has the rounds' results by kind of connection (keepalive or not) and way.
type results map[bool]map[string][]answers

// compare runs the rounds. Each begins with another way.
func compare(ctx context.Context, ways []way) (results, error) {
	all := results{true: {}, false: {}}
	for round := range rounds {
		for _, keepalive := range []bool{true, false} {
			for i := range ways {
				w := ways[(i+round)%len(ways)]
				a, err := askBy(ctx, w, keepalive)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", w.name, err)
				}
				all[keepalive][w.name] = append(all[keepalive][w.name], a)
			}
		}
	}
	return all, nil
}

// askBy runs the load client once.
func askBy(ctx context.Context, w way, keepalive bool) (answers, error) {
	return askTask{Target: w.target, Sources: w.from, Keepalive: keepalive, Warmup: warmup, Span: span}.playOn(ctx, w.client)
}

// perSecond returns the requests per second of each round.
func perSecond(rounds []answers) []float64 {
	var rates []float64
	for _, a := range rounds {
		rates = append(rates, float64(a.Requests)/a.Span.Seconds())
	}
	return rates
}

// ratio returns the median of the rounds' ratios, or a missing figure.
func ratio(a, b []float64) figure {
	if len(a) != len(b) {
		return missing()
	}
	var ratios []float64
	for i := range a {
		ratios = append(ratios, a[i]/b[i])
	}
	return figure(median(ratios))
}

func kindOf(keepalive bool) string {
	if keepalive {
		return "keepalive"
	}
	return "closing"
}

func throughputTable(ways []way, all results) table {
	t := table{Columns: []column{
		{Name: "÷ direct", digits: 2}, {Name: "÷ HAProxy", digits: 2},
		{Name: "requests/s"}, {Name: "min"}, {Name: "max"},
		{Name: "p50", Unit: "ms", digits: 2}, {Name: "p99", Unit: "ms", digits: 2}, {Name: "failed"},
	}}
	for _, keepalive := range []bool{true, false} {
		kind := kindOf(keepalive)
		direct, haproxy := perSecond(all[keepalive][wayDirect]), perSecond(all[keepalive][wayHAProxy])
		for _, w := range ways {
			list := all[keepalive][w.name]
			rates := perSecond(list)
			values := []figure{
				ratio(rates, direct), ratio(rates, haproxy),
				figure(median(rates)), figure(slices.Min(rates)), figure(slices.Max(rates)),
			}
			t.Rows = append(t.Rows, row{
				Name: kind + ", " + w.name, Samples: rates, Values: append(values, latencies(list)...),
			})
			t.Notes = append(t.Notes, failureNotes(kind+", "+w.name, list)...)
		}
		t.Notes = append(t.Notes, fmt.Sprintf("%s, %s: answered by %s.", kind, wayShared, spread(all[keepalive][wayShared])))
	}
	return t
}

// latencies returns the medians of the rounds' quantiles, and the number of failures.
func latencies(list []answers) []figure {
	var p50, p99 []float64
	failed := 0
	for _, a := range list {
		p50, p99 = append(p50, milliseconds(a.P50)), append(p99, milliseconds(a.P99))
		failed += a.Failed
	}
	return []figure{figure(median(p50)), figure(median(p99)), figure(failed)}
}

func failureNotes(name string, list []answers) []string {
	for _, a := range list {
		if a.Failed > 0 {
			return []string{name + " had failures, such as: " + a.Error}
		}
	}
	return nil
}

// spread lists the share that each node answered.
func spread(list []answers) string {
	total, nodes := 0, map[string]int{}
	for _, a := range list {
		total += a.Requests
		for node, n := range a.Nodes {
			nodes[node] += n
		}
	}
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, fmt.Sprintf("%s %.0f %%", node, 100*float64(nodes[node])/float64(total)))
	}
	return strings.Join(parts, ", ")
}
