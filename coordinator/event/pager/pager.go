// Package pager decides when on_warning and on_cleared run.
//
// Routine work brings warnings for a few seconds: a new service awaits its first check, and a link flaps. Nobody should be
// woken for those. So one rule holds for all codes: on_warning runs when a warning has been in the status for [Patience],
// and on_cleared when such a warning has been gone for as long. A fault that comes again within five minutes adds up
// its times. So do the critical warnings of one service that follow each other. Deployments repeat themselves, too, so a
// warning that is not critical must add up to a minute if it has been gone for [Patience] in between. Warnings of the severity info are routine however long they last.
//
// The pager goes by the status and not by events. So it also works on a node that has never had a quorum, and each run
// has the words that an operator would see.
package pager

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
)

// Patience is longer than a flap of a link takes with its address and the nodes' TCP connections.
const Patience = 15 * time.Second

// memory is how long a fault that has not paged must be gone to be forgotten.
const memory = 5 * time.Minute

// routineShare divides the time of a warning that is not critical, once it has been gone for Patience.
const routineShare = 4

// Hooks runs the programs.
type Hooks interface {
	PagingSet() <-chan struct{}
	Page(context.Context, hook.Page)
}

// Run pages until ctx ends. watch calls its function with the status every few seconds. A node without such hooks never
// calls watch.
func Run(ctx context.Context, node string, hooks Hooks, watch func(context.Context, func(api.Status))) error {
	select {
	case <-ctx.Done():
		return nil
	case <-hooks.PagingSet():
	}
	p := pager{node: node}
	watch(ctx, func(s api.Status) {
		for _, page := range p.look(s, time.Now()) {
			hooks.Page(ctx, page)
		}
	})
	return nil
}

type pager struct {
	node     string
	faults   []*fault // in the order in which they began
	lastLook time.Time
	lastLine summary.Line // of the latest page
}

// A fault is a warning from its first appearance until it is over.
type fault struct {
	warning.Warning
	lasted    time.Duration
	earlier   time.Duration // the part of lasted before it was last gone for Patience
	came      time.Time     // when it last appeared
	goneSince time.Time     // zero while the status has it
	paged     bool
	// ofSwitchover: each one counts by itself, because maintenance moves a role there and back.
	ofSwitchover bool
}

func isSwitchover(w warning.Warning, s api.Status) bool {
	changes := func(v api.ServiceStatus) bool { return v.Name == w.Subject && summary.ChangesNode(v) }
	return w.Is(warning.NoOwner) && slices.ContainsFunc(s.Services, changes)
}

// isFailover reports that a server has failed since a service lost its active node.
func (p *pager) isFailover(noOwner *fault) bool {
	return slices.ContainsFunc(p.faults, func(f *fault) bool {
		ofServer := (f.Is(warning.CannotServe) || f.Is(warning.FailoverAtRisk)) && f.Node != ""
		return ofServer && f.Subject == noOwner.Subject && !f.came.Before(noOwner.came)
	})
}

// age is the time of a fault that counts for a page.
func (f *fault) age(now time.Time) time.Duration {
	switch {
	case f.ofSwitchover:
		return now.Sub(f.came)
	case f.Severity == warning.Critical:
		return f.lasted
	}
	return max(f.lasted-f.earlier, f.lasted/routineShare)
}

// isUnpagedOutage reports a critical fault of a service whose time still adds up.
func (f *fault) isUnpagedOutage() bool {
	return f.Severity == warning.Critical && f.Service() != "" && !f.paged && !f.ofSwitchover
}

func (f *fault) isGoneFor(d time.Duration, now time.Time) bool {
	return !f.goneSince.IsZero() && now.Sub(f.goneSince) >= d
}

