package main

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// A cell has one value of each dimension.
type cell struct {
	Event, Service, Protocol, Nodes, Clients, Rate, Gateway, Course, Target, Role, Follows, Shape string
}

// The values that have no entry in sites.go, shapes.go or events.go.
const (
	twoNodes    = "2-nodes"
	threeNodes  = "3-nodes"
	withWitness = "witness"

	local  = "local"
	routed = "routed"

	busy = "busy"
	rare = "rare" // clients come only when the bound of a step is over

	ownGateway   = "gateway"
	noGateway    = "no-gateway"
	guestGateway = "guest-gateway" // it is off while the first node that loses its power is

	lasts   = "lasts"
	passes  = "passes"
	repeats = "repeats"
	atBoot  = "boot"

	leader   = "leader"
	follower = "follower"
	allNodes = "all"

	active  = "active"
	standby = "standby"
	anyRole = "-"

	nothing     = "nothing"
	repair      = "repair"
	out         = "out"
	move        = "move"
	death       = "death"
	serverDeath = "server-death"
)

// A dimension has a name, and its values.
type dimension struct {
	name   string
	values []string
}

// dimensions are in the order of a cell's fields.
var dimensions = []dimension{
	{"event", namesOf(events, func(e event) string { return e.name })},
	{"service", namesOf(services, func(s service) string { return s.name })},
	{"protocol", namesOf(protocols, func(p protocol) string { return p.name })},
	{"nodes", []string{twoNodes, threeNodes, withWitness}},
	{"clients", []string{local, routed}},
	{"rate", []string{busy, rare}},
	{"gateway", []string{ownGateway, noGateway, guestGateway}},
	{"course", []string{lasts, passes, repeats, atBoot}},
	{"target", []string{leader, follower, allNodes}},
	{"role", []string{active, standby, anyRole}},
	{"follows", []string{nothing, repair, out, move, death, serverDeath}},
	{"shape", namesOf(shapes, func(s shape) string { return s.name })},
}

func namesOf[T any](list []T, name func(T) string) (names []string) {
	for _, entry := range list {
		names = append(names, name(entry))
	}
	return names
}

func (c *cell) fields() []*string {
	return []*string{&c.Event, &c.Service, &c.Protocol, &c.Nodes, &c.Clients, &c.Rate, &c.Gateway, &c.Course, &c.Target, &c.Role, &c.Follows, &c.Shape}
}

func (c cell) values() []string { return namesOf(c.fields(), func(f *string) string { return *f }) }

// String is the cell's name, which parseCell reads.
func (c cell) String() string { return strings.Join(c.values(), "/") }

// id is a short name for the report.
func (c cell) id() string { return fmt.Sprintf("%.3x", sha256.Sum256([]byte(c.String()))) }

func parseCell(name string) (c cell, err error) {
	values := strings.Split(name, "/")
	if len(values) != len(dimensions) {
		return c, fmt.Errorf("%s has %d values, and a cell has %d", name, len(values), len(dimensions))
	}
	for i, field := range c.fields() {
		if d := dimensions[i]; !slices.Contains(d.values, values[i]) {
			return c, fmt.Errorf("%q is no value of %s: take %s", values[i], d.name, strings.Join(d.values, ", "))
		}
		*field = values[i]
	}
	if !c.isPossible() {
		return c, fmt.Errorf("the values of %s exclude each other: see isPossible in e2e/matrix/cell.go", name)
	}
	return c, nil
}

func (c cell) event() event {
	return events[slices.IndexFunc(events, func(e event) bool { return e.name == c.Event })]
}

func (c cell) service() service {
	return services[slices.IndexFunc(services, func(s service) bool { return s.name == c.Service })]
}

func (c cell) protocol() protocol {
	return protocols[slices.IndexFunc(protocols, func(p protocol) bool { return p.name == c.Protocol })]
}

// stays reports that the event is still there when something follows.
func (c cell) stays() bool { return c.Course == lasts || c.Course == atBoot }

// isPossible leaves out what cannot be built, and what would be the same as another cell.
func (c cell) isPossible() bool {
	e := c.event()
	hasRole := c.service().oneActive && c.Target != allNodes
	losesPower := e.effect.has(off) || c.Course == atBoot || c.Follows == death
	noneIsHealthy := c.stays() && c.Target == allNodes && e.effect != harmless
	someoneStillServes := e.effect == checkFails && c.Follows == serverDeath
	switch {
	case hasRole == (c.Role == anyRole),
		c.Clients == routed && c.Gateway == noGateway,
		c.Gateway == guestGateway && !losesPower,
		!slices.Contains(e.courses, c.Course),
		e.needs != nil && !e.needs(c),
		!c.shape().fits(c),
		c.Follows == repair && !c.stays(),
		noneIsHealthy && c.Follows != nothing && c.Follows != repair && !someoneStillServes,
		c.Course == repeats && c.bound() > longestRepeated:
		return false
	}
	return true
}
