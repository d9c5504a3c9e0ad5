package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

// setting is one thing that commands change: its last certain value, and the values of later
// commands whose result is unknown.
type setting struct {
	sure  string
	maybe []string
	tried time.Time
	story []string // the last commands, with their results
}

// remembered is how many commands a setting's story has.
const remembered = 6

// attempt notes a command before it is sent to a node.
func (w *setting) attempt(value, by string) {
	w.maybe, w.tried = append(w.maybe, value), time.Now()
	w.tell(fmt.Sprintf("%q by %s", value, by))
}

func (w *setting) tell(what string) {
	w.story = append(w.story, time.Now().UTC().Format("15:04:05.000 ")+what)
	w.story = w.story[max(0, len(w.story)-2*remembered):]
}

// acknowledged notes that the last command succeeded.
func (w *setting) acknowledged() { w.sure, w.maybe = w.maybe[len(w.maybe)-1], nil }

// allows reports whether the value is possible now.
func (w *setting) allows(value string) bool {
	return value == w.sure || slices.Contains(w.maybe, value)
}

// lateBy is how long after its beginning a command without a result may still be carried out.
const lateBy = 2 * time.Second

// found notes the current value, which is certain from now on, unless a command may be late.
func (w *setting) found(value string) {
	if len(w.maybe) > 0 {
		if time.Since(w.tried) < lateBy {
			return
		}
		w.tell(fmt.Sprintf("found %q", value))
	}
	w.sure, w.maybe = value, nil
}

// replaced notes that a fault's own command has set the value. A command that is late may still change it.
func (w *setting) replaced(value string) {
	w.sure = value
	w.found(value)
}

// operator gives commands and remembers which of them succeeded.
type operator struct {
	*testCluster
	rand   *rand.Rand
	pins   []setting // the node to which each bucket of the web service is pinned; empty: none
	out    setting   // whether the last node is out
	turn   int       // the number of the node to ask next
	acked  int
	failed int
}

const yes, no = "out", "in"

// newOperator returns an operator who has not done anything yet.
func newOperator(f *testCluster, seed uint64) *operator {
	return &operator{testCluster: f, rand: rand.New(rand.NewPCG(seed, 1)), pins: make([]setting, buckets), out: setting{sure: no}}
}

// command gives one command to a random node.
func (p *operator) command(ctx context.Context) {
	last := p.Nodes[len(p.Nodes)-1].Name
	if p.rand.IntN(4) == 0 {
		value := []string{yes, no}[p.rand.IntN(2)]
		by := p.anyNode()
		p.out.attempt(value, by.Name)
		_, err := by.API.Wish(ctx, api.WishRequest{Node: last, Out: value == yes})
		p.count(err, &p.out)
		return
	}
	p.pin(ctx, p.rand.IntN(len(p.pins)))
}

func (p *operator) anyNode() *lab.Node { return p.Nodes[p.rand.IntN(len(p.Nodes))] }

// pin pins a bucket to a random node, or to none: never to the last node, which is taken out and in.
func (p *operator) pin(ctx context.Context, bucket int) {
	node := ""
	if i := p.rand.IntN(len(p.Nodes)); i > 0 {
		node = p.Nodes[i-1].Name
	}
	by := p.anyNode()
	p.pins[bucket].attempt(node, by.Name)
	p.count(by.API.Move(ctx, api.MoveRequest{Service: web, Buckets: fmt.Sprint(bucket), Node: node}), &p.pins[bucket])
}

// count notes the result of a command. A failed command may have worked all the same.
func (p *operator) count(err error, w *setting) {
	w.tell(fmt.Sprintf("result: %v", err))
	if err != nil {
		p.failed++
		return
	}
	p.acked++
	w.acknowledged()
}