// look returns the pages that are due.
func (p *pager) look(s api.Status, now time.Time) (pages []hook.Page) {
	p.note(summary.Pages(s), now)
	for _, f := range p.faults {
		if f.goneSince.IsZero() {
			f.ofSwitchover = isSwitchover(f.Warning, s) && !p.isFailover(f)
		}
	}
	p.joinOutages()
	// One fault may have ended because a worse one has begun. Then the news is the worse one.
	nextIsComing := false
	for _, f := range p.faults {
		switch {
		case f.paged, !f.goneSince.IsZero(), !p.reports(f.Warning, s):
		case f.age(now) < Patience:
			nextIsComing = true
		default:
			f.paged = true
			pages = append(pages, p.page(event.Warning, f.Warning, s, now))
		}
	}
	isOver := func(f *fault) bool {
		switch {
		case f.paged:
			return f.isGoneFor(Patience, now) && !nextIsComing
		case f.ofSwitchover:
			return f.isGoneFor(0, now)
		}
		return f.isGoneFor(memory, now)
	}
	for _, f := range p.faults {
		if f.paged && isOver(f) {
			pages = append(pages, p.page(event.Cleared, f.Warning, s, now))
		}
	}
	p.faults = slices.DeleteFunc(p.faults, isOver)
	return pages
}

// note takes in the warnings of a status. The time between two looks counts if the first has the warning, so
// that short faults are not all rounded down.
func (p *pager) note(warnings []warning.Warning, now time.Time) {
	fresh := map[warning.ID]warning.Warning{}
	for _, w := range slices.Backward(warnings) {
		fresh[w.ID()] = w
	}
	for _, f := range p.faults {
		w, present := fresh[f.ID()]
		delete(fresh, f.ID())
		if f.goneSince.IsZero() {
			f.lasted += now.Sub(p.lastLook)
		}
		switch {
		case present && f.goneSince.IsZero():
			f.Warning = w
		case present:
			if f.isGoneFor(Patience, now) {
				f.earlier = f.lasted
			}
			f.Warning, f.came, f.goneSince = w, now, time.Time{}
		case f.goneSince.IsZero():
			f.goneSince = now
		}
	}
	for _, w := range warnings {
		if _, isNew := fresh[w.ID()]; isNew {
			delete(fresh, w.ID())
			p.faults = append(p.faults, &fault{Warning: w, came: now})
		}
	}
	p.lastLook = now
}

// joinOutages gives the time of a service's critical warnings that are gone to one that is there. One outage may change
// its code and its node, as when a role goes from one failing server to the next.
func (p *pager) joinOutages() {
	current := map[string]*fault{}
	for _, f := range slices.Backward(p.faults) {
		if f.isUnpagedOutage() && f.goneSince.IsZero() {
			current[f.Service()] = f
		}
	}
	for _, f := range p.faults {
		if next := current[f.Service()]; next != nil && f.isUnpagedOutage() && !f.goneSince.IsZero() {
			next.lasted = max(next.lasted, f.lasted)
			f.lasted = 0
		}
	}
}

// reports says whether this node pages for a warning. What one node says of itself is left to that node and the leader.
// But a node whose last page has told of trouble follows all warnings, so that it can tell when all is well.
func (p *pager) reports(w warning.Warning, s api.Status) bool {
	owesAllClear := p.lastLine.Word != "" && p.lastLine.Word != summary.Healthy
	concernsAll := w.Node == "" || w.Is(warning.NodeFailed)
	isOwn := w.Node == p.node
	leads := s.Cluster.Leader == p.node
	return concernsAll || isOwn || leads || owesAllClear
}

func (p *pager) page(t event.Type, w warning.Warning, s api.Status, now time.Time) hook.Page {
	line := summary.Of(s)
	changed := line != p.lastLine
	p.lastLine = line
	return hook.Page{
		Type: t, Time: now, By: p.node, Epoch: s.Cluster.Epoch, Node: w.Node, Service: w.Service(),
		Reason: w.Text, Code: w.Code, Severity: string(w.Severity), Subject: w.Subject,
		Verdict: s.Cluster.Served, Status: line.String(), StatusChanged: changed,
	}
}
