package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/e2e/lab"
)

// step is one step of the demo: what happens, and what the client must notice.
type step struct {
	phase
	command string             // the earshot command, if the step is one
	words   string             // explains the step
	marks   map[string]string  // a word beside the name of a node
	do      func() error       // makes it happen
	later   func() error       // ends a hiccup
	until   func(sample) error // nil when the client's answers are as they should be
	result  func(sample) string
	lasts   time.Duration // the least time that it is shown
}

const (
	refresh = 200 * time.Millisecond // of the display
	// extra is how much longer than planned a step may take.
	extra = 6 * time.Second
	// settled is longer than the timeout of a request. So a request that a step breaks fails
	// before the next step begins.
	settled = requestTimeout + time.Second
	// hiccup is several leases, and below half of requestTimeout: TCP doubles its waits.
	hiccup = 2 * time.Second
	// fair is the least share of new connections for each of three nodes.
	fair = 0.25
)

// presentation is the running demo.
type presentation struct {
	*cluster
	show    *display
	phases  []phase
	results []string // of each phase
	begun   time.Time
}

func newPresentation(c *cluster, d *display) *presentation {
	return &presentation{cluster: c, show: d, begun: time.Now()}
}

// steps are all steps in order.
func (s *presentation) steps() []step {
	drained, leader := s.drained.Name, s.leaderNode.Name
	return []step{
		{
			name: "all nodes answer", mustNotFail: true,
			words: "Every node gets every packet. The client's address decides which one answers.",
			do:    s.startClient, until: s.answering(s.Nodes...), lasts: 4 * time.Second,
		},
		{
			name: drained + " has a hiccup", hitsOpen: true, mustNotFail: true,
			marks: map[string]string{drained: "hiccup"},
			words: fmt.Sprintf("%s freezes for %.0f s, as in a snapshot. Its open connections survive.", drained, hiccup.Seconds()),
			do:    func() error { return standStill(s.drained) },
			later: func() error { return goOn(s.drained) },
			until: s.answering(s.Nodes...), result: s.survivors, lasts: hiccup + settled,
		},
		{
			name: "earshot out " + drained, mustNotFail: true,
			command: "earshot out " + drained, marks: map[string]string{drained: "out"},
			words: "New connections go to the other nodes. Open ones stay until they end.",
			do:    func() error { return s.command("out", drained) },
			until: s.answersNothing(s.drained), result: s.lastAnswer, lasts: settled,
		},
		{
			name: "earshot in " + drained, mustNotFail: true,
			command: "earshot in " + drained,
			words:   drained + " gets a third of the new connections again.",
			do:      func() error { return s.command("in", drained) },
			until:   s.answering(s.Nodes...), result: s.firstAnswer(s.drained), lasts: settled,
		},
		{
			name: leader + " loses power", hitsOpen: true,
			marks: map[string]string{leader: "no power"},
			words: leader + " leads the cluster: the worst case. Its open connections break.",
			do:    func() error { return s.servers.CutPower(s.leaderNode) },
			until: s.othersAnswer, result: s.outage, lasts: settled,
		},
		{
			name: leader + " is back", mustNotFail: true,
			words: leader + " starts and joins the cluster. After some seconds it gets its third again.",
			do:    func() error { return s.servers.RestorePower(s.leaderNode) },
			until: s.answering(s.Nodes...), result: s.firstAnswer(s.leaderNode), lasts: settled - time.Second,
		},
	}
}

// command runs an earshot command as an operator would.
func (s *presentation) command(args ...string) error {
	_, err := s.console.Command(args...)
	return err
}

func (s *presentation) playAll(ctx context.Context) error {
	for _, step := range s.steps() {
		if err := s.playStep(ctx, step); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// playStep shows the client's answers until the step has lasted long enough and they are as they
// should be.
func (s *presentation) playStep(ctx context.Context, p step) error {
	s.show.announce(p)
	p.began = time.Now()
	s.phases, s.results = append(s.phases, p.phase), append(s.results, "")
	if err := p.do(); err != nil {
		return err
	}
	tick := time.NewTicker(refresh)
	defer tick.Stop()
	var over <-chan time.Time
	if p.later != nil {
		over = time.After(hiccup)
	}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-over:
			p.marks = nil
			if err := p.later(); err != nil {
				return err
			}
		case <-tick.C:
		}
		now := s.sample()
		if p.result != nil {
			s.results[len(s.results)-1] = p.result(now)
		}
		s.show.frame(s.frame(p, now))
		elapsed, err := time.Since(p.began), p.until(now)
		if err == nil && elapsed >= p.lasts {
			return nil
		}
		if err != nil && elapsed >= p.lasts+extra {
			return err
		}
	}
}

func (s *presentation) sample() sample {
	return sample{at: time.Now(), fresh: s.fresh.Records(), kept: s.kept.Records()}
}

// answering demands that each node answers a fair share of the new connections.
func (s *presentation) answering(nodes ...*lab.Node) func(sample) error {
	return func(now sample) error {
		for _, n := range nodes {
			if share := now.share(n.Name); share < fair {
				return fmt.Errorf("%s answers %.0f %% of the new connections", n.Name, 100*share)
			}
		}
		return nil
	}
}

// answersNothing demands that a node answers no new connection.
func (s *presentation) answersNothing(n *lab.Node) func(sample) error {
	return func(now sample) error {
		if share := now.share(n.Name); share > 0 {
			return fmt.Errorf("%s still answers %.0f %% of the new connections", n.Name, 100*share)
		}
		return nil
	}
}

// othersAnswer demands that the two other nodes answer every new connection without a wait.
func (s *presentation) othersAnswer(now sample) error {
	if !now.allPrompt() {
		return errors.New("new connections still fail or wait")
	}
	return s.answering(s.console, s.drained)(now)
}

// phaseBegan is when the current phase began.
func (s *presentation) phaseBegan() time.Time { return s.phases[len(s.phases)-1].began }

func (s *presentation) lastAnswer(now sample) string {
	return fmt.Sprintf("%s got its last new connection %s after the command; %d open ones went on",
		s.drained.Name, duration(now.lastBy(s.drained.Name, s.phaseBegan())), now.open()[s.drained.Name])
}

func (s *presentation) firstAnswer(n *lab.Node) func(sample) string {
	return func(now sample) string {
		first, ok := now.firstBy(n.Name, s.phaseBegan())
		if !ok {
			return ""
		}
		return n.Name + " got its first new connection after " + duration(first)
	}
}

func (s *presentation) survivors(now sample) string {
	now.kept = now.kept.Since(s.phaseBegan().Add(hiccup))
	return fmt.Sprintf("the others took the new connections; %d open ones went on with %s", now.open()[s.drained.Name], s.drained.Name)
}

func (s *presentation) outage(now sample) string {
	longest, resent := now.waits(s.phaseBegan())
	return fmt.Sprintf("no new connection waited longer than %s; %d sent their SYN again", duration(longest), resent)
}
