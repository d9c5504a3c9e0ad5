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
	moved := func(m *meeting) { m.raftSees("", raft.Server{ID: "a", Address: "b"}) }
	for name, c := range map[string]struct {
		change   twist
		requests int
	}{
		"no leader":             {func(m *meeting) { m.losesVote() }, 1},
		"a leader":              {func(m *meeting) { m.leadQuickly("b") }, 0},
		"several voters":        {func(m *meeting) { m.raftSees("ba") }, 0},
		"the only voter itself": {moved, 0},
	} {
		inMeeting(t, name, []twist{notLeading, c.change}, func(m *meeting) {
			m.compareVoter(m.t.Context())
			assert.Equal(m.t, c.requests, len(m.requests), "requests")
		})
	}
}

func TestOneMemberWithTheSameHistoryIsEnoughP40(t *testing.T) {
	for name, c := range map[string]struct {
		twists []twist
		shares bool
	}{
		"the same log":    {nil, true},
		"no answer":       {[]twist{failing(1, errSilent)}, false},
		"a newer history": {[]twist{peerAhead}, false},
	} {
		inMeeting(t, name, c.twists, func(m *meeting) {
			m.State().Nodes["silent"] = cluster.Node{Listen: "silent"}
			ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
			defer cancel()
			assert.Equal(m.t, c.shares, m.SharesHistory(ctx), "shares")
			assert.True(m.t, m.reconnected, "over new connections")
			assert.Equal(m.t, !c.shares, ctx.Err() != nil, "waits for the silent node")
		})
	}
}
