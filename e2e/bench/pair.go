package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

const (
	// pairLimit is the time limit for each run of the pair part.
	pairLimit = 4 * time.Minute
	// pairOpen is the number of connections that are open when a dead node returns.
	pairOpen = 50
	// quickLease lets two nodes fail over about as fast as keepalived with quickAdvert.
	quickLease = 150 * time.Millisecond
)

func pairPart() part {
	return part{
		name:    "pair",
		doc:     "what clients of two nodes notice when one fails, restarts or returns",
		prepare: needKeepalived,
		run:     measurePair,
		rows:    countPairRows,
		limit:   func(o options) time.Duration { return time.Duration(o.runs+1) * pairLimit },
	}
}

// pairSite is a cluster of two nodes.
type pairSite struct{ webSite }

// settle does not wait for drains: clients keep coming, and a fault may follow a start at once.
func (s pairSite) settle(ctx context.Context) error { return s.Settle(ctx, 0) }

// restart ends a node's agent as systemd does, and starts it again; with machine, its servers, too.
func (s pairSite) restart(n *lab.Node, machine bool) error {
	if machine {
		return s.Reboot(n)
	}
	return s.Agents.Restart(n, false)
}

// pairRow has all results of one thing that happens to two nodes.
type pairRow struct {
	name                  string
	goal                  time.Duration // until the clients are answered; 0: none
	waits                 []float64     // until they were, in ms
	failed, broken, twice figure        // requests, connections and questions in all runs
	alarms                figure        // see pair.alarms
	runs                  int
}

// A pairKind is what two nodes run.
type pairKind struct {
	name  string
	lease time.Duration // 0: keepalived
}

func pairKinds() []pairKind {
	return []pairKind{
		{name: "Earshot", lease: lease},
		{name: fmt.Sprint("Earshot, lease ", quickLease), lease: quickLease},
		{name: fmt.Sprintf("keepalived, adverts every %v", quickAdvert)},
	}
}

// A pairEvent is one thing that happens to two nodes. Its name is that of its row.
type pairEvent struct {
	name    string
	happens func(p *pair, ctx context.Context, name string, leads bool) error
	leads   bool // it happens to the node that leads
}

// events are the chosen ones of a run. What takes long happens to one node alone: with Earshot to each in turn.
func (k pairKind) events(rows rowFilter, run int) (all []pairEvent) {
	type role struct {
		name  string
		leads bool
	}
	roles := []role{{name: "the node with the vote", leads: true}, {name: "the other node"}}
	if k.lease == 0 {
		roles = []role{{name: "the master", leads: true}}
	}
	for _, r := range roles {
		all = append(all,
			pairEvent{r.name + " is restarted", (*pair).restart, r.leads},
			pairEvent{r.name + " loses its power", (*pair).powerLoss, r.leads})
	}
	leads := roles[run%len(roles)].leads
	all = append(all,
		pairEvent{"one node is rebooted", (*pair).reboot, leads},
		pairEvent{"both lose their power, and one is back", (*pair).powerCut, leads},
		pairEvent{"the segment falls into halves", (*pair).halves, leads},
		pairEvent{"all CPUs are busy", (*pair).busy, leads},
		pairEvent{"one agent stalls", (*pair).stalls, leads})
	return slices.DeleteFunc(all, func(e pairEvent) bool { return !rows.has(k.name + ": " + e.name) })
}

func countPairRows(rows rowFilter) (count int) {
	for _, k := range pairKinds() {
		count += len(k.events(rows, 0))
	}
	return count
}

// pair is a cluster to which all of that happens.
type pair struct {
	*lab.Lab
	pairKind
	site   pairSite
	probes []*probe // one for each host of clients
	rows   []*pairRow
}

func measurePair(ctx context.Context, r *environment) (table, error) {
	var all []*pairRow
	var skipped []string
	for _, k := range pairKinds() {
		if len(k.events(r.rows, 0)) == 0 {
			continue
		}
		measure := r.pairEarshot
		if k.lease == 0 {
			measure = r.pairKeepalived
		}
		rows, err := measure(ctx, k)
		switch {
		case errors.Is(err, errNoKeepalived):
			skipped = append(skipped, "SKIPPED: keepalived is not installed, so there is no comparison with it.")
		case err != nil:
			return table{}, fmt.Errorf("%s: %w", k.name, err)
		}
		all = append(all, rows...)
	}
	t := pairTable(all)
	t.Notes = append(t.Notes, skipped...)
	return t, nil
}

func (r *environment) pairEarshot(ctx context.Context, k pairKind) (rows []*pairRow, err error) {
	c, err := r.clusterOf(2, k.lease, hashmode.SourceIP, 2)
	if err != nil {
		return nil, err
	}
	defer c.closeWith(&err)
	s, err := startSite(ctx, c)
	if err != nil {
		return nil, err
	}
	p := &pair{Lab: s.Lab, pairKind: k, site: pairSite{s}}
	err = p.repeat(ctx, r)
	return p.rows, err
}

