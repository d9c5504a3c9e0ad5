package api

import (
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
)

// Status is what `earshot status --json` prints. Programs read it: names are added, and none
// changes its meaning or goes.
type Status struct {
	Cluster  ClusterStatus   `json:"cluster"`
	Nodes    []NodeStatus    `json:"nodes"`
	Services []ServiceStatus `json:"services"`
	// Warnings say in words what an operator should do something about.
	Warnings []string `json:"warnings"`
	// Details are the same warnings with their codes, and also warnings about failed nodes, missing leases and mixed
	// versions.
	Details []Warning `json:"warning_details"`
}

// Warning is a fault with its code, subject, severity and remedy. docs/warnings.md has the codes.
type Warning = warning.Warning

// Verdict says whether the clients of a service are served.
type Verdict struct {
	// Served is one of the words below.
	Served string `json:"served"`
	// Unserved are the buckets whose clients are known to fail.
	Unserved string `json:"unserved,omitempty"`
	// Why is the reason in words, unless all are served.
	Why string `json:"why,omitempty"`
}

// Which clients are served.
const (
	ServedAll     = "all"
	ServedSome    = "some"
	ServedNone    = "none"
	ServedUnknown = "unknown" // there is a fault that may affect them
)

// Fails reports whether clients are known not to be served.
func (v Verdict) Fails() bool { return v.Served == ServedSome || v.Served == ServedNone }

// ClusterStatus is the cluster as a whole.
type ClusterStatus struct {
	// Leader is the name of the leading node; empty if there is none.
	Leader string `json:"leader"`
	Epoch  uint64 `json:"epoch"`
	// Quorum: this node can reach a leader that a majority of the voters follows.
	Quorum bool `json:"quorum"`
	// Survives: each of two nodes serves for both if its peer is silent.
	Survives bool `json:"survives,omitempty"`
	// LastNode: any node that is left serves the services with `quorum_loss: last_node`. Two nodes have Survives instead.
	LastNode bool `json:"last_node,omitempty"`
	// Survivor is the node that answers for all while most voters are silent; empty while none does. SurvivorSince is
	// when that began, as RFC 3339. Only that node knows it.
	Survivor      string `json:"survivor,omitempty"`
	SurvivorSince string `json:"survivor_since,omitempty"`
	// HearsNobody: this node is the Survivor, and no client has reached it. So it may be cut off while the nodes that it
	// lists as failed serve all clients.
	HearsNobody bool `json:"hears_nobody,omitempty"`
	// Frozen: this node has no leader, and serves by the last bucket map and its peers' promises.
	Frozen bool `json:"frozen,omitempty"`
	// Node is the node that was asked.
	Node string `json:"node"`
	// LeaseMS is the configured lease, in milliseconds.
	LeaseMS int64 `json:"lease_ms"`
	// Trouble is why there is no quorum; nil with one.
	Trouble *Trouble `json:"trouble,omitempty"`
	// Served sums up the verdicts of all services, in their words.
	Served string `json:"served,omitempty"`
	// Note is for people: a limit of the asked node's machine that has done no harm yet.
	Note string `json:"note,omitempty"`
}

// Trouble is why a node has no leader with a majority.
type Trouble struct {
	// Kind is one of the words below. There may be more.
	Kind string `json:"kind"`
	// Since is when the node last heard from a leader, or began (RFC 3339).
	Since string `json:"since"`
	// Why says it in words: a sentence, and perhaps a line for each node.
	Why []string `json:"why"`
	// Next is what somebody can do; empty if waiting is enough.
	Next string `json:"next,omitempty"`
	// OthersMayServe: the node hears other nodes that may have a lease, or has lost its link. So it may be the only one in trouble.
	OthersMayServe bool `json:"others_may_serve,omitempty"`
}

// The kinds of trouble.
const (
	Starting = "starting"  // it began a moment ago, and nothing is wrong
	Waiting  = "waiting"   // it waits for other nodes to form the first cluster
	Refused  = "refused"   // the cluster does not let it in
	CutOff   = "cut off"   // the others have a leader, and cannot reach this node
	NoQuorum = "no quorum" // most voters are missing
	Electing = "electing"  // enough voters are there, and none leads yet
)

