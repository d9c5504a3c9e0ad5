package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"earshot/e2e/internal/fault"
	"earshot/e2e/lab"
)

// faultKind is one kind of fault. inject causes it, repairs it and notes what it did. It does not wait
// until the cluster is complete again.
type faultKind struct {
	name   string
	weight int // how often it is chosen, relative to the others
	// losesQuorum: the quorum may be lost, so buckets may be without a node until the repair, or until a claim is due.
	losesQuorum bool
	// restartsAll: all agents start again.
	restartsAll bool
	// byHand: it gives commands, so nobody else gives any.
	byHand bool
	inject func(*injection) error
}

// faults are those of a cluster of so many nodes.
func faults(nodes int) []faultKind {
	all := []faultKind{
		{name: "kill", weight: 4, inject: onNode((*injection).kill)},
		{name: "pause", weight: 6, inject: onNode((*injection).pauseNode)},
		{name: "pause leader", weight: 8, inject: (*injection).pauseLeader},
		{name: "isolate", weight: 5, inject: onNode((*injection).isolate)},
		{name: "one way", weight: 5, inject: onNode((*injection).oneWay)},
		{name: "link down", weight: 4, inject: onNode((*injection).linkDown)},
		{name: "service link down", weight: 2, inject: onNode((*injection).serviceLinkDown)},
		{name: "power loss", weight: 3, inject: onNode((*injection).powerLoss)},
		{name: "clean restart", weight: 3, inject: onNode((*injection).cleanRestart)},
		{name: "out and in", weight: 3, byHand: true, inject: onNode((*injection).outAndIn)},
		{name: "move", weight: 2, byHand: true, inject: (*injection).moveByHand},
		{name: "kill everything", weight: 2, losesQuorum: true, restartsAll: true, inject: (*injection).killEverything},
		{name: "pause everything", weight: 2, losesQuorum: true, inject: (*injection).pauseEverything},
		{name: "starve", weight: 2, losesQuorum: true, inject: (*injection).starve},
		{name: "pause leader, kill another", weight: 2, losesQuorum: true, inject: (*injection).pauseAndKill},
	}
	all = slices.Concat(all, diskFaults(), segmentFaults(), handshakeFaults())
	if nodes == 2 {
		return append(all, pairFaults()...)
	}
	return append(all,
		faultKind{name: "sever-all", weight: 3, inject: (*injection).severAll},
		faultKind{name: "sever", weight: 3, inject: onNode((*injection).sever)},
		faultKind{name: "scatter", weight: 2, losesQuorum: true, inject: (*injection).scatter},
	)
}

// onNode injects a fault at a random node.
func onNode(inject func(*injection, *lab.Node) error) func(*injection) error {
	return func(a *injection) error {
		n, err := a.randomNode()
		if err != nil {
			return err
		}
		return inject(a, n)
	}
}

// choose returns the faults whose names contain the text.
func choose(all []faultKind, text string) ([]faultKind, error) {
	var chosen []faultKind
	for _, f := range all {
		if strings.Contains(f.name, text) {
			chosen = append(chosen, f)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no fault has %q in its name", text)
	}
	return chosen, nil
}

// injection is one fault that is being injected.
type injection struct {
	*campaign
	ctx       context.Context
	victims   []*lab.Node // nodes that the fault keeps from their clients or their peers
	disturbed []*lab.Node // nodes from which it may take a role
	notes     []string    // what was done, for people
	broken    []error     // rules that were broken beside those of findViolations
}

func (a *injection) note(format string, args ...any) {
	a.notes = append(a.notes, fmt.Sprintf(format, args...))
}

// wait waits while the fault lasts.
func (a *injection) wait(d time.Duration) error { return lab.Wait(a.ctx, d) }

// last keeps the fault going for a random time, and notes the time.
func (a *injection) last(least, most time.Duration) error {
	d := a.randomTime(least, most)
	a.note("for %v", d)
	return a.wait(d)
}

// during keeps up a fault of the matrix until meanwhile returns.
func (a *injection) during(f fault.Fault, meanwhile func() error, nodes ...*lab.Node) error {
	end, err := f(a.ctx, a.site, nodes...)
	return errors.Join(err, meanwhile(), end())
}

// forRandomTime keeps up a fault of the matrix for a random time.
func (a *injection) forRandomTime(f fault.Fault, least, most time.Duration, nodes ...*lab.Node) error {
	return a.during(f, func() error { return a.last(least, most) }, nodes...)
}

// randomTime returns a random time. Each order of magnitude is equally likely.
func (a *injection) randomTime(least, most time.Duration) time.Duration {
	d := float64(least) * math.Exp(a.rand.Float64()*math.Log(float64(most)/float64(least)))
	return time.Duration(d).Round(time.Millisecond)
}

// randomNode returns a random node. In half of all cases it is the leader.
func (a *injection) randomNode() (*lab.Node, error) {
	leader, err := a.leader(a.ctx)
	if err != nil {
		return nil, err
	}
	n := a.Nodes[a.rand.IntN(len(a.Nodes))]
	if a.rand.IntN(2) == 0 {
		n = leader
	}
	role := ""
	if n == leader {
		role = ", the leader"
	}
	a.note("%s%s", n.Name, role)
	a.victims = append(a.victims, n)
	a.disturb(n)
	return n, nil
}

// others returns all nodes but one.
func (a *injection) others(than *lab.Node) []*lab.Node {
	var others []*lab.Node
	for _, n := range a.Nodes {
		if n != than {
			others = append(others, n)
		}
	}
	return others
}
