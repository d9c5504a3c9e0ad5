package spec

import (
	"time"

	"earshot/hashmode"
)

const (
	// QueueNumber is the NFQUEUE number of queued packets. Only one program in a network namespace
	// can have it.
	QueueNumber = 7440
	// LogGroup is the NFLOG group of frames for the agent. Only one program can have it, too.
	LogGroup = 7440
	// VerdictTimeout is the longest time that a packet waits for its verdict, plus or minus a
	// quarter.
	VerdictTimeout = 3 * time.Second
	// PeerOwnsTime is how long the verdict PeerOwns holds for the later packets of a flow. It is
	// shorter than the time for which the other node's conntrack remembers the flow. See Service.PeerOwnsFor.
	PeerOwnsTime = 10 * time.Second
	// EndedTime is how long conntrack remembers a TCP connection of the node after its end. It is
	// longer than VerdictTimeout: a SYN that waits in a queue may be older than the end.
	EndedTime = 10 * time.Second
)

// PeerOwnsFor is PeerOwnsTime for a flow of the service. After a shorter UDP timeout, the other node would have
// forgotten a flow that this node still leaves to it.
func (s Service) PeerOwnsFor(f Flow) time.Duration {
	if f.Protocol == UDP && s.UDPTimeout > 0 {
		return min(PeerOwnsTime, s.UDPTimeout/3)
	}
	return PeerOwnsTime
}

// A QueuedPacket waits in the kernel for a Decision, because another node may have its flow (rule
// P24).
type QueuedPacket struct {
	ID      PacketID
	Service string // to which the packet belongs
	Bucket  hashmode.Bucket
	Flow    Flow
	Opens   bool // it is a TCP segment with SYN alone (rule P17)
	Leaves  bool // a server on this node sends it, and it takes space in the server's socket
}

// A PacketID is unique among the packets of a Plane.
type PacketID uint64

// A Decision is the verdict for one packet.
type Decision struct {
	ID      PacketID
	Verdict Verdict
}

// A Verdict says what the kernel does with a queued packet.
type Verdict int

// The verdicts.
const (
	// Pass accepts the packet.
	Pass Verdict = iota
	// Drop drops the packet.
	Drop
	// PeerOwns drops the packet because another node has its flow. For PeerOwnsTime, the kernel
	// drops later packets of the flow without asking. If the packet is a SYN, it drops only that.
	PeerOwns
	// IfKnown accepts the packet only if this node has its flow. A SYN is dropped.
	IfKnown
)

// A QueueKind is the kernel feature that gives packets to this process.
type QueueKind int

// The kinds of queues.
const (
	QueueNone       QueueKind = iota // there is none, and no packet can wait
	QueueExpression                  // the nf_tables expression "queue"
	QueueTarget                      // the xtables target NFQUEUE
)

// String returns the name that people know.
func (q QueueKind) String() string {
	switch q {
	case QueueExpression:
		return "nf_tables queue"
	case QueueTarget:
		return "xtables NFQUEUE"
	}
	return "none"
}