// The states of a node.
const (
	StateIn       = "in"
	StateOut      = "out"
	StateDraining = "draining" // out, but it still has flows
	StateFailed   = "failed"
	StateStopped  = "stopped" // its machine was shut down, or its agent stopped
)

// Gone reports whether the node has failed or was stopped.
func (n NodeStatus) Gone() bool { return n.State == StateFailed || n.State == StateStopped }

// The roles of a node.
const (
	RoleNode    = "node"
	RoleWitness = "witness"
)

// NodeStatus is one node as the leader sees it.
type NodeStatus struct {
	Name   string `json:"name"`
	Listen string `json:"listen"`
	State  string `json:"state"`
	// Alive: the node may have a lease.
	Alive  bool `json:"alive"`
	Weight int  `json:"weight"`
	// LeaseMS is how much longer the node may answer at least, in milliseconds; 0 without a lease.
	LeaseMS int64 `json:"lease_ms"`
	Voter   bool  `json:"voter"`
	// Role is "node", or "witness" for a node that only votes.
	Role string `json:"role,omitempty"`
	// Restarting: the others wait for the node while its agent restarts.
	Restarting bool   `json:"restarting,omitempty"`
	Version    string `json:"version,omitempty"`
	// Contact is how the asked node reaches this node: "answers", or why not. It is empty with a quorum.
	Contact string `json:"contact,omitempty"`
	// Queue is the length of the node's run queue per processor.
	Queue float64 `json:"queue"`
	// Foreign is how many frames of other nodes' clients the node hears in a second. XDP: a program on
	// the interface drops them, and not the rules.
	Foreign int  `json:"foreign,omitempty"`
	XDP     bool `json:"xdp,omitempty"`
	// Problems are what the node says is wrong with it.
	Problems []string `json:"problems,omitempty"`
	// DownSince is when the asked node or the leader saw the node fail or stop, as RFC 3339. It is empty if that is unknown.
	DownSince string `json:"down_since,omitempty"`
	// Losses is how often the node failed lately. Time without a failure reduces it.
	Losses int `json:"losses,omitempty"`
	// HeldUntil is when the node's probation ends and it gets buckets again, as RFC 3339 by the
	// leader's clock. HeldMS is the time until then, in milliseconds.
	HeldUntil string `json:"held_until,omitempty"`
	HeldMS    int64  `json:"held_ms,omitempty"`
}

// ServiceStatus is one service, with the nodes that answer for its buckets.
type ServiceStatus struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	MAC     string `json:"mac"`
	Hash    string `json:"hash"`
	// Prefix is the length of the clients' networks in hash mode sourcenet.
	Prefix  int    `json:"prefix,omitempty"`
	Buckets int    `json:"buckets"`
	Seed    uint32 `json:"seed"`
	// Balance is "even", or "load" if the shares follow the nodes' load.
	Balance string `json:"balance,omitempty"`
	// Refuses: no node can serve the service, and new flows are refused.
	Refuses bool `json:"refuses,omitempty"`
	// ServedAlone: a node that is left without a quorum takes the service over.
	ServedAlone bool `json:"served_alone,omitempty"`
	// Ports are those that the service names. None: it has all ports.
	Ports []string `json:"ports"`
	// Nodes has every node, also those without a bucket.
	Nodes []ShareStatus `json:"nodes"`
	// Ownerless are the buckets that no node answers for.
	Ownerless string `json:"ownerless,omitempty"`
	// MACMode is "multicast", "stealth" or "unicast".
	MACMode string `json:"mac_mode,omitempty"`
	// Entry is the node to whose MAC the clients of a unicast address send.
	Entry string `json:"entry,omitempty"`
	// Active is "one" if one node at a time serves, and ActiveNode is that node. There is none during a move.
	Active     string `json:"active,omitempty"`
	ActiveNode string `json:"active_node,omitempty"`
	// RoleBy and Follows are the keys of such a service.
	RoleBy  string `json:"role_by,omitempty"`
	Follows string `json:"follows,omitempty"`
	// Uneven is a note for people: one node has far more than its share of new connections.
	Uneven string `json:"uneven,omitempty"`
	// Ignored is a note for people: the asked node's config file differs from the service, without effect.
	Ignored string `json:"ignored,omitempty"`
	// LastClientMS is the time since the last new client was served, in milliseconds. It is 0 if no node knows of one.
	LastClientMS int64 `json:"last_client_ms,omitempty"`
	// Verdict says whether its clients are served.
	Verdict Verdict `json:"verdict,omitzero"`
}

