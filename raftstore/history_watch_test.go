package raftstore

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

func TestANodeWithoutALeaderMeetsTheOnlyVoterP40(t *testing.T) {
	moved := func(m *meeting) { m.raftSees("", raft.Server{ID: "a", Address: "b"}) }
	for name, c := range map[string]struct {
		change twist
		meets  bool
	}{
		"no leader":             {func(m *meeting) { m.losesVote() }, true},
		"a leader":              {func(m *meeting) { m.leadQuickly("b") }, false},
		"several voters":        {func(m *meeting) { m.raftSees("ba") }, false},
		"the only voter itself": {moved, false},
	} {
		inMeeting(t, name, []twist{notLeading, c.change}, func(m *meeting) {
			m.meetVoter(m.t.Context())
			m.want("meets", len(m.requests) > 0, c.meets)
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
			m.want("shares", m.SharesHistory(ctx), c.shares)
			m.want("waits for the silent node", ctx.Err() != nil, !c.shares)
		})
	}
}
