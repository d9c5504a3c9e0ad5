package cluster

import (
	"maps"
	"slices"
)

// This file tells a node that was stopped on purpose from one that has failed.
//
// Before its agent ends, such a node reports why it serves no service, and the log keeps that reason. Its lease still
// has to end before it counts as gone, so the state has it as failed. The reason tells
// operators and the leader that this is no failure (P35).

// AbsenceReason is why the node is away on purpose, or is about to be. It is empty for any other node.
func AbsenceReason(n Node) string {
	for service, why := range n.NotReady {
		if n.Cause(service).Row().Planned {
			return why
		}
	}
	return ""
}

// IsAway reports whether the node is gone, and that was planned.
func IsAway(n Node) bool { return n.Failed && AbsenceReason(n) != "" }

// PardonAbsence returns the command that ends the probation of such a node and forgets its failures, as
// `earshot in` does. The state counts a planned absence like any other.
func PardonAbsence(n Node, term uint64) (c EndProbation, needed bool) {
	if AbsenceReason(n) == "" {
		return c, false
	}
	c = EndProbation{Node: n.Name, Term: term, Since: n.Changed, Trust: n.OnProbation}
	for _, service := range slices.Sorted(maps.Keys(n.Failures)) {
		c.Forgive = append(c.Forgive, slices.Repeat([]string{service}, n.Failures[service])...)
	}
	return c, c.Trust || len(c.Forgive) > 0
}

// EndAbsence returns the command that ends the node's planned absence. Its other reasons stay.
func EndAbsence(n Node) SetReadiness {
	c := SetReadiness{Node: n.Name, NotReady: maps.Clone(n.NotReady), FallbackReady: maps.Clone(n.FallbackReady)}
	maps.DeleteFunc(c.NotReady, func(service, _ string) bool { return n.Cause(service).Row().Planned })
	maps.DeleteFunc(c.FallbackReady, func(service string, _ bool) bool { return n.Cause(service).Row().Planned })
	return c
}
