package role

import (
	"time"

	"earshot/raftstore/cluster"
)

// A Record is a node's past in one service, which the log does not have. It is stored, so its JSON names stay.
type Record struct {
	// ReplicaIn is the last tenure in which its database has been a replica. For Trusted, see Facts.
	ReplicaIn uint64 `json:"replica_in,omitempty"`
	Trusted   bool   `json:"trusted,omitempty"`
	// WasReplica: that is the last role that it has shown.
	WasReplica bool `json:"was_replica,omitempty"`
	// StartFailed: its server did not come up, and nothing has shown a repair since.
	StartFailed bool `json:"start_failed,omitempty"`
	// ClaimedAt is the index of the state in which a claim has made it the active node (rule O12).
	ClaimedAt uint64 `json:"claimed_at,omitempty"`
	// Barred: it was, in a history that has lost. That holds until the log has the bar, or the database is a replica (rule P41).
	Barred bool `json:"barred,omitempty"`

	promotedAt time.Time // as this process has seen it
	watched    bool      // this process has seen its role, and its server has run since
}

const (
	// longestSwitchover is how long a manager may take to demote the old primary. A later demotion has another reason,
	// and the second primary is far behind.
	longestSwitchover = 5 * time.Minute
	// longAgo is no tenure: the log's first entry moves nothing.
	longAgo = 1
)

// NotePrimary takes in that the database is a primary.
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

// NoteReplica takes in that the database is a replica. The facts must be of the newest state: in an old one, a former
// primary is the incumbent.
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

// NoteDown takes in that the database's server is gone.
func (r *Record) NoteDown() { r.watched = false }

// Holds reports whether the node has taken the role by a claim, and the log has not moved it since.
func (r Record) Holds(v cluster.Service) bool {
	return r.ClaimedAt > 0 && v.OneActive() && Tenure(v) <= r.ClaimedAt
}