// ShareStatus is a node's part of a service. Buckets are written as sorted ranges.
type ShareStatus struct {
	Name string `json:"name"`
	// Own are the buckets that the node has. In the buckets of Inherit, former owners may still have
	// flows. The node cannot take over the buckets of Waiting before their former owners have released them.
	Own     string `json:"own"`
	Inherit string `json:"inherit"`
	Waiting string `json:"waiting,omitempty"`
	// Drain are buckets of other nodes in which this node still has flows.
	Drain  string `json:"drain"`
	Pinned string `json:"pinned,omitempty"`
	// Unfit is why the node cannot serve the service: its check fails, the interface is missing or
	// not connected, or the kernel refuses the address or MAC. It is empty if the node can.
	Unfit string `json:"unfit,omitempty"`
	// Cause is the code of why it cannot serve, as docs/cli-json.md lists them.
	Cause string `json:"cause,omitempty"`
	// PassesFallback: the node is unfit, but passes the service's fallback check. If the checks are only in the
	// nodes' files, a server that is alive may count, too.
	PassesFallback bool `json:"passes_fallback,omitempty"`
	// Flows counts the node's open flows of this service, without closing ones.
	Flows int `json:"flows"`
	// Uncounted: the node may have flows, but did not count them in time, or lacks a lease. Flows and Closing are 0 then.
	Uncounted bool `json:"uncounted,omitempty"`
	// Closing counts TCP connections of which one side has sent its FIN.
	Closing int `json:"closing"`
	// Traffic is the node's traffic of this service over the last seconds. It is nil if the node does not tell.
	Traffic *protocol.Rates `json:"traffic,omitempty"`
	// Handshakes are the sampled handshakes of the last 30 s. They are nil if the node does not watch them, or does not tell.
	Handshakes *protocol.Handshakes `json:"handshakes,omitempty"`
	// OldestMS is the age of the oldest flow, if the kernel keeps it (nf_conntrack_timestamp).
	OldestMS int64 `json:"oldest_ms,omitempty"`
	// DrainLeftMS is the time until the last of the node's drains ends, at the latest. For a failed node, it is
	// the rest of the grace.
	DrainLeftMS int64 `json:"drain_left_ms,omitempty"`
	// HeldUntil and HeldMS apply to the whole node, or to the node with this service.
	HeldUntil string `json:"held_until,omitempty"`
	HeldMS    int64  `json:"held_ms,omitempty"`
	// Why says in words why the node gets no buckets.
	Why string `json:"why,omitempty"`
	// Role is one of the words below, in a service with one active node. A node that cannot take part has none.
	Role string `json:"role,omitempty"`
	// StopFails: it is stopping, and its hook has failed to stop the server.
	StopFails bool `json:"stop_fails,omitempty"`
}

// The roles in a service with one active node.
const (
	RoleActive   = "active"
	RoleStandby  = "standby"
	RoleStopping = "stopping" // it was active, and the next one waits for it
	RoleStarting = "starting" // it is the next one, or its server starts
)

// Which says which node answers a client.
type Which struct {
	Service string `json:"service"`
	Client  string `json:"client"`
	Bucket  uint32 `json:"bucket"`
	// Node serves the client; empty if no node does.
	Node string `json:"node"`
	// From are the former owners. They may still have flows of the client.
	From []string `json:"from"`
	// Owner has the bucket, if Node is empty although the map names one.
	Owner string `json:"owner,omitempty"`
	// Why is the reason why no node serves the client, or why it may fail all the same.
	Why string `json:"why,omitempty"`
}

// WithoutNulls is the status with no list that is nil: JSON has null for those.
func (s Status) WithoutNulls() Status {
	s.Nodes = append([]NodeStatus{}, s.Nodes...)
	s.Services = append([]ServiceStatus{}, s.Services...)
	s.Warnings = append([]string{}, s.Warnings...)
	s.Details = append([]Warning{}, s.Details...)
	for i := range s.Services {
		service := &s.Services[i]
		service.Ports = append([]string{}, service.Ports...)
		service.Nodes = append([]ShareStatus{}, service.Nodes...)
	}
	return s
}
