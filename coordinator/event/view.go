package event

import (
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// View is the cluster as one node sees it at one moment.
type View struct {
	// Self is the node that looks.
	Self     string
	Epoch    uint64
	Nodes    map[string]cluster.Node
	Services map[string]Service
	Leader   string
	// Quorum and Lease are the node's own. WhyNoLease is the reason if it has no lease.
	Quorum, Lease bool
	WhyNoLease    string
	// ClaimedFor names the peer while this node serves for both of two nodes.
	ClaimedFor string
	// LastNode: this node does so as the last one of a larger cluster.
	LastNode bool
	// HearsNobody: no client has reached it meanwhile.
	HearsNobody bool
	// Repairs counts how often the node's kernel was repaired.
	Repairs uint64
	// Details are the warnings of the status.
	Details []warning.Warning
	// Entries has the entry node of each unicast address.
	Entries map[string]string
}

// Service is a service of the cluster.
type Service struct {
	Definition cluster.Definition
	Hash       hashmode.Spec
	// Shares has the nodes' parts of the service.
	Shares map[string]Share
}

// Share is a node's part of a service.
type Share struct {
	// Open are the buckets whose new flows the node accepts. In the buckets of Drain it keeps old flows.
	Open, Drain hashmode.Set
}
