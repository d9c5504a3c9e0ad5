package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/raftstore/cluster"
)

// This file checks I3. A node that sends a frame on the connection of another one resets it, or makes the client do so.

// A loss is a time in which a node accepts connections that others may reset later.
type loss struct {
	kernelwatch.Interval
	node string
}

// A mixedConnection has had frames from several nodes.
type mixedConnection struct {
	at       kernelwatch.Moment // when it was accepted
	accepter string
	senders  []string
}

// noteLoss notes that a node may lose the connections that it has in this time.
func (c *campaign) noteLoss(node string, from, to kernelwatch.Moment) {
	c.losses = append(c.losses, loss{kernelwatch.Interval{From: from - clientTimeout, To: to}, node})
}

// noteAbsence notes that a fault has met nodes for this time. They keep their connections for the grace (rule G3).
func (c *campaign) noteAbsence(nodes []*lab.Node, from, to kernelwatch.Moment) {
	if to-from < cluster.DefaultGrace {
		return
	}
	for _, n := range nodes {
		c.noteLoss(n.Name, from, to)
	}
}

// switchOff takes a node's power, and so its connections.
func (a *injection) switchOff(n *lab.Node) error {
	from := a.monitor.Now()
	err := a.servers.CutPower(n)
	a.noteLoss(n.Name, from, a.monitor.Now())
	return err
}

// mayBreak reports whether a fault explains the frames of a second node. In a handoff, a firewall may refuse
// a SYN that the new owner accepts.
func (c *campaign) mayBreak(m mixedConnection) bool {
	meets := func(l loss) bool { return l.From <= m.at && m.at <= l.To }
	lost := slices.ContainsFunc(c.losses, func(l loss) bool { return meets(l) && l.node == m.accepter })
	refused := slices.ContainsFunc(c.refusals, func(l loss) bool { return meets(l) && slices.Contains(m.senders, l.node) })
	return lost || refused
}

// findResets returns an error if a living node has lost a connection. mixed are the lines of load.Answers.Mixed.
func (c *campaign) findResets(w *load.Capture, mixed []string) error {
	if len(mixed) == 0 {
		return nil
	}
	questions, err := w.Questions(load.TCP)
	byPorts := map[string][]load.Question{} // a client may use a port again
	for _, q := range questions {
		ports := fmt.Sprintf("%s %s to %s", load.TCP, q.Client, q.Server)
		byPorts[ports] = append(byPorts[ports], q)
	}
	var broken []string
	for _, line := range mixed {
		ports, senders, _ := strings.Cut(line, ": frames came from ")
		senders, _, _ = strings.Cut(senders, " (")
		if strings.HasSuffix(ports, " to "+writerAt.String()) { // findNeedlessResets judges these
			continue
		}
		excused := slices.ContainsFunc(byPorts[ports], func(q load.Question) bool {
			return c.mayBreak(mixedConnection{q.Answered.Sub(c.momentZero), accepterOf(w, q), strings.Split(senders, " and ")})
		})
		if excused {
			c.lostConnections++
			continue
		}
		for _, q := range byPorts[ports] {
			line += fmt.Sprintf("; %s accepted it at %v", accepterOf(w, q), q.Answered.Sub(c.momentZero).Round(time.Millisecond))
		}
		broken = append(broken, line)
	}
	if len(broken) == 0 {
		return err
	}
	return errors.Join(err, fmt.Errorf("%w: %d connections of living nodes were reset:\n  %s",
		errViolation, len(broken), strings.Join(broken[:min(len(broken), shown)], "\n  ")))
}

// accepterOf is the node that has answered a SYN first. A tickle counts as an answer, too.
func accepterOf(w *load.Capture, q load.Question) string {
	if len(q.Nodes) == 1 {
		return q.Nodes[0]
	}
	node, _ := w.Answerer(load.TCP, q.Client, q.Server)
	return node
}
