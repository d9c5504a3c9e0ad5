// Package migration has the marks that show a move from keepalived, or back to it. The commands write them into the key
// `nodes` of each service, as names that no machine has, and the status reads them. Package cutover has the steps.
package migration

import (
	"slices"

	"earshot/raftstore/cluster"
)

// A Stage says how far the move of a service is.
type Stage int

// The stages.
const (
	None Stage = iota
	// Pending: `init --from` has not committed. keepalived serves, or the cluster does for a test.
	Pending
	// Draining: `leave --to` draws the clients to the first node. The others can still take over.
	Draining
	// Withdrawn: the first node hands the address to its keepalived, and no other node may serve it.
	Withdrawn
)

// The marks of Pending and Withdrawn.
const (
	PendingMark   = "keepalived"
	WithdrawnMark = "keepalived-again"
)

// DrainingMark names the first node, so that Raft decides between two commands. It is cut to the longest name of a node.
func DrainingMark(first string) string {
	mark := "keepalived-on-" + first
	return mark[:min(len(mark), 63)]
}

// Of reads the key `nodes`. first is the node on which a rollback has begun, or "".
func Of(nodes []string) (_ Stage, first string) {
	if slices.Contains(nodes, WithdrawnMark) {
		for _, name := range nodes {
			if name != WithdrawnMark {
				return Withdrawn, name
			}
		}
		return Withdrawn, ""
	}
	for _, name := range nodes {
		if slices.Contains(nodes, DrainingMark(name)) && DrainingMark(name) != name {
			return Draining, name
		}
	}
	if slices.Contains(nodes, PendingMark) {
		return Pending, ""
	}
	return None, ""
}

// In is Of for a service of the cluster. The name of a member is no mark.
func In(st *cluster.State, service string) (_ Stage, first string) {
	stage, first := Of(st.Lead(service).Nodes)
	if stage == None {
		return None, ""
	}
	mark := map[Stage]string{Pending: PendingMark, Draining: DrainingMark(first), Withdrawn: WithdrawnMark}[stage]
	if _, isMember := st.Nodes[mark]; isMember {
		return None, ""
	}
	return stage, first
}
