package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Of two that stand for election at the same moment one lets the other be elected,
// and for a moment only.
func TestPreVoteGuardBreaksTies(t *testing.T) {
	const lease = 800 * time.Millisecond
	for _, tc := range []struct {
		name     string
		self     string
		granted  bool // by b, which asks in its turn
		answered bool
		after    time.Duration
		refused  bool
	}{
		{name: "both have asked: the lower id", self: "a", refused: true},
		{name: "both have asked: the higher id", self: "c"},
		{name: "has b's: the lower id", self: "a", granted: true, answered: true, refused: true},
		{name: "has b's: the higher id", self: "c", granted: true, answered: true, refused: true},
		{name: "was refused by b", self: "a", answered: true},
		{name: "asked long ago", self: "a", after: lease / 8},
		{name: "has b's from long ago", self: "c", granted: true, answered: true, after: lease / 8},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPreVoteGuard(lease)
				own := p.ask("b", &raft.RequestPreVoteRequest{ID: []byte(tc.self)})
				if tc.answered {
					p.answered("b", own, tc.granted)
				}
				time.Sleep(tc.after)
				heard := make(chan raft.RPCResponse, 1)
				late := p.refuse(raft.RPC{Command: &raft.RequestPreVoteRequest{ID: []byte("b"), Term: 7}, RespChan: heard})
				if late != tc.refused || late != (len(heard) == 1) {
					t.Fatalf("refused: %v, answers: %d", late, len(heard))
				}
				if late {
					if r := (<-heard).Response.(*raft.RequestPreVoteResponse); r.Granted || r.Term != 7 {
						t.Errorf("answered %+v", r)
					}
				}
				if p.refuse(raft.RPC{Command: &raft.RequestVoteRequest{ID: []byte("b")}}) {
					t.Error("a vote is refused")
				}
			})
		})
	}
}
