package cluster

import (
	"reflect"
	"time"

	"earshot/raftstore/cause"
)

// MaxWeight is the largest weight of a node. A node of weight 0 is a last resort: it gets buckets
// only while no other node can have them.
const MaxWeight = 1000

// Node is a machine that runs the agent, or a witness.
type Node struct {
	Name string `json:"name"`
	// ServerID is the random id of the node's data directory (rule P9).
	ServerID string `json:"server_id"`
	Listen   string `json:"listen"`
	Weight   int    `json:"weight"`
	// Witness: the node only votes.
	Witness bool `json:"witness,omitempty"`
	// Reads is the newest format of commands that the node reads; 0 means 1.
	Reads int `json:"reads,omitempty"`
	// NoQueue: the node's kernel cannot queue packets (rule P24).
	NoQueue bool `json:"no_queue,omitempty"`
	// Out: the operator has taken the node out, so it gets no new flows.
	Out bool `json:"out,omitempty"`
	// Cut: a node that is out does not wait until its flows have ended.
	Cut bool `json:"cut,omitempty"`
	// Failed: a leader has declared the node dead and has not heard from it since.
	Failed bool `json:"failed,omitempty"`
	// Changed is the index at which the node last joined, was declared dead or came back. A lease
	// for an older map is not valid for it.
	Changed uint64 `json:"changed"`
	// RestartLease is the length of the node's restart lease; 0 for none.
	RestartLease time.Duration `json:"rest,omitempty"`
	// Lease is the longest ordinary lease that the node's kernel may have. It is 0 in the data of
	// an early release. Nodes have different ones while the lease is being changed.
	Lease time.Duration `json:"lease,omitempty"`
	// RestartProcess is the agent process that last asked for a restart lease. Only a later process
	// can end that lease.
	RestartProcess int64 `json:"rest_by,omitempty"`
	// NotReady has, by service, the reason why the living node cannot serve it.
	NotReady map[string]string `json:"unfit,omitempty"`
	// FallbackReady names services that the node is not ready for, but could take as a fallback if no node serves them.
	// The value is true if the node passes the check for that case.
	FallbackReady map[string]bool `json:"spare,omitempty"`
	// OnProbation: the node joined or came back lately. It gets no buckets that others can have.
	OnProbation bool `json:"held,omitempty"`
	// Failures counts recent failures: of the node under "", and to serve a service under its name.
	Failures map[string]int `json:"losses,omitempty"`
	// Prefer has, by service, the buckets that the node prefers, as hashmode.Set writes them.
	Prefer map[string]string `json:"prefer,omitempty"`
	// MACs has, by relayed address, the MAC of the node's interface there.
	MACs map[string]string `json:"macs,omitempty"`
}

// In reports whether the node takes part: it is no witness, not out and not failed.
func (n Node) In() bool { return !n.Out && !n.Failed && !n.Witness }

// Serves reports whether the node can be given buckets of the service.
func (n Node) Serves(service string) bool {
	_, notReady := n.NotReady[service]
	return n.In() && !notReady
}

// Ready reports whether nothing is wrong with the node's server: it can serve, or its database is a replica.
func (n Node) Ready(service string) bool {
	why, notReady := n.NotReady[service]
	return !notReady || why == cause.ReplicaText
}

// PassesFallback reports whether a node that is not ready passes a fallback check, or may. The state ranks a
// server that is merely alive the same, so the service must have such a check, or keep its checks in files.
func (n Node) PassesFallback(v Service) bool {
	return n.FallbackReady[v.Name] && !v.OneActive() && (len(v.FallbackChecks) > 0 || len(v.Checks) == 0)
}

// Restarting reports whether the node's agent restarts. The node then applies no new map, so it can
// neither take a bucket nor release one.
func (n Node) Restarting() bool { return n.RestartLease != 0 }

// Equal reports whether two nodes are the same in everything.
func (n Node) Equal(m Node) bool { return reflect.DeepEqual(n, m) }

// whyNotServing is the reason why the node cannot be given buckets of the service.
func (n Node) whyNotServing(service string) string {
	switch {
	case n.Failed:
		return "it has failed"
	case n.Out:
		return "it is out"
	case n.Restarting():
		return "it is restarting"
	case n.NotReady[service] == "":
		return "its MAC is not known yet"
	}
	return n.NotReady[service]
}
