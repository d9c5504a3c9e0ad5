package handoff

import (
	"sync/atomic"

	"earshot/raftstore/cluster"
)

// This file gives the cluster's state to all parts that prepare, detect or report.
//
// The applied state is not good enough for them. After a start it is empty, and then passes through the whole log.
// Without a leader it stays empty, because only a leader says what is committed. So a View never goes back behind a
// floor: the end of the log at the start of the process, or the state of this node's last takeover.
//
// Parts that keep I1 do not use a View. They read the applied state or the log, as their rules say.

// ViewLog is this node's copy of the Raft log.
type ViewLog interface {
	// State is the applied state.
	State() *cluster.State
	// Newest is the state after all commands in the log, committed or not.
	Newest() *cluster.State
	// LastCommand is the index of the last of these commands.
	LastCommand() uint64
}

// A View is the cluster as this node knows it.
type View struct {
	log   ViewLog
	floor atomic.Uint64
}

// NewView returns the View of a process that has just opened its log.
func NewView(log ViewLog) *View {
	v := &View{log: log}
	v.floor.Store(log.LastCommand())
	return v
}

// Raise moves the floor up to the state by which this node takes over.
func (v *View) Raise(index uint64) {
	if index > v.floor.Load() { // only the applier calls this
		v.floor.Store(index)
	}
}

// State is the applied state if that has reached the floor, and otherwise the state at the end of the log.
func (v *View) State() *cluster.State {
	applied := v.log.State()
	floor := min(v.floor.Load(), v.log.LastCommand()) // a leader may have truncated the log
	if applied.Index < floor {
		return v.log.Newest()
	}
	return applied
}
