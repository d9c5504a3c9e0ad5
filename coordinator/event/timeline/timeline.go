// Package timeline turns events into the lines that people read: in `earshot events`, on the page and in the log.
//
// Programs get every event, and a move alone has four for each service and node. People get one line for each thing
// that has happened.
package timeline

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
)

const (
	// together is the longest time between the events of one moment.
	together = time.Second
	// betweenRounds is the longest pause within one move. The leader moves a share in several rounds.
	betweenRounds = 10 * time.Second
	// startTime is how long a new service may lack its checks' results and its nodes.
	startTime = 5 * time.Second
	// namesShown is how many services or nodes a line names.
	namesShown = 4
)

// A Timeline takes the events of one node in their order. The zero value is ready.
type Timeline struct {
	// sick has the faults that a line has told. Each comes both as a warning and as the event Sick.
	sick map[fault]bool
	// defined has when each service was added, and untold the warnings of its start.
	defined map[string]time.Time
	untold  map[event.Event]bool
}

type fault struct{ node, service string }

// Lines returns an event for each line of the next events. Its Node and Service may list several names.
func (t *Timeline) Lines(events []event.Event) []event.Event {
	var lines []line
	for i, e := range events {
		if t.sick == nil || e.Type == event.Start {
			*t = Timeline{sick: map[fault]bool{}, defined: map[string]time.Time{}, untold: map[event.Event]bool{}}
		}
		noNews := t.startsService(e) || t.repeats(e)
		if noNews || isStep(e) || isImplied(e, events[i+1:]) {
			continue
		}
		if len(lines) == 0 || !lines[len(lines)-1].isContinuedBy(e) {
			lines = append(lines, line{Event: e, services: map[string]part{}})
		}
		lines[len(lines)-1].add(e)
	}
	var all []event.Event
	for _, l := range lines {
		all = append(all, l.events()...)
	}
	return all
}

// startsService reports a warning that every new service has for a moment, and its end. A check that really fails is
// also the event Sick.
func (t *Timeline) startsService(e event.Event) bool {
	id := event.Event{Code: e.Code, Node: e.Node, Service: e.Service}
	usual := e.Code == warning.NoOwner.Code || e.Code == warning.CannotServe.Code
	added, isNew := t.defined[e.Service]
	switch {
	case e.Type == event.Define:
		t.defined[e.Service] = e.Time
	case e.Type == event.Remove:
		delete(t.defined, e.Service)
	case e.Type == event.Warning && usual && isNew && e.Time.Sub(added) < startTime:
		t.untold[id] = true
		return true
	case e.Type == event.Cleared && t.untold[id]:
		delete(t.untold, id)
		return true
	}
	return false
}

// repeats reports whether a line has told the beginning or the end of this fault already.
func (t *Timeline) repeats(e event.Event) bool {
	isWarning := e.Code == warning.CannotServe.Code
	f := fault{e.Node, e.Service}
	was, known := t.sick[f]
	switch {
	case e.Type == event.Sick, e.Type == event.Warning && isWarning:
		t.sick[f] = true
		return was
	case e.Type == event.Well, e.Type == event.Cleared && isWarning:
		t.sick[f] = false
		return known && !was
	}
	return false
}

// isStep reports a step of a move that its gain tells. Gains that 0.6.0 or earlier has stored do not, and have no Percent.
func isStep(e event.Event) bool {
	return e.Percent > 0 && e.Type != event.Gain
}

// impliedBy has the event that says all that an earlier one does.
var impliedBy = map[event.Type]event.Type{
	event.Back: event.Hiccup, event.Quorum: event.Lease, event.NoQuorum: event.NoLease, event.Standby: event.Active,
}

// isImplied reports whether a later event of the same moment makes an event needless.
func isImplied(e event.Event, later []event.Event) bool {
	by, may := impliedBy[e.Type]
	if !may {
		return false
	}
	for _, next := range later {
		if next.Time.Sub(e.Time) > together {
			return false
		}
		sameNode := next.Node == e.Node || next.From == e.Node
		if next.Type == by && sameNode && next.Service == e.Service {
			return true
		}
	}
	return false
}

// A line is the first of some events that differ only in their service or, for a move, in the nodes at one of its ends.
type line struct {
	event.Event
	last     time.Time
	all      part
	services map[string]part
}

// A part is what a line says of a service.
type part struct {
	from, to []string
	percent  float64
}

func (p part) with(e event.Event) part {
	return part{from: union(p.from, strings.Split(e.From, ", ")...), to: union(p.to, e.Node), percent: p.percent + e.Percent}
}

// isLike allows for the rounding of a share to whole buckets.
func (p part) isLike(other part) bool {
	return slices.Equal(p.from, other.from) && slices.Equal(p.to, other.to) && math.Abs(p.percent-other.percent) < 2
}

func union(names []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, more))))
}

func (l line) isContinuedBy(e event.Event) bool {
	if e.Type != l.Type {
		return false
	}
	pause := e.Time.Sub(l.last)
	switch e.Type {
	case event.Gain:
		both := l.all.with(e)
		fansOut := len(both.from) == 1
		fansIn := len(both.to) == 1 && !slices.Contains(both.from, "")
		haveShares := e.Percent > 0 && l.Percent > 0
		oneMove := fansOut || fansIn
		return haveShares && oneMove && pause <= betweenRounds
	case event.Sick, event.Well:
		sameFault := e.Node == l.Node && e.Reason == l.Reason
		return sameFault && pause <= together
	}
	return false
}

func (l *line) add(e event.Event) {
	l.last = e.Time
	l.all = l.all.with(e)
	l.services[e.Service] = l.services[e.Service].with(e)
}

// events has one event, unless the services have moved in different ways.
func (l line) events() (all []event.Event) {
	var parts []part
	var names [][]string
	for _, service := range slices.Sorted(maps.Keys(l.services)) {
		i := slices.IndexFunc(parts, l.services[service].isLike)
		if i < 0 {
			i = len(parts)
			parts = append(parts, l.services[service])
			names = append(names, nil)
		}
		names[i] = append(names[i], service)
	}
	for i, p := range parts {
		e := l.Event
		e.Service, e.Percent = words.Some(names[i], namesShown), p.percent
		e.From, e.Node = words.Some(p.from, namesShown), words.Some(p.to, namesShown)
		all = append(all, e)
	}
	return all
}
