package role

import (
	"time"

	"earshot/raftstore/cluster"
)

// A Record is a node's past in one service, which the log does not have. It is stored, so its JSON names stay.
type Record struct {
	// ReplicaIn is the last tenure in which the node's database was a replica. For Trusted, see Facts.
	ReplicaIn uint64 `json:"replica_in,omitempty"`
	Trusted   bool   `json:"trusted,omitempty"`
	// WasReplica: the database was a replica when it last showed a role.
	WasReplica bool `json:"was_replica,omitempty"`
	// StartFailed: the node's server did not come up, and nothing has shown a repair since.
	StartFailed bool `json:"start_failed,omitempty"`
	// ClaimedAt is the index of the state in which a claim has made the node active (O12).
	ClaimedAt uint64 `json:"claimed_at,omitempty"`
	// Barred: the node was barred in a history that the cluster has given up. The bar holds until the log has it, or
	// the database is a replica (P41).
	Barred bool `json:"barred,omitempty"`

	promotedAt time.Time // when this process first saw the promotion
	watched    bool      // this process has seen the database's role, and the server has run since
}

const (
	// longestSwitchover is how long a manager may take to demote the old primary. A later demotion has another reason,
	// and the second primary is far behind.
	longestSwitchover = 5 * time.Minute
	// longAgo is no tenure: the log's first entry moves nothing.
	longAgo = 1
)

// NotePrimary records that the database is a primary.
func (r *Record) NotePrimary(f Facts, now time.Time) {
	r.noteAnswer(f)
	r.Trusted, r.WasReplica = false, false
	switch {
	case r.ReplicaIn == 0:
	case r.promotedAt.IsZero():
		r.promotedAt = now
	case now.Sub(r.promotedAt) > longestSwitchover:
		r.ReplicaIn = longAgo
	}
}

// NoteReplica records that the database is a replica. The facts must come from the newest state: in an old state, a
// former primary is the incumbent.
func (r *Record) NoteReplica(f Facts, tenure uint64) {
	r.noteAnswer(f)
	r.WasReplica = true
	r.Trusted = r.Trusted || !f.Barred
	if r.Trusted || f.Incumbent == Serving {
		r.ReplicaIn, r.promotedAt = tenure, time.Time{}
	}
}

// noteAnswer ends the trust in a replica that was barred while it was away. It lacks the writes of that time.
func (r *Record) noteAnswer(f Facts) {
	if r.Trusted && f.Barred && !r.watched {
		r.Trusted, r.ReplicaIn = false, longAgo
	}
	r.watched = true
}

// MayRecover reports whether a database that shows no role may be a former primary that is still starting.
func (r Record) MayRecover(barred bool) bool { return barred && !r.watched && !r.WasReplica }

// NoteDown records that the database's server is gone.
func (r *Record) NoteDown() { r.watched = false }

// Holds reports whether the node has taken the role by a claim, and the log has not moved it since.
func (r Record) Holds(v cluster.Service) bool {
	return r.ClaimedAt > 0 && v.OneActive() && Tenure(v) <= r.ClaimedAt
}
