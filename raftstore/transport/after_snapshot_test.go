package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestEntriesThatASnapshotHasAreLeftOut(t *testing.T) {
	type outcome struct{ previous, entries, commit uint64 }
	q := &raft.AppendEntriesRequest{PrevLogEntry: 5, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 6}, {Index: 7}}, LeaderCommitIndex: 9}
	for index, want := range map[uint64]outcome{0: {5, 2, 9}, 4: {5, 2, 9}, 5: {0, 2, 7}, 6: {0, 1, 7}, 7: {0, 0, 7}, 12: {0, 0, 9}} {
		rest := afterSnapshot(q, index)
		got := outcome{rest.PrevLogEntry, uint64(len(rest.Entries)), rest.LeaderCommitIndex}
		if got != want {
			t.Errorf("snapshot %d: %+v, want %+v", index, got, want)
		}
	}
}