func (r *environment) pairKeepalived(ctx context.Context, k pairKind) (rows []*pairRow, err error) {
	s, err := r.vrrpSite(ctx, 2, 2, quickAdvert)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	p := &pair{Lab: s.Lab, pairKind: k, site: pairSite{s}}
	err = p.repeat(ctx, r)
	return p.rows, err
}

// repeat has each chosen event happen once in each run.
func (p *pair) repeat(ctx context.Context, r *environment) error {
	for _, c := range p.Clients {
		// A client that found nobody asks for the address again at once, and not after a second.
		if err := c.Sysctl("net/ipv4/neigh/"+c.Port.Device+"/retrans_time_ms", "10"); err != nil {
			return err
		}
		one, err := newProbe(c, probeEvery, outageLimit)
		if err != nil {
			return err
		}
		defer one.close()
		p.probes = append(p.probes, one)
	}
	for i := range r.runs {
		began := time.Now()
		for _, e := range p.events(r.rows, i) {
			if err := e.happens(p, ctx, e.name, e.leads); err != nil {
				return fmt.Errorf("run %d: %s: %w", i+1, e.name, err)
			}
		}
		fmt.Fprintf(r.log, "bench: %s, run %d: %.0f s\n", p.name, i+1, time.Since(began).Seconds())
	}
	return nil
}

// row finds the row of that name, or adds one.
func (p *pair) row(what string, goal time.Duration) *pairRow {
	name := p.name + ": " + what
	i := slices.IndexFunc(p.rows, func(r *pairRow) bool { return r.name == name })
	if i < 0 {
		i = len(p.rows)
		p.rows = append(p.rows, &pairRow{name: name, goal: goal, failed: missing(), broken: missing(), twice: missing(), alarms: missing()})
	}
	p.rows[i].runs++
	return p.rows[i]
}

// add adds to a figure that may be missing.
func (f *figure) add(n int) {
	if *f != *f {
		*f = 0
	}
	*f += figure(n)
}

func (p *pair) restart(ctx context.Context, what string, leads bool) error {
	return p.orderly(ctx, leads, what, false)
}

func (p *pair) reboot(ctx context.Context, what string, leads bool) error {
	return p.orderly(ctx, leads, what, true)
}

func (p *pair) orderly(ctx context.Context, leads bool, what string, machine bool) error {
	if err := p.site.settle(ctx); err != nil {
		return err
	}
	n, _, err := p.site.chooseNode(ctx, leads)
	if err != nil {
		return err
	}
	return p.underLoad(p.row(what, 0), func() error { return errors.Join(p.site.restart(n, machine), p.site.settle(ctx)) })
}

// underLoad has clients make requests while something happens. It counts those that failed, and
// questions that both nodes answered.
func (p *pair) underLoad(r *pairRow, happens func() error) error {
	var captures []*load.Capture
	var runs []*load.Run
	for _, c := range p.Clients {
		w, err := load.StartCapture(p.Lab, c)
		if err != nil {
			return err
		}
		run, err := load.Start(c.Namespace, load.Plan{
			Kind: load.HTTP, Target: netip.AddrPortFrom(shared, 80), Sources: c.SourceList(clientCount), Rate: clientCount / len(p.Clients),
			Timeout: 2 * time.Second, // TCP repeats a lost SYN after 1 s
		})
		if err != nil {
			return errors.Join(err, w.Close())
		}
		captures, runs = append(captures, w), append(runs, run)
	}
	await := func() (err error) {
		for _, run := range runs {
			err = errors.Join(err, run.AwaitMore(clientCount/10, settleLimit))
		}
		return err
	}
	err := errors.Join(await(), happens(), await())
	for i, run := range runs {
		records, failed := run.Stop()
		answers, unknown := captures[i].Answers(load.TCP)
		r.failed.add(len(records.Failed()))
		r.twice.add(len(answers.Twice))
		err = errors.Join(err, failed, unknown, captures[i].Close())
	}
	return err
}

// powerLoss has a node lose its power and return.
func (p *pair) powerLoss(ctx context.Context, what string, leads bool) error {
	n, clients, err := chooseVictim(ctx, p.site, p.probes[0], leads)
	if err != nil {
		return err
	}
	limit := 12 * p.lease / 10
	if leads { // it has the only vote, and the other node makes sure that it is gone
		limit = 19 * p.lease / 10
	}
	r := p.row(what, limit)
	_, took, err := timeOutage(ctx, p.site, p.probes[0], n, clients)
	r.waits = append(r.waits, milliseconds(took))
	return errors.Join(err, p.comesBack(ctx, r, n))
}

