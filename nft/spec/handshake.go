package spec

import (
	"net/netip"
	"time"
)

// The rules log a sample of the flows that clients begin on this node.
const (
	// SampleRate is how many flows of a service are sampled in a second, at most.
	SampleRate = 20
	// SampleTime is how long the rules go on logging what happens to a sampled flow.
	SampleTime = 4 * time.Second
)

// A Sighting is a packet of a sampled flow.
type Sighting struct {
	Flow
	// Refusal is zero for a client's first packet, and for a SYN that it repeats. For a packet that leaves it is
	// StepReset or StepUnreachable, or StepNoACK for a SYN-ACK that is repeated although conntrack has seen the ACK.
	Refusal Step
	// Test: it is the SYN of a test handshake, or a test datagram.
	Test bool
	// From and To are the MACs of a client's frame.
	From, To [6]byte
}

// A Step says how far a handshake has got. Nodes send each other these words.
type Step string

// The steps. UDP has no handshake: the first reply completes its flow.
const (
	StepComplete    Step = "complete"
	StepDropped     Step = "dropped"      // conntrack has not kept the first packet, so no server got it
	StepNoReply     Step = "no_reply"     // no SYN-ACK
	StepReset       Step = "reset"        // in place of the SYN-ACK
	StepUnreachable Step = "unreachable"  // an ICMP error in its place
	StepNoACK       Step = "no_ack"       // after the SYN-ACK
	StepAborted     Step = "aborted"      // the client has got the SYN-ACK, and has reset the connection
	StepWrongSource Step = "wrong_source" // a UDP server has replied from the node's own address
)

// A test handshake is TCP like a client's, from another node's own address. Its TTL takes it past the bucket map: only
// a node that expects it replies.
const (
	// HandshakeTTL marks its segments.
	HandshakeTTL = 171
	// RelayHandshakeTTL asks the entry node to copy a test handshake to all nodes.
	RelayHandshakeTTL = 172
	// ExpectTime is how long a node expects a test handshake.
	ExpectTime = 5 * time.Second
)

// A HandshakeTest tells a node how to make a test handshake.
type HandshakeTest struct {
	From uint16 `json:"from"` // the source port
	Port uint16 `json:"port"`
	// To is the node that gets the frames. With the zero value they go to the cluster MAC.
	To NodeMAC `json:"to"`
	// Relay: that node is the entry, and is to relay them.
	Relay bool `json:"relay,omitempty"`
	// Whole completes the handshake. Otherwise it ends after the SYN-ACK, and the server never notices.
	Whole bool `json:"whole,omitempty"`
}

// A TestClient is a node as the client of a test handshake.
type TestClient struct {
	Addr netip.Addr `json:"addr"`
	MAC  NodeMAC    `json:"mac"`
}

// A Question is a broadcast ARP request, or a multicast neighbour solicitation, for a virtual IP.
type Question struct {
	About, Asker netip.Addr
	MAC          [6]byte // of the asker
	At           time.Time
}
