// Package cause has the table of why a node cannot serve a service.
//
// Within a node, the reason is a [Fault]: a [Cause] to decide by, and a sentence for operators. Nodes send and store
// only the sentence, as all releases do. [Of] recovers the cause from a sentence in the log or in a peer's message.
package cause

import "time"

// A Cause is a row of the table. Of several, a node reports the first.
type Cause int

// The causes, in the order of their precedence.
const (
	NotInNodes Cause = iota
	Shutdown
	Stop
	NoCheck
	Role
	Link
	CutOff
	Route
	Relay
	MTU
	AwaitsCheck
	Unchecked
	Check
	Firewall
	Handshakes
	None // the node can serve
)

// Flows is what becomes of a node's open flows, in the words of the manual.
type Flows string

// What can become of the flows.
const (
	Drain   Flows = "stay for `drain`"
	MoveUDP Flows = "stay for `drain`, but UDP flows move unless `on_fail` is `drain`"
	Stay    Flows = "stay"
	Finish  Flows = "stay while they have requests, for up to 30 s"
	OnFail  Flows = "go by `on_fail`"
	Lost    Flows = "are given up after `grace`, or 2 s if that is longer"
	AreDone Flows = "are reset, as at each move of the active node"
)

// A Row says what follows from a cause.
type Row struct {
	Code, Meaning string
	// Fault: new clients of the node would fail, or may.
	Fault bool
	// Planned: the node leaves on purpose. Defined: the service's definition brings it, so it is no event.
	Planned, Defined bool
	Flows            Flows
	// Probation: when it ends, the leader waits before the node gets buckets.
	Probation bool
	// HoldDown is for a cause whose end only clients can show.
	HoldDown Ladder
	// Source is the detector that reports the cause, or zero.
	Source Source
}

// A Ladder is a wait that grows with each relapse.
type Ladder struct {
	First, Longest time.Duration
	Factor         int
}

// After returns the wait after a number of relapses.
func (l Ladder) After(relapses int) time.Duration {
	wait := l.First
	for ; relapses > 0 && wait < l.Longest; relapses-- {
		wait *= time.Duration(l.Factor)
	}
	return min(wait, l.Longest)
}

var table = [None + 1]Row{
	NotInNodes: {Code: "not_in_nodes", Meaning: "The service's `nodes` lacks the node", Defined: true, Flows: Drain, Probation: true},
	Shutdown:   {Code: "shutdown", Meaning: "The machine shuts down", Planned: true, Flows: Finish},
	Stop:       {Code: "stop", Meaning: "The agent is stopped", Planned: true, Flows: Stay},
	NoCheck:    {Code: "no_check", Meaning: "The node lacks the health check, or cannot run it", Fault: true, Flows: Drain, Probation: true},
	Role: {
		Code: "role", Meaning: "The hook `on_role` has failed, or the server that it started", Fault: true, Flows: AreDone, Probation: true,
		HoldDown: Ladder{2 * time.Second, 64 * time.Second, 2},
	},
	Link:        {Code: "link", Meaning: "The interface is down or missing, or the kernel refuses the service", Fault: true, Flows: Lost, Probation: true, Source: FromInterfaces},
	CutOff:      {Code: "cut_off", Meaning: "Clients' frames do not reach the node", Fault: true, Flows: Lost, Probation: true, Source: FromSegment},
	Route:       {Code: "route", Meaning: "The default route is missing, or leads by another interface", Fault: true, Flows: MoveUDP, Probation: true, Source: FromSegment},
	Relay:       {Code: "relay", Meaning: "Relayed frames are lost. If those of the entry node are, flows go as for `cut_off`", Fault: true, Flows: Drain, Probation: true, Source: FromSegment},
	MTU:         {Code: "mtu", Meaning: "Full-size frames are lost", Fault: true, Flows: Drain, Probation: true, Source: FromSegment},
	AwaitsCheck: {Code: "awaits_check", Meaning: "The health check of a new service has no result yet", Fault: true, Defined: true, Flows: Drain},
	Unchecked:   {Code: "unchecked", Meaning: "The health check has no result since the node's start", Fault: true, Flows: Drain, Probation: true},
	Check:       {Code: "check", Meaning: "The health check fails", Fault: true, Flows: OnFail, Probation: true},
	Firewall:    {Code: "firewall", Meaning: "The node's firewall closes a port that is open on another node", Fault: true, Flows: MoveUDP, Probation: true, Source: FromFirewall},
	Handshakes: {
		Code: "handshakes", Meaning: "Clients fail here, and are served on another node", Fault: true, Flows: MoveUDP, Probation: true,
		HoldDown: Ladder{30 * time.Second, 15 * time.Minute, 4},
	},
}

// Row returns the cause's row. The row of None is empty.
func (c Cause) Row() Row { return table[c] }
