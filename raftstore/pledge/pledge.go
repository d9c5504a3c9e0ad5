// Package pledge has the decisions by which a voter's log keeps its promises. A promise is a voter's word that it will
// not store a node's death for one lease; package promise explains why that is safe (Q2 to Q4). The decisions are pure,
// so that the exhaustive model of the promises can call them.
package pledge

import (
	"time"

	"earshot/raftstore/cluster"
)

// Lasts returns how long a promise binds. It allows for a voter's clock that runs faster than the node's.
func Lasts(lease time.Duration) time.Duration { return lease + lease/50 }

// Terms are what a promise is asked for. Voters is the cluster.VotersSum of the voters that the node counts.
type Terms struct {
	Node   cluster.Node
	Voters uint64
}

// Agrees reports whether a log has the node as the node sees itself: alive, in the same life, with the same voters, and
// with at least that lease. Otherwise the node may have missed its own death (Q3).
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

// Endangered names the nodes whose buckets a write may give away without their release, or help to give away. The write
// must wait until the promises to these nodes have ended (Q2).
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
