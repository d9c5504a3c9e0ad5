package raftstore

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestANodeWithoutALeaderMeetsTheOnlyVoterP40(t *testing.T) {
	moved := func(f *compareFixture) { f.raftSees("", raft.Server{ID: "a", Address: "b"}) }
	for name, c := range map[string]struct {
		change   setup
		requests int
	}{
		"no leader":             {func(f *compareFixture) { f.losesVote() }, 1},
		"a leader":              {func(f *compareFixture) { f.leadQuickly("b") }, 0},
		"several voters":        {func(f *compareFixture) { f.raftSees("ba") }, 0},
		"the only voter itself": {moved, 0},
	} {
		inComparison(t, name, []setup{notLeading, c.change}, func(f *compareFixture) {
			f.compareVoter(f.t.Context())
			assert.Equal(f.t, c.requests, len(f.requests), "requests")
		})
	}
}

func TestOneMemberWithTheSameHistoryIsEnoughP40(t *testing.T) {
	for name, c := range map[string]struct {
		given  []setup
		shares bool
	}{
		"the same log":    {nil, true},
		"no answer":       {[]setup{failing(1, errSilent)}, false},
		"a newer history": {[]setup{peerAhead}, false},
	} {
		inComparison(t, name, c.given, func(f *compareFixture) {
			f.State().Nodes["silent"] = cluster.Node{Listen: "silent"}
			ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
			defer cancel()
			assert.Equal(f.t, c.shares, f.SharesHistory(ctx), "shares")
			assert.True(f.t, f.reconnected, "over new connections")
			assert.Equal(f.t, !c.shares, ctx.Err() != nil, "waits for the silent node")
		})
	}
}
