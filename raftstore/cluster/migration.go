package cluster

import (
	"slices"
)

// This file has the marks that show a move from keepalived, or back to it. The commands write them into the key
// `nodes` of each service, as names that no machine has, and the status reads them. Package cutover has the steps.

// A MigrationStage says how far the move of a service is.
type MigrationStage int

// The stages.
const (
	NoMigration MigrationStage = iota
	// MigrationPending: `init --from` has not committed. keepalived serves, or the cluster does for a test.
	MigrationPending
	// MigrationDraining: `leave --to` draws the clients to the first node. The others can still take over.
	MigrationDraining
	// MigrationWithdrawn: the first node hands the address to its keepalived, and no other node may serve it.
	MigrationWithdrawn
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

// MigrationOf reads the key `nodes`. first is the node on which a rollback has begun, or "".
func MigrationOf(nodes []string) (_ MigrationStage, first string) {
	if slices.Contains(nodes, WithdrawnMark) {
		for _, name := range nodes {
			if name != WithdrawnMark {
				return MigrationWithdrawn, name
			}
		}
		return MigrationWithdrawn, ""
	}
	for _, name := range nodes {
		if slices.Contains(nodes, DrainingMark(name)) && DrainingMark(name) != name {
			return MigrationDraining, name
		}
	}
	if slices.Contains(nodes, PendingMark) {
		return MigrationPending, ""
	}
	return NoMigration, ""
}

// MigrationIn is Of for a service of the cluster. The name of a member is no mark.
func MigrationIn(st *State, service string) (_ MigrationStage, first string) {
	stage, first := MigrationOf(st.Lead(service).Nodes)
	if stage == NoMigration {
		return NoMigration, ""
	}
	mark := map[MigrationStage]string{MigrationPending: PendingMark, MigrationDraining: DrainingMark(first), MigrationWithdrawn: WithdrawnMark}[stage]
	if _, isMember := st.Nodes[mark]; isMember {
		return NoMigration, ""
	}
	return stage, first
}
