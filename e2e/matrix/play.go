package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"earshot/e2e/internal/fault"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// pollEvery is slower than lab.Poll, because many cells share the machine.
const pollEvery = 100 * time.Millisecond

// A play takes the steps of one cell.
type play struct {
	*stage
	zero     time.Time
	clients  *clients
	sessions *sessions
	record   record
	world    world
	repair   fault.End
	// leader and active are the nodes that a status has last named.
	leader, active string
}

// playCell returns an error if the lab cannot do its part, or ctx ends.
func playCell(ctx context.Context, c cell, bin string) (r record, logs string, err error) {
	s, err := newStage(ctx, c, bin)
	if lacks, is := errors.AsType[notWholeError](err); is && ctx.Err() == nil {
		return record{Cell: c.String(), NotWhole: lacks.Error()}, "", nil
	}
	if err != nil {
		return r, "", err
	}
	p := newPlay(s)
	err = p.run(ctx)
	logs = s.LogTails(1000)
	err = errors.Join(err, s.close())
	switch {
	case ctx.Err() != nil:
		return r, "", context.Cause(ctx)
	case errors.Is(err, site.ErrEnded):
		p.record.Error = err.Error()
	case err != nil:
		return r, "", fmt.Errorf("%w%s", err, logs)
	}
	return p.record, logs, nil
}

func newPlay(s *stage) *play {
	p := &play{stage: s, zero: time.Now()}
	p.clients = &clients{host: s.host, sources: s.sources, protocol: s.cell.protocol(), port: s.Port, zero: p.zero, waiting: map[time.Time]bool{}}
	p.sessions = &sessions{clients: p.clients, busy: s.cell.Rate == busy}
	p.record = record{Cell: s.cell.String(), Serving: names(s.Serving())}
	if s.Witness {
		p.record.Witness = s.Nodes[len(s.Nodes)-1].Name
	}
	p.leader = s.leader
	p.world = world{cell: s.cell, serving: p.record.Serving, witness: p.record.Witness}
	s.hooks.begin(p.zero)
	return p
}

func names(nodes []*lab.Node) []string {
	return namesOf(nodes, func(n *lab.Node) string { return n.Name })
}

func (p *play) now() time.Duration { return since(p.zero) }

func (p *play) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx) // also ends the guests of a fault that stays
	defer cancel()
	traffic, stopTraffic := context.WithCancel(ctx)
	var working sync.WaitGroup
	if p.cell.Rate == busy {
		working.Go(func() { p.clients.come(traffic) })
		working.Go(func() { p.sessions.keepBusy(traffic) })
	}
	err := p.takeAll(ctx)
	p.record.Sessions = p.sessions.finish(ctx)
	stopTraffic()
	working.Wait()
	p.observe()
	return err
}

func (p *play) takeAll(ctx context.Context) error {
	for _, s := range p.cell.script() {
		if err := p.take(ctx, s); err != nil {
			return err
		}
	}
	return p.awaitResets(ctx)
}

func (p *play) observe() {
	p.record.Attempts = p.clients.seen()
	p.record.Hooks = p.hooks.seen()
}

func (p *play) take(ctx context.Context, s step) error {
	ph := phase{From: p.now(), Leader: p.leader}
	err := p.changeAndWatch(ctx, s, &ph)
	ph.To = p.now()
	p.record.Phases = append(p.record.Phases, ph)
	if err != nil {
		return fmt.Errorf("step %s: %w", s.kind, err)
	}
	if s.kind == calm && p.record.failures(0, ph.To) > 0 {
		return errors.New("clients fail")
	}
	return nil
}

func (p *play) changeAndWatch(ctx context.Context, s step, ph *phase) (err error) {
	nodes := p.nodesOf(s.kind)
	ph.Nodes = names(nodes)
	ph.Refusal, err = p.change(ctx, s.kind, nodes)
	before := p.world
	p.world = p.world.after(s.kind, *ph)
	err = errors.Join(err, p.moveGateway(before))
	ph.Changed = p.now()
	if err != nil {
		return err
	}
	return p.watch(ctx, s, ph)
}

// nodesOf chooses the nodes of a step.
func (p *play) nodesOf(kind string) []*lab.Node {
	switch kind {
	case calm:
		return nil
	case out, death, serverDeath:
		return []*lab.Node{p.healthyNode()}
	case move:
		return []*lab.Node{p.targetOfMove()}
	}
	return p.hit
}

// healthyNode is a node that the event has spared, and the active one if possible. After an event that has hit all, any will do.
func (p *play) healthyNode() *lab.Node {
	spared := slices.DeleteFunc(slices.Clone(p.Serving()), func(n *lab.Node) bool { return slices.Contains(p.hit, n) })
	if len(spared) == 0 {
		spared = p.Serving()
	}
	return spared[max(0, slices.Index(names(spared), p.active))]
}

// targetOfMove is the node that the event has hit, unless that is active already.
func (p *play) targetOfMove() *lab.Node {
	candidates := slices.Concat(p.hit[:1], p.Serving())
	return candidates[slices.IndexFunc(candidates, func(n *lab.Node) bool { return n.Name != p.active })]
}

func (p *play) change(ctx context.Context, kind string, nodes []*lab.Node) (refusal string, err error) {
	switch kind {
	case begins:
		if !p.cell.event().atSetUp {
			p.repair, err = p.cell.event().fault(ctx, p.Site, nodes...)
		}
	case boots:
		p.repair, err = p.cell.event().fault(ctx, p.Site, nodes...)
		err = errors.Join(err, site.Each(nodes, p.PowerOn))
	case ends:
		err = p.repair()
	case powersOff, death:
		err = p.PowerOff(nodes...)
	case serverDeath:
		err = p.SetTrouble(nodes[0], site.Trouble{Dead: true, SideIsDead: p.cell.Shape == secondPort})
	case out:
		refusal = command(nodes[0], "out")
	case move:
		args := []string{"move", serviceName, "0-1023", nodes[0].Name}
		if p.cell.service().oneActive {
			args = slices.Delete(args, 2, 3)
		}
		refusal = command(p.healthyNode(), args...)
	}
	return refusal, err
}

func command(n *lab.Node, args ...string) (refusal string) {
	if _, err := n.Command(args...); err != nil {
		return err.Error()
	}
	return ""
}

// moveGateway switches a guest gateway off and on with its host.
func (p *play) moveGateway(before world) error {
	switch {
	case p.world.hostIsOff() == before.hostIsOff():
		return nil
	case p.world.hostIsOff():
		return p.Gateway.Port.Unplug()
	}
	return p.Gateway.Port.Replug()
}

// awaitResets waits until the connections of a node that is off must be reset.
func (p *play) awaitResets(ctx context.Context) error {
	for _, n := range p.record.Serving {
		isOpen := p.sessions.has(func(c *connection) bool { return c.Node == n })
		if isOpen && p.world.effectOn(n).has(off) {
			if err := p.waitUntil(ctx, p.world.since[n]+p.cell.resetBound()); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitUntil does the job of systemd meanwhile.
func (p *play) waitUntil(ctx context.Context, t time.Duration) error {
	for p.now() < t {
		if err := p.Revive(ctx); err != nil {
			return err
		}
		due := min(t, p.now()+pollEvery)
		if err := lab.Wait(ctx, due-p.now()); err != nil {
			return err
		}
		p.record.Lag = max(p.record.Lag, p.now()-due)
	}
	return nil
}
