package spec

import (
	"net"
	"net/netip"
	"time"
)

// A TestRequest asks a node to exchange test frames with the others. All nodes do that at the same
// time. It shows whether the network brings the frames of clients to every node.
type TestRequest struct {
	Node     string        // name of this node, which its frames carry
	Nonce    uint64        // of this exchange: frames of others are ignored
	Window   time.Duration // for which to send and listen
	Services []Service
}

// A TestResult is what this node received in the network of one virtual IP.
type TestResult struct {
	// Service has the names of the address's services: "echo, web".
	Service   string     `json:"service"`
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
	MAC       string     `json:"mac"` // the cluster MAC
	// From counts the test frames of the other nodes, by node name.
	From map[string]TestCounts `json:"from"`
	// TriesForeign: the node sends and counts TestCounts.Foreign. It is always set, and only 0.8.0 reads it.
	TriesForeign bool `json:"tries_foreign,omitempty"`
	// Queriers are the queriers that were heard lately. Listening is how long this node has listened for them.
	Queriers  []Querier     `json:"queriers,omitempty"`
	Listening time.Duration `json:"listening"`
	// Senders are the hosts that sent packets to the virtual IP.
	Senders []Sender `json:"senders,omitempty"`
	// Gateway is the default gateway on the interface, or nil.
	Gateway *Gateway `json:"gateway,omitempty"`
	// GatewayPings: the gateway replies to pings from this node's own address. It was also pinged from the virtual IP,
	// so it is among the senders if its reply gets there.
	GatewayPings bool `json:"gateway_pings,omitempty"`
	// GatewayRefuses: the gateway replies to ARP from this node, but not from the virtual IP at the cluster MAC.
	GatewayRefuses bool `json:"gateway_refuses,omitempty"`
	// PeerReplyPasses and PeerReplyDropped report the fate of other nodes' ARP replies or neighbour advertisements with
	// the cluster MAC. Only nodes without a gateway test that.
	PeerReplyPasses  bool `json:"peer_reply_passes,omitempty"`
	PeerReplyDropped bool `json:"peer_reply_dropped,omitempty"`
	// RepliesBy is another interface by which replies to remote clients leave, or empty.
	RepliesBy string `json:"replies_by,omitempty"`
	// Networks are from the ReplyRoute.
	Networks []netip.Prefix `json:"networks,omitempty"`
	// Late: the node has missed the window of the test, so its silence says nothing about the network.
	Late bool `json:"late,omitempty"`
	// Error is the reason why no frames were exchanged.
	Error string `json:"error,omitempty"`
}

// TestCounts has the number of test frames from one node, by their destination.
type TestCounts struct {
	Cluster   int `json:"cluster"`   // to the cluster MAC and the virtual IP, like a client's
	Broadcast int `json:"broadcast"` // to all hosts
	Group     int `json:"group"`     // to the cluster MAC and the IP address of its multicast group
	// Foreign are broadcasts from an IP address of no node.
	Foreign int `json:"foreign,omitempty"`
	// Unicast are frames to this node's own MAC from such an address, as relayed ones are. They are numbered, and
	// UnicastSpan is how many there were from the first to the last one that came. All addresses of a network share both.
	Unicast     int `json:"unicast,omitempty"`
	UnicastSpan int `json:"unicast_span,omitempty"`
	// UnicastSent counts such frames in the opposite direction.
	UnicastSent int `json:"unicast_sent,omitempty"`
}

// A Querier is a host that asks for members of multicast groups, by IGMP or MLD.
type Querier struct {
	Address netip.Addr    `json:"address"`
	MAC     string        `json:"mac"`
	Ago     time.Duration `json:"ago"` // since its last query
}

// A Sender is a client, or the router that forwards packets of clients.
type Sender struct {
	MAC     string `json:"mac"`
	Cluster int    `json:"cluster"`      // number of frames to the cluster MAC
	Other   int    `json:"other"`        // number of frames to other MACs, which reach only one node
	To      string `json:"to,omitempty"` // the last of these other MACs
	// Gateway: a packet had the default gateway's address. A router with VRRP sends from another MAC than it gives.
	Gateway bool `json:"gateway,omitempty"`
}

// A Gateway is a default gateway of this node.
type Gateway struct {
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac,omitempty"` // empty if the gateway did not reply
}

// A Ping is the result of a ping from a virtual IP to the default gateway.
type Ping struct {
	Gateway net.HardwareAddr // nil if it did not reply to ARP or neighbour discovery
	// Lost: only the node's own address has got a reply.
	Replied, Lost bool
}

// A Greeting is how a node announces that it serves a virtual IP.
type Greeting struct {
	Node, ServerID string
	Address        netip.Addr
	Interface      string // the interface that heard it
	MAC            string // of the node
	// Nonce distinguishes the node from a copy of it. Of two clusters, the cluster with the greater Rank should go on.
	// Both are letters and digits.
	Nonce, Rank string
}

// Test frames are IP packets of a protocol for experiments (RFC 3692). The rules drop them.
const (
	// TestProtocol is their IP protocol.
	TestProtocol = 253
	// TestPort is in the place of both ports. It distinguishes test frames from other programs' experiments.
	TestPort = 7440
	// TestKindAt is the offset of a frame's kind from the start of its IP payload.
	TestKindAt = 20
	// LeaseQuestion is the kind of frame by which a node probes its peers for a lease. A kernel with a lease sends it
	// back, with CopiedTTL (S20).
	LeaseQuestion = 7
	// CopiedTTL marks frames that a node has copied or sent back. No client's packet has it: they begin with
	// 64, 128 or 255, and no path has 85 hops.
	CopiedTTL = 170
)
