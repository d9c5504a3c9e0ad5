package main

import (
	"slices"
	"time"
)

// The kinds of step. What follows an event is one, too: out, move, death or serverDeath.
const (
	calm      = "calm"
	begins    = "begins"
	ends      = "ends"
	powersOff = "powers-off"
	boots     = "boots" // the event begins, and its nodes boot
)

// A step changes the site once.
type step struct {
	kind string
	// bound is the time from the change until clients must be served.
	bound time.Duration
	// least is how long the step takes at least.
	least time.Duration
	watch watch
}

// A watch says how long the lab looks at clients and status after the bound.
type watch int

const (
	noLook watch = iota
	oneLook
	// untilSettled goes on while clients fail or the status says so, for long enough to be paged.
	untilSettled
)

const (
	// probation is the time in which a node that returns gets its share: `mature`, and the rounds of the moves.
	probation = 8 * time.Second
	// formation is the age at which a cluster has formed. In 0.8.0, a younger one trusts the routes of its nodes.
	formation = 7 * time.Second
	// hookTime is how long the server that on_role has started takes to pass its check.
	hookTime = 3 * time.Second
	// switchover is the bound of a planned move.
	switchover = time.Second

	// An event that repeats is too short for a page, and is gone for longer than the pager's 15 s.
	repeatedFor = 10 * time.Second
	goneFor     = 17 * time.Second
	// longestRepeated keeps the slowest checks out of such a cell, which would take six minutes.
	longestRepeated = time.Minute
)

// bound is the time in which the cell's event must be cured.
func (c cell) bound() time.Duration { return c.event().bound(c) + c.takeover() }

// takeover is what a service adds to a bound.
func (c cell) takeover() (d time.Duration) {
	s := c.service()
	if s.oneActive {
		d += s.grace
	}
	if s.byHook {
		d += hookTime
	}
	return d
}

func (c cell) script() []step {
	recovery := longestOfI2 + c.takeover()
	over := step{kind: ends, bound: recovery, least: probation, watch: untilSettled}
	if c.Shape == tlsProxy && c.event().effect.has(checkFails) { // only a request shows the repair, and the role may move for it
		over.bound = c.bound()
	}
	steps := []step{{kind: calm, watch: oneLook}}
	if c.Course == atBoot && (c.Event == "tunnel" || c.Event == "wrong-card") {
		steps[0].least = formation
	}
	switch c.Course {
	case lasts:
		steps = append(steps, step{kind: begins, bound: c.bound(), watch: untilSettled})
		if c.event().atSetUp { // it has begun, so no step is calm
			steps = steps[1:]
		}
	case passes:
		steps = append(steps, step{kind: begins, bound: c.bound(), least: c.event().passesIn()}, over)
	case repeats:
		comes := step{kind: begins, bound: c.bound(), least: repeatedFor, watch: oneLook}
		goes := step{kind: ends, bound: recovery, least: goneFor}
		steps = slices.Concat(steps, []step{comes, goes, comes, goes, comes, over})
	case atBoot:
		// A node is checked at once when it boots, whatever the interval.
		steps = append(steps,
			step{kind: powersOff, bound: ofAFailover(c) + c.takeover(), least: hiccup + c.takeover()},
			step{kind: boots, bound: probation + min(c.bound(), recovery), watch: untilSettled})
	}
	switch c.Follows {
	case repair:
		steps = append(steps, over)
	case out, move:
		steps = append(steps, step{kind: c.Follows, bound: c.switchover(), watch: untilSettled})
	case death:
		steps = append(steps, step{kind: death, bound: recovery, watch: untilSettled})
	case serverDeath:
		steps = append(steps, step{kind: serverDeath, bound: ofASocketCheck(c) + c.takeover(), watch: untilSettled})
	}
	return steps
}

func (c cell) switchover() time.Duration {
	if c.service().byHook {
		return switchover + hookTime
	}
	return switchover
}

// length is about how long the cell takes if it holds.
func (c cell) length() (sum time.Duration) {
	for _, s := range c.script() {
		if s.watch == noLook {
			sum += s.least
		} else {
			sum += max(s.least, s.bound+lookTime)
		}
	}
	return sum
}
