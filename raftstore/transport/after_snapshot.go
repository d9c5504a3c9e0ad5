package transport

import "github.com/hashicorp/raft"

// SetRestored names the last index of the snapshot that the node's state is from. Call it before Start.
func (t *Transport) SetRestored(index func() uint64) { t.restored = index }

// afterSnapshot leaves out what a snapshot has already. A node that has taken a peer's state is ahead of what its
// leader sends next. hashicorp/raft would refuse that, and go back until it replays the voters of long ago.
func afterSnapshot(q *raft.AppendEntriesRequest, index uint64) *raft.AppendEntriesRequest {
	if q.PrevLogEntry > index || index == 0 {
		return q
	}
	rest := *q
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // a snapshot is committed, so it matches
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= index {
		rest.Entries = rest.Entries[1:]
	}
	// Later entries of this node's log may not be the leader's.
	rest.LeaderCommitIndex = min(q.LeaderCommitIndex, index+uint64(len(rest.Entries)))
	return &rest
}

// hasSnapshot reports that the node's own snapshot is newer than its leader's.
func (t *Transport) hasSnapshot(q *raft.InstallSnapshotRequest) bool {
	r := t.raft.Load()
	return r != nil && t.restored != nil && r.CurrentTerm() <= q.Term && q.LastLogIndex < t.restored()
}
