package raftstore

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestLeaderlessNodeComparesWithTheOnlyVoterP40(t *testing.T) {
	moved := func(f *compareFixture) { f.raftSees("", raft.Server{ID: "a", Address: "b"}) }
	for name, c := range map[string]struct {
		change   setup
		requests int
	}{
		"no leader":             {change: func(f *compareFixture) { f.losesVote() }, requests: 1},
		"a leader":              {change: func(f *compareFixture) { f.leadQuickly("b") }, requests: 0},
		"several voters":        {change: func(f *compareFixture) { f.raftSees("ba") }, requests: 0},
		"the only voter itself": {change: moved, requests: 0},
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
		"the same log":    {shares: true},
		"no answer":       {given: []setup{failing(1, errSilent)}, shares: false},
		"a newer history": {given: []setup{peerAhead}, shares: false},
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
