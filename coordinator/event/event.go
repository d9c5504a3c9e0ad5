// Package event reports what changes in a cluster, as one of its nodes sees it. `earshot events`
// and the hooks get these reports.
//
// Derive compares two Views of the cluster and returns the Events between them; it is a pure
// function. A Hub brings events to its Listeners, and to a History that keeps them.
//
// Be aware:
//   - The names of types and fields are a promise to programs. Add to them, and never change their
//     meaning.
//   - A Listener that is too slow misses events. An event of type Missed then says how many.
package event

import "time"

// Type says what happened.
type Type string

// Events about nodes.
const (
	// Join: the node is new in the cluster, or has a new disk.
	Join Type = "join"
	// Leave: the node was forgotten.
	Leave Type = "leave"
	// Fail: the leader has declared the node dead. Back: the node was heard again.
	Fail Type = "fail"
	Back Type = "back"
	// Hiccup: the node is back within its grace, and has kept its connections. It follows Back.
	Hiccup Type = "hiccup"
	// Stop: the node is gone, because its machine was shut down or its agent stopped. Back follows it, too.
	Stop Type = "stop"
	// Out and In: the operator has taken the node out, or brought it in.
	Out Type = "out"
	In  Type = "in"
	// Sick: the node lives, but cannot serve the service. Well: it can again.
	Sick Type = "sick"
	Well Type = "well"
	// Leader: the node is the new leader.
	Leader Type = "leader"
)

// Events about the node that reports them.
const (
	// Quorum: a leader that a majority follows renews the node's lease. NoQuorum: none has done so
	// for the time of a lease.
	Quorum   Type = "quorum"
	NoQuorum Type = "no_quorum"
	// Lease: the node answers for its buckets. NoLease: it does not answer.
	Lease   Type = "lease"
	NoLease Type = "no_lease"
	// Survive: its only peer or most voters are silent, and the node answers for all. Survived: that is
	// over.
	Survive  Type = "survive"
	Survived Type = "survived"
	// Repair: another program changed Earshot's part of the kernel, and the agent has repaired it.
	Repair Type = "repair"
	// Warning: the status has a new warning. Cleared: a warning is gone.
	Warning Type = "warning"
	Cleared Type = "cleared"
	// Reload: the node has read its config again.
	Reload Type = "reload"
	// Missed stands for events that a slow listener did not get.
	Missed Type = "missed"
	// Start: the agent has started. Only a History has it: no listener or hook is there yet.
	Start Type = "start"
)

// Events about services and their buckets.
const (
	// Define, Change, Remove: the service is new, has changed, or is gone.
	Define Type = "define"
	Change Type = "change"
	Remove Type = "remove"
	// Gain: the node answers new flows of the buckets. Lose: it does so no longer.
	Gain Type = "gain"
	Lose Type = "lose"
	// Drain: the node has given the buckets away and keeps its flows there. Drained: these have
	// ended.
	Drain   Type = "drain"
	Drained Type = "drained"
	// Entry: the node is the new entry of the unicast address in Subject.
	Entry Type = "entry"
	// Active: the node is the one that serves a service with `active: one`. Standby: it is so no longer.
	Active  Type = "active"
	Standby Type = "standby"
)

// Types lists all types that listeners get, in the order of the documentation.
func Types() []Type {
	return []Type{
		Join, Leave, Fail, Stop, Back, Hiccup, Out, In, Sick, Well, Leader,
		Quorum, NoQuorum, Lease, NoLease, Survive, Survived,
		Define, Change, Remove, Gain, Lose, Drain, Drained, Entry, Active, Standby,
		Repair, Warning, Cleared, Reload, Missed,
	}
}

// OfNode reports whether the type is about the kernel or the servers of one node. Only the hooks of
// that node run for it.
func (t Type) OfNode() bool {
	switch t {
	case Gain, Lose, Drain, Drained, Sick, Well:
		return true
	}
	return false
}

// Event is one thing that happened.
type Event struct {
	// Seq rises by one with each event of an agent process.
	Seq uint64 `json:"seq"`
	// Time is when the reporting node learned of it.
	Time time.Time `json:"time"`
	Type Type      `json:"event"`
	// By is the node that reports the event, and Node the one that it is about.
	By      string `json:"by"`
	Node    string `json:"node,omitempty"`
	Service string `json:"service,omitempty"`
	// Buckets are sorted ranges, and Count is their number.
	Buckets string `json:"buckets,omitempty"`
	Count   int    `json:"count,omitempty"`
	// Percent is the part of the service's buckets that Count is.
	Percent float64 `json:"percent,omitempty"`
	// From names the nodes that had the buckets or the role before, separated by ", ".
	From string `json:"from,omitempty"`
	// Reason is a text for people.
	Reason string `json:"reason,omitempty"`
	// Epoch numbers the state that brought the event.
	Epoch uint64 `json:"epoch,omitempty"`
	// Missed is the number of events that are missing here.
	Missed uint64 `json:"missed,omitempty"`
	// SilentMS is the length of a hiccup.
	SilentMS int64 `json:"silent_ms,omitempty"`
	// Code, Severity and Subject describe the warning that has come or gone.
	Code     string `json:"code,omitempty"`
	Severity string `json:"severity,omitempty"`
	Subject  string `json:"subject,omitempty"`
	// Role is "active" or "standby", for the hook on_role alone.
	Role string `json:"role,omitempty"`
	// Undo reverts the change of a service. It is a pointer, so that events stay comparable.
	Undo *Command `json:"undo,omitempty"`
}

// Command is a program with its arguments.
type Command []string