// comesBack starts a node that had lost its power. It counts connections to the other one that break.
func (p *pair) comesBack(ctx context.Context, r *pairRow, n *lab.Node) error {
	client := p.site.client()
	run, err := load.Start(client.Namespace, load.Plan{
		Kind: load.KeepAlive, Target: netip.AddrPortFrom(shared, 80), Sources: client.SourceList(pairOpen), Rate: 10 * pairOpen,
	})
	if err != nil {
		return err
	}
	err = errors.Join(run.Await(2*pairOpen, settleLimit), p.site.PowerOn(n), p.site.settle(ctx))
	records, failed := run.Stop()
	r.broken.add(len(records.Failed()))
	return errors.Join(err, failed)
}

// powerCut has both nodes lose their power. One is back long before the other.
func (p *pair) powerCut(ctx context.Context, what string, leads bool) error {
	first, clients, err := chooseVictim(ctx, p.site, p.probes[0], leads)
	if err != nil {
		return err
	}
	last := p.Nodes[0]
	if first == last {
		last = p.Nodes[1]
	}
	more, err := p.site.clientsOf(ctx, p.site.client(), last)
	if err != nil {
		return err
	}
	if err := p.site.PowerOff(p.Nodes...); err != nil {
		return err
	}
	r := p.row(what, 2*time.Second)
	if err := p.site.PowerOn(first); err != nil {
		return err
	}
	took, err := p.probes[0].allAnswered(ctx, append(clients, more...), p.site.Booted(first))
	r.waits = append(r.waits, milliseconds(took))
	return errors.Join(err, p.comesBack(ctx, r, last))
}

// halves has the segment fall into two, each with a node and half of the clients, and joins them again.
func (p *pair) halves(ctx context.Context, what string, _ bool) error {
	if err := p.site.settle(ctx); err != nil {
		return err
	}
	var lost [2][]netip.Addr // the clients in each half whose node is in the other one
	for i, c := range p.Clients {
		var err error
		if lost[i], err = p.site.clientsOf(ctx, c, p.Nodes[1-i]); err != nil {
			return err
		}
	}
	r := p.row(what, 19*p.lease/10)
	err := p.underLoad(r, func() error {
		began := time.Now()
		for i, n := range p.Nodes {
			if err := errors.Join(p.Sever(n.Port, p.Clients[1-i].Port)); err != nil {
				return err
			}
		}
		if err := errors.Join(p.Sever(p.Nodes[0].Port, p.Nodes[1].Port), p.Sever(p.Clients[0].Port, p.Clients[1].Port)); err != nil {
			return err
		}
		second := make(chan error, 1)
		var took [2]time.Duration
		go func() {
			var err error
			took[1], err = p.probes[1].allAnswered(ctx, lost[1], began)
			second <- err
		}()
		var err error
		took[0], err = p.probes[0].allAnswered(ctx, lost[0], began)
		err = errors.Join(err, <-second)
		r.waits = append(r.waits, milliseconds(max(took[0], took[1])))
		return err
	})
	if err != nil {
		return err
	}
	return p.underLoad(p.row("the halves are joined", 0), func() error { return errors.Join(p.Heal(), p.site.settle(ctx)) })
}

func pairTable(rows []*pairRow) table {
	t := table{
		Columns: []column{
			{Name: "answered after, median", Unit: "ms"}, {Name: "p90", Unit: "ms"}, {Name: "max", Unit: "ms"}, {Name: "goal", Unit: "ms"},
			{Name: "requests failed"}, {Name: "connections broken"}, {Name: "answered twice"}, {Name: "false alarms"}, {Name: "runs"},
		},
		Notes: []string{
			fmt.Sprintf("Answered after: from the fault, or from the start of the node's agent, until the last of up to %d clients got an answer to its echo request. Each asks every %v.", 2*probed, probeEvery),
			fmt.Sprintf("Requests failed, answered twice: of %d new connections a second, in all runs. A restart and an upgrade are the same to clients.", clientCount),
			fmt.Sprintf("Connections broken: of %d to the node that was left, when the other one returned.", pairOpen),
			"One node: with Earshot the one with the vote and the other one in turn, with keepalived the master.",
			fmt.Sprintf("False alarms: leases that were lost, or takeovers of keepalived, in all runs. In each, %d processes for each CPU compute for %v, and an agent stalls %d times for %v.", busyPerCPU, busyFor, stallCount, stallLength),
			"Earshot has a lease of 300 ms, unless a row says otherwise. With keepalived's default, adverts of 1 s, a power loss takes ten times as long: see the failover part.",
		},
	}
	for _, r := range rows {
		v := []figure{missing(), missing(), missing(), missing()}
		if len(r.waits) > 0 {
			v = []figure{figure(median(r.waits)), figure(quantileOf(r.waits, 0.9)), figure(slices.Max(r.waits)), missing()}
			if r.goal > 0 {
				v[3] = figure(milliseconds(r.goal))
			}
		}
		t.Rows = append(t.Rows, row{Name: r.name, Samples: r.waits, Values: append(v, r.failed, r.broken, r.twice, r.alarms, figure(r.runs))})
	}
	return t
}
