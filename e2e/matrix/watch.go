package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/e2e/lab"
)

const (
	// pageTime is how long after its bound a fault must have paged: the pager's 15 s, and 5 s between two of its looks
	// at each end.
	pageTime = 25 * time.Second
	// betweenLooks is the pause while a site has not settled.
	betweenLooks = 3 * time.Second
	// slowBound is that of a check whose cure the lab does not wait out.
	slowBound = 20 * time.Second
)

// watch lets a step take its time, and looks at the site.
func (p *play) watch(ctx context.Context, s step, ph *phase) error {
	if s.watch == noLook {
		return p.waitUntil(ctx, ph.Changed+s.least)
	}
	if s.watch == untilSettled {
		if err := p.waitUntil(ctx, ph.Changed+s.least); err != nil {
			return err
		}
	}
	if err := p.awaitBound(ctx, s, *ph); err != nil {
		return err
	}
	for {
		l, err := p.look(ctx)
		ph.Looks = append(ph.Looks, l)
		if err != nil || s.watch == oneLook {
			return errors.Join(err, p.waitUntil(ctx, ph.Changed+s.least))
		}
		if p.hasSettled(l, *ph) || l.From > ph.Changed+s.bound+pageTime {
			return nil
		}
		if err := p.waitUntil(ctx, p.now()+betweenLooks); err != nil {
			return err
		}
	}
}

// awaitBound returns early if busy clients have failed, and a slow check has cured that.
func (p *play) awaitBound(ctx context.Context, s step, ph phase) error {
	for end := ph.Changed + s.bound; p.now() < end; {
		if err := p.waitUntil(ctx, min(end, p.now()+time.Second)); err != nil {
			return err
		}
		if s.bound < slowBound {
			continue
		}
		p.observe()
		lately := p.now() - 2*patience
		if p.record.failures(ph.From, lately) > 0 && p.record.failures(lately, p.now()) == 0 {
			return nil
		}
	}
	return nil
}

// hasSettled reports that a further look would tell the judge nothing new.
func (p *play) hasSettled(l look, ph phase) bool {
	alarms := slices.ContainsFunc(l.Statuses, func(s status) bool { return s.saysOutage() && p.world.isInformed(s.Node) })
	if p.record.failsIn(l) {
		hasTold := alarms && p.record.pagedIn(ph.From, p.now())
		return !p.world.someoneMayServe("") && (hasTold || !p.world.canPage())
	}
	// A harmless event that stays may page, or cost a node its clients, long after its bound.
	if p.cell.isHarmless() && p.cell.stays() && p.cell.Follows == nothing {
		return false
	}
	// A warning that stays would page.
	warns := slices.ContainsFunc(l.Statuses, func(s status) bool { return !p.record.isAsAtFirst(s) })
	return !alarms && (!warns || !p.cell.isRoutine())
}

func (p *play) look(ctx context.Context) (l look, err error) {
	l.From = p.now()
	if p.cell.Rate == rare {
		visit, cancel := context.WithTimeout(ctx, lookTime)
		defer cancel()
		p.clients.come(visit)
	} else {
		err = p.waitUntil(ctx, l.From+lookTime)
	}
	l.To = l.From + lookTime
	err = errors.Join(err, p.clients.awaitResults(ctx))
	p.observe()
	if !p.record.failsIn(l) {
		p.sessions.renew()
	}
	l.Statuses = p.statuses()
	p.noteRoles(ctx)
	return l, err
}

// statuses saves CPU time where it can, because each command has all agents count their flows.
func (p *play) statuses() []status {
	asked := slices.DeleteFunc(slices.Clone(p.Nodes), func(n *lab.Node) bool { return !p.world.answers(n.Name) })
	if len(p.record.Phases) == 0 {
		asked = asked[:1]
	}
	all := make([]status, len(asked))
	var asking sync.WaitGroup
	for i, n := range asked {
		asking.Go(func() { all[i] = statusOf(n, i == 0) })
	}
	asking.Wait()
	return all
}

// statusOf takes the line from --nagios, unless both commands are to run. A command that fails says nothing.
func statusOf(n *lab.Node, both bool) status {
	s := status{Node: n.Name, Nagios: noNagios}
	if r, _ := n.Run("status", "--nagios"); strings.HasPrefix(r.Stdout, "EARSHOT ") {
		s.Nagios = r.Code
		_, s.Line, _ = strings.Cut(strings.TrimSpace(r.Stdout), " - ")
	}
	if both || s.Nagios == noNagios {
		r, _ := n.Run("status")
		s.Line, _, _ = strings.Cut(r.Stdout, "\n")
	}
	return s
}

// noteRoles asks the first node that has a quorum.
func (p *play) noteRoles(ctx context.Context) {
	for _, n := range p.Nodes {
		if !p.world.answers(n.Name) || p.world.effectOn(n.Name).has(noPeers) {
			continue
		}
		s, err := n.API.StatusWithoutFlows(ctx)
		if err == nil && s.Cluster.Quorum && len(s.Services) > 0 {
			p.leader = s.Cluster.Leader
			p.active = s.Services[0].ActiveNode
			p.record.Unicast = p.record.Unicast || s.Services[0].MACMode == "unicast"
			return
		}
	}
}
