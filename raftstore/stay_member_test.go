package raftstore

import (
	"slices"
	"testing"
)

// The leader, Raft's servers, the state and `peers` name the same nodes.
func TestARejoinAsksEachMemberOnce(t *testing.T) {
	got := distinctOthers("b:1", []string{"c:1", "", "a:1", "a:1", "b:1", "c:1", "d:1", "a:1"})
	if want := []string{"c:1", "a:1", "d:1"}; !slices.Equal(got, want) {
		t.Errorf("asks %q, want %q", got, want)
	}
}
