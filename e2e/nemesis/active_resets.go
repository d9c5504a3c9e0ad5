package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/e2e/internal/writers"
	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

// This file checks that the active node keeps its connections, unless the role moves or that node has a fault.

// disturb notes that the fault or the command may take the role from these nodes. They may get it back before a client
// has seen another node.
func (a *injection) disturb(nodes ...*lab.Node) {
	a.disturbed = append(a.disturbed, nodes...)
}

// noteDisturbance notes the time from a fault of these nodes until the cluster was whole again.
func (c *campaign) noteDisturbance(nodes []*lab.Node, from, to kernelwatch.Moment) {
	for _, n := range nodes {
		c.disturbances = append(c.disturbances, loss{kernelwatch.Interval{From: from, To: to}, n.Name})
	}
}

// endOf is the time in which a connection has ended.
func (c *campaign) endOf(r writers.Reset) kernelwatch.Interval {
	return kernelwatch.Interval{From: r.Last.Sent.Sub(c.momentZero), To: r.Failed.Sub(c.momentZero)}
}

// hadFault reports whether a node was disturbed in this time. A long stall of this machine is a pause of each node.
func (c *campaign) hadFault(node string, within kernelwatch.Interval) bool {
	meets := func(l loss) bool { return l.node == node && l.From <= within.To && within.From <= l.To }
	isLong := func(s lab.Stall) bool { return s.Threatens(c.o.lease) }
	stalls := c.stallsWithin(kernelwatch.Interval{From: within.From - c.o.bound(), To: within.To})
	return slices.ContainsFunc(c.disturbances, meets) || slices.ContainsFunc(stalls, isLong)
}

// needlessResets returns the resets that neither a move of the role nor a fault of their node explains. The node of a
// connection without an answer is unknown, but each client that reaches the active node also has an older one.
func (c *campaign) needlessResets(resets []writers.Reset, answers writers.Answers) []writers.Reset {
	return slices.DeleteFunc(slices.Clone(resets), func(r writers.Reset) bool {
		return r.Last.Node == "" || c.hadFault(r.Last.Node, c.endOf(r)) || answers.RoleMoved(r)
	})
}

// findNeedlessResets returns an error if the active node has lost a connection without need.
func (c *campaign) findNeedlessResets() error {
	resets := c.one.watch.AllResets()
	c.one.resets += len(resets)
	needless := c.needlessResets(resets, c.one.watch.Answers())
	if len(needless) == 0 {
		return nil
	}
	var lines []string
	for _, r := range needless[:min(len(needless), shown)] {
		lines = append(lines, fmt.Sprintf("%v (%v)", r, c.endOf(r).To.Round(time.Millisecond)))
	}
	return fmt.Errorf("%w: %d connections of the active node were reset, although it had no fault and kept the role:\n  %s\nthe agents logged around the first:\n%s",
		errViolation, len(needless), strings.Join(lines, "\n  "), c.logsAround(c.endOf(needless[0])))
}
