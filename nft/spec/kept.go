package spec

import (
	"time"

	"earshot/hashmode"
)

// KeepQueueNumber is the NFQUEUE number of the packets that a node keeps for a failover (rule K2).
const KeepQueueNumber = 7441

// LongestKept is the longest time for which such a packet waits.
const LongestKept = 3 * time.Second

// Keeps reports whether the node keeps packets of a service for a failover. With unicast, a successor gets no frames.
func (rs Ruleset) Keeps(s Service) bool {
	return rs.KeepSYNs > 0 && rs.QueuePackets && !s.Relay.Unicast
}

// A KeptPacket waits in the kernel, which would have dropped it: another node owns its bucket, or this node has no
// lease.
type KeptPacket struct {
	ID      uint32 // rises with each packet, and wraps around
	Kind    KeptKind
	Service string
	Bucket  hashmode.Bucket
	Flow    Flow
	Seq     uint32 // of a SYN
}

// A KeptKind says what a kept packet does.
type KeptKind uint8

// The kinds.
const (
	KeptOther    KeptKind = iota // it is unreadable, or of no service
	KeptSYN                      // it opens a connection, and nothing more
	KeptFastOpen                 // a SYN with data or a Fast Open cookie: a server accepts it before the handshake ends
	KeptEnd                      // a FIN or a RST
	KeptDatagram                 // of a service with RepeatUDP, or a SYN-ACK of this node: it may pass twice
)

// A Tickle makes the client of a lost connection send an ACK, to which the bucket's owner replies with a reset (rule
// K5).
type Tickle struct {
	Flow Flow
	Seq  uint32 // of the client's SYN
	// Probe only asks for the ACK. The connection may live on another node, so conntrack must not learn it.
	Probe bool
	// Drained: the connection's node lives, and has probably reset the client, which may be using the port again.
	Drained bool
}
