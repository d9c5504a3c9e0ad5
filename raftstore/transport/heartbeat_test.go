package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
)

// fakeHeartbeats is a node that adds a message to each heartbeat, as leader and as follower.
type fakeHeartbeats struct {
	refuse    bool // it does not confirm the leader
	confirmed []string
	heard     []string
}

func (h *fakeHeartbeats) Confirm(uint64, string) bool { return !h.refuse }

func (h *fakeHeartbeats) Confirmed(_ uint64, server string, _ time.Time, message []byte) {
	h.confirmed = append(h.confirmed, server+" says "+string(message))
}

func (h *fakeHeartbeats) MessageTo(string, uint64) []byte { return []byte(`{"for":"b"}`) }

func (h *fakeHeartbeats) Answer(_ uint64, _ string, message []byte) []byte {
	h.heard = append(h.heard, string(message))
	return []byte(`{"from":"b"}`)
}

// directNetwork carries the calls of a leader to a follower.
type directNetwork struct {
	Network
	to *Transport
}

func (n directNetwork) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	answer := make(chan raft.RPCResponse, 1)
	n.to.receiveHeartbeat(raft.RPC{Command: q, RespChan: answer})
	r := <-answer
	*a = *r.Response.(*raft.AppendEntriesResponse)
	return r.Error
}

// beatOnce sends one heartbeat from a leader to a follower whose Raft is real.
func beatOnce(t *testing.T, leader, follower Heartbeats) {
	t.Helper()
	r := newRaft(t)
	to := NewTransport(nil, time.Second)
	to.heartbeats = follower
	to.Attach(r)
	to.heartbeat = func(call raft.RPC) {
		call.Respond(&raft.AppendEntriesResponse{Addr: []byte("b:7440"), Term: r.CurrentTerm(), Success: true}, nil)
	}
	from := NewTransport(directNetwork{to: to}, time.Second)
	from.heartbeats = leader
	q := raft.AppendEntriesRequest{Term: r.CurrentTerm(),
		Addr: []byte("a:7440")}
	*messageIn(&q) = q.Addr
	var a raft.AppendEntriesResponse
	if err := from.AppendEntries("b", "b:7440", &q, &a); err != nil || !a.Success {
		t.Fatalf("%+v, %v", a, err)
	}
	assert.Equal(t, "a:7440", string(*messageIn(&q)), "Raft's own request has become %+v", q)
}

// A leader and a follower of this version talk by heartbeats. Between them and older versions, a
// heartbeat is a heartbeat: those do not note it as a confirmation (rule P2), and have an address in
// place of a message.
func TestHeartbeatsCarryMessages(t *testing.T) {
	a, b := &fakeHeartbeats{}, &fakeHeartbeats{}
	beatOnce(t, a, b)
	if len(b.heard) != 1 || b.heard[0] != `{"for":"b"}` || len(a.confirmed) != 1 || a.confirmed[0] != `b says {"from":"b"}` {
		t.Errorf("the leader heard %q, the follower %q", a.confirmed, b.heard)
	}
	a, b = &fakeHeartbeats{}, &fakeHeartbeats{}
	beatOnce(t, a, nil)
	beatOnce(t, nil, b)
	assert.Empty(t, a.confirmed, "what the leader heard, with an older version")
	assert.Empty(t, b.heard, "what the follower heard, with an older version")
	a, b = &fakeHeartbeats{}, &fakeHeartbeats{refuse: true}
	beatOnce(t, a, b)
	assert.Empty(t, a.confirmed, "confirmed by a voter that knows of a later leader")
}