// lost returns an error if the status contradicts a command that succeeded.
func (p *operator) lost(s api.Status) error {
	pins := make([]string, len(p.pins))
	for _, v := range s.Services {
		if v.Name != web {
			continue
		}
		for _, n := range v.Nodes {
			set, err := hashmode.ParseSet(n.Pinned, v.Buckets)
			if err != nil {
				return err
			}
			for b := range set.All() {
				pins[b] = n.Name
			}
		}
	}
	for b := range pins {
		if w := &p.pins[b]; !w.allows(pins[b]) {
			return fmt.Errorf("bucket %d is pinned to %q; the last success set %q, later commands tried %q:\n  %s", b, pins[b], w.sure, w.maybe, strings.Join(w.story, "\n  "))
		}
	}
	last := s.Nodes[len(s.Nodes)-1]
	state := map[bool]string{true: yes, false: no}[last.State == api.StateOut || last.State == api.StateDraining]
	if !p.out.allows(state) {
		return fmt.Errorf("%s is %s; the last success set %q, later commands tried %q:\n  %s", last.Name, state, p.out.sure, p.out.maybe, strings.Join(p.out.story, "\n  "))
	}
	for b := range pins {
		p.pins[b].found(pins[b])
	}
	p.out.found(state)
	return nil
}

// killLoop kills all agents at random moments while commands run. No command that succeeded may be
// lost (I5).
func killLoop(ctx context.Context, o options, out io.Writer) (err error) {
	f, err := newTestCluster(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.StartAll(); err != nil {
		return err
	}
	if err := f.awaitWhole(ctx); err != nil {
		return fmt.Errorf("%w\n%s", err, f.LogTails(endLines))
	}
	p := newOperator(f, o.seed)
	began := time.Now()
	for i := range o.kills {
		if ctx.Err() != nil {
			return nil
		}
		if err := p.round(ctx); err != nil {
			return fmt.Errorf("%w: kill %d: %w\nseed %d\n%s", errViolation, i+1, err, o.seed, f.LogTails(endLines))
		}
	}
	_, err = fmt.Fprintf(out, "all agents were killed %d times: %d commands succeeded and none of them was lost; %d failed (%.0f s)\n",
		o.kills, p.acked, p.failed, time.Since(began).Seconds())
	return err
}

// round gives commands, kills all agents meanwhile, starts them again and compares. In one of three
// cases the next round follows at once, so that it kills a cluster that is still starting.
func (p *operator) round(ctx context.Context) error {
	// Before the goroutine starts, because both use p.rand.
	wait := time.Duration(p.rand.Int64N(int64(commandFor)))
	commanding, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.commandUntil(commanding)
	}()
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
	err := p.KillAll()
	cancel()
	<-done
	if err = errors.Join(err, p.StartAll()); err != nil || p.rand.IntN(3) == 0 {
		return err
	}
	return p.compare(ctx)
}

const (
	// commandFor is the longest time for commands before all agents are killed.
	commandFor = 600 * time.Millisecond
	// commandEvery is the time between two commands.
	commandEvery = 2 * time.Millisecond
	// commandPause is that time while faults are injected.
	commandPause = 150 * time.Millisecond
)

func (p *operator) commandUntil(ctx context.Context) {
	tick := time.NewTicker(commandEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		p.command(ctx)
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// commandMeanwhile gives a command now and then until stop is called.
func (p *operator) commandMeanwhile() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lab.Wait(ctx, commandPause) == nil {
			// A command without a result may still be carried out, so its bucket gets no other one.
			if b := p.rand.IntN(len(p.pins)); len(p.pins[b].maybe) == 0 {
				limited, end := context.WithTimeout(ctx, askLimit/4)
				p.pin(limited, b)
				end()
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// compare waits until the cluster has the results of all commands that succeeded.
func (p *operator) compare(ctx context.Context) error {
	return lab.Poll(ctx, wholeLimit, func() error {
		s, err := p.status(ctx, p.Nodes[p.turn%len(p.Nodes)])
		p.turn++
		if err != nil {
			return err
		}
		if !s.Cluster.Quorum {
			return errors.New("no quorum")
		}
		for _, n := range s.Nodes {
			if !n.Alive || n.State == api.StateFailed {
				return fmt.Errorf("node %s: alive %v, %s", n.Name, n.Alive, n.State)
			}
		}
		return p.lost(s)
	})
}
