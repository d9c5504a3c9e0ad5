// Package pledge has the decisions by which a voter's log keeps its promises (rules Q2 to Q4). They are pure, so that the
// exhaustive model of the promises can call them.
package pledge

import (
	"time"

	"earshot/raftstore/cluster"
)

// Lasts is how long a promise binds. It allows for a clock that runs faster than the node's.
func Lasts(lease time.Duration) time.Duration { return lease + lease/50 }

// Terms are what a promise is asked for. Voters is their cluster.VotersSum.
type Terms struct {
	Node   cluster.Node
	Voters uint64
}

// Agrees reports whether a log has what a node asks for (rule Q3).
func Agrees(logged, asked Terms) bool {
	sameLife := logged.Node.ServerID == asked.Node.ServerID && logged.Node.Changed == asked.Node.Changed
	return sameLife && !logged.Node.Failed && logged.Node.Lease >= asked.Node.Lease && logged.Voters == asked.Voters
}

// EveryNode stands for all names.
const EveryNode = ""

// A Write is a change of the log.
type Write struct {
	ChangesVoters bool // or takes such a change back
	Unreadable    bool
	Command       cluster.Command
}

// Endangered names the nodes whose buckets a write may give away without their release, or help to (rule Q2).
func Endangered(w Write, newest func() *cluster.State) []string {
	switch c := w.Command; {
	case w.ChangesVoters, w.Unreadable:
		return []string{EveryNode}
	case c.NodeDead != nil:
		return []string{c.NodeDead.Node}
	case c.Join != nil:
		if n, known := newest().Nodes[c.Join.Name]; known && n.ServerID != c.Join.ServerID {
			return []string{n.Name}
		}
	}
	return nil
}
