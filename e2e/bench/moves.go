package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	moveRounds = 2   // how often each node is taken out and brought back
	moveNews   = 300 // new connections per second
	moveOpen   = 20  // open flows of each kind
	// moveWindow is the time after each command that counts as "while buckets move".
	moveWindow = time.Second
	moveLate   = 200 * time.Millisecond
	moveLimit  = 30 * time.Second
	movesLease = time.Second
	talkPort   = 22
	echoPort   = 7000
)

func movesPart() part {
	return part{
		name:    "moves",
		doc:     "what clients notice when nodes are taken out and brought back",
		prepare: func(log io.Writer) { needLatestRelease(log); needBalancer(log) },
		run:     measureMoves,
		limit:   func(options) time.Duration { return 6 * time.Minute },
	}
}

// A mover is a cluster whose nodes can be taken out and brought back.
type mover interface {
	start(context.Context, *lab.Lab) error
	// target is the address for clients.
	target() netip.Addr
	// move takes a node out or brings it back, and returns when that is finished.
	move(ctx context.Context, node int, in bool) error
	// datagrams reports whether the cluster serves UDP.
	datagrams() bool
	close() error
}

func measureMoves(ctx context.Context, r *environment) (table, error) {
	notes := []string{
		fmt.Sprintf("Each of %d nodes is taken out and brought back %d times. Meanwhile clients open %d new connections a second, and keep %d flows of each kind open: busy and idle HTTP, WebSocket, interactive, download, half-closed, UDP.", nodes, moveRounds, moveNews, moveOpen),
		fmt.Sprintf("Connect: from the SYN to the SYN-ACK by the client's kernel, or from the first SYN by the client's clock if it was repeated. For connections that began within %v after a command.", moveWindow),
		fmt.Sprintf("To open: the time from the moment when the former owner accepts no new flow of a bucket until the new owner accepts all, read from their kernels. For most of it, about a lease of %v, the new owner accepts flows after it has asked the former one. Unqueued: the part in which no node even queued packets.", movesLease),
		"At once: the same rules without agents. The sets of buckets are changed on one node after the other, as CLUSTERIP and Pacemaker's IPaddr2 do. There is no drain, and no node asks another.",
		"HAProxy: one more host in front, in TCP mode, with `set server … state drain` and `ready`. A connect ends at that host. It does not serve UDP. Its own failure is not measured.",
		"SYN again: SYNs that the client had to repeat. Twice: questions that two nodes answered, or one node in two ways. Both are counted on the client's wire.",
	}
	agents := func() (mover, error) { return &earshotMover{}, nil }
	ways := []struct {
		name string
		in   *environment
		make func() (mover, error)
	}{
		{"Earshot, out and in", r, agents},
		{released + ", out and in", r.latestRelease(), agents},
		{"at once, as CLUSTERIP", r, func() (mover, error) { return &switchMover{}, nil }},
		{"HAProxy, drain and ready", r, newProxyMover},
	}
	var all []moveResult
	for _, w := range ways {
		if w.in == nil {
			continue
		}
		m, err := w.make()
		if errors.Is(err, errNoBalancer) {
			notes = append(notes, "SKIPPED: HAProxy is not installed, so there is no comparison with it.")
			continue
		}
		if err != nil {
			return table{}, err
		}
		n, err := w.in.moveAll(ctx, m)
		if err != nil {
			return table{}, fmt.Errorf("%s: %w", w.name, err)
		}
		n.name = w.name
		all = append(all, n)
		fmt.Fprintf(r.log, "bench: %s: %s; %s\n", w.name, n.brief(), n.precision)
		for _, why := range n.why[:min(len(n.why), 5)] {
			fmt.Fprintf(r.log, "bench: answered twice: %s\n", why)
		}
	}
	t := movesTable(all)
	t.Notes = notes
	return t, nil
}

