package role

import "earshot/raftstore/cluster"

// A Record is a node's past in one service, which the log does not have. It is stored, so its JSON names stay.
type Record struct {
	// ReplicaIn is the last tenure in which its database has been a replica. For Trusted, see Facts.
	ReplicaIn uint64 `json:"replica_in,omitempty"`
	Trusted   bool   `json:"trusted,omitempty"`
	// ClaimedAt is the index of the state in which a claim has made it the active node (rule O12).
	ClaimedAt uint64 `json:"claimed_at,omitempty"`
}

// NoteReplica takes in that the database is a replica. The facts must be of the newest state: in an old one, a former
// primary is the incumbent.
func (r *Record) NoteReplica(f Facts, tenure uint64) {
	r.Trusted = r.Trusted || !f.Barred
	if r.Trusted || f.Incumbent == Serving {
		r.ReplicaIn = tenure
	}
}

// Holds reports whether the node has taken the role by a claim, and the log has not moved it since.
func (r Record) Holds(v cluster.Service) bool {
	return r.ClaimedAt > 0 && v.OneActive() && Tenure(v) <= r.ClaimedAt
}