func (r *environment) moveAll(ctx context.Context, m mover) (n moveResult, err error) {
	l, err := r.movesLab()
	if err != nil {
		return n, err
	}
	defer func() { err = errors.Join(err, m.close(), l.Close()) }()
	servers := load.NewServers(load.Service{HTTP: []string{":80"}, UDP: []string{":7000"}, Talk: []string{":22"}})
	if err := servers.Start(l.Nodes...); err != nil {
		return n, err
	}
	kernels, err := kernelwatch.Listen(l.Nodes)
	if err != nil {
		return n, err
	}
	defer kernels.Close()
	if err := m.start(ctx, l); err != nil {
		return n, err
	}
	wire, err := load.StartCapture(l, l.Clients[0])
	if err != nil {
		return n, err
	}
	defer func() { err = errors.Join(err, wire.Close()) }()
	c, err := startMoveClients(l.Clients[0], m)
	if err != nil {
		return n, err
	}
	begun, err := kernels.CatchUp(ctx)
	if err != nil {
		return n, err
	}
	var commands []time.Time
	for i := range moveRounds * nodes * 2 {
		commands = append(commands, time.Now())
		if err := m.move(ctx, i/2%nodes, i%2 == 1); err != nil {
			return n, err
		}
		if err := c.news.AwaitMore(moveNews, moveLimit); err != nil {
			return n, err
		}
	}
	n, err = c.stop(wire, commands)
	if err != nil {
		return n, err
	}
	return n, n.handoffs(ctx, kernels, begun)
}

// handoffs notes how long each bucket was without an owner when it moved.
func (n *moveResult) handoffs(ctx context.Context, kernels *kernelwatch.Monitor, since kernelwatch.Moment) error {
	if _, err := kernels.CatchUp(ctx); err != nil {
		return err
	}
	r, places := kernels.Copy()
	for _, h := range r.Handoffs(places) {
		if h.At >= since {
			n.gaps, n.unqueued = append(n.gaps, milliseconds(h.Gap)), append(n.unqueued, milliseconds(h.Unqueued))
		}
	}
	n.precision = kernels.Precision()
	return nil
}

// moveResult has the figures of one way.
type moveResult struct {
	name                               string
	opened, broken, refused, reset     int // TCP
	timeouts, late, again, twice       int
	flows, flowsMoved, unanswered, udp int // UDP
	connects                           []float64
	hasUDP                             bool
	gaps, unqueued                     []float64 // for each bucket that moved, in ms
	precision                          string
	why                                []string // describes the questions that were answered twice
}

func (n moveResult) brief() string {
	return fmt.Sprintf("%d opened, %d refused, %d reset, %d open ones broken, %d UDP flows moved, %d answered twice",
		n.opened, n.refused, n.reset, n.broken, n.flowsMoved, n.twice)
}

func movesTable(all []moveResult) table {
	t := table{Columns: []column{
		{Name: "new TCP"}, {Name: "refused"}, {Name: "reset"}, {Name: "no answer"}, {Name: "SYN again"},
		{Name: fmt.Sprintf("> %d ms", moveLate.Milliseconds())}, {Name: "open TCP"}, {Name: "broken"},
		{Name: "UDP flows"}, {Name: "moved"}, {Name: "datagrams lost"}, {Name: "twice"},
		{Name: "connect p50", Unit: "ms", digits: 1}, {Name: "p99", Unit: "ms", digits: 1}, {Name: "max", Unit: "ms", digits: 1},
		{Name: "moves"}, {Name: "unqueued p50", Unit: "ms", digits: 1}, {Name: "p99", Unit: "ms", digits: 1},
		{Name: "to open p50", Unit: "ms", digits: 1}, {Name: "p99", Unit: "ms", digits: 1},
		{Name: "p50", Unit: "leases", digits: 2}, {Name: "p99", Unit: "leases", digits: 2},
	}}
	for _, n := range all {
		flows, moved, lost := missing(), missing(), missing()
		if n.hasUDP {
			flows, moved, lost = figure(n.flows), figure(n.flowsMoved), figure(n.unanswered)
		}
		values := []figure{
			figure(n.opened), figure(n.refused), figure(n.reset), figure(n.timeouts), figure(n.again), figure(n.late),
			figure(6 * moveOpen), figure(n.broken), flows, moved, lost, figure(n.twice),
			figure(quantileOf(n.connects, 0.5)), figure(quantileOf(n.connects, 0.99)), figure(quantileOf(n.connects, 1)),
		}
		t.Rows = append(t.Rows, row{Name: n.name, Values: append(values, n.gapFigures()...)})
	}
	return t
}

// gapFigures are the columns about the time without an owner. They are missing if no bucket moves.
func (n moveResult) gapFigures() []figure {
	if len(n.gaps) == 0 {
		return slices.Repeat([]figure{missing()}, 7)
	}
	leases := milliseconds(movesLease)
	half, most := quantileOf(n.gaps, 0.5), quantileOf(n.gaps, 0.99)
	return []figure{
		figure(len(n.gaps)), figure(quantileOf(n.unqueued, 0.5)), figure(quantileOf(n.unqueued, 0.99)),
		figure(half), figure(most), figure(half / leases), figure(most / leases),
	}
}
