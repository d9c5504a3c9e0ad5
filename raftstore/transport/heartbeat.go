package transport

import (
	"bytes"
	"time"

	"github.com/hashicorp/raft"
)

// Heartbeats carry messages between a leader and its followers, so that these need no connections and wake-ups of their
// own. A heartbeat and its reply have a field each that Raft does not read.
type Heartbeats interface {
	// Confirm notes that this node is about to reply to a heartbeat, and reports whether it confirms the leader of that
	// term (rule P2).
	Confirm(term uint64, leader string) bool
	// Confirmed says that a server has confirmed this node as the leader of the term. It was asked
	// at the given time, and sent a message.
	Confirmed(term uint64, server string, asked time.Time, message []byte)
	// MessageTo is what this node, the leader of the term, tells a server: a JSON object.
	MessageTo(server string, term uint64) []byte
	// Answer takes in the message of the leader of the term, and returns the answer.
	Answer(term uint64, leader string, message []byte) []byte
}

// sendHeartbeat makes one call to a follower. Raft uses the same request and response for all calls.
func (t *Transport) sendHeartbeat(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if t.heartbeats == nil {
		return t.sendEntries(id, at, q, a)
	}
	*a = raft.AppendEntriesResponse{}
	asked := time.Now()
	told := *q
	*messageIn(&told) = t.heartbeats.MessageTo(string(id), q.Term)
	err := t.sendEntries(id, at, &told, a)
	if err == nil && a.Term == q.Term && confirms(a) {
		t.heartbeats.Confirmed(q.Term, string(id), asked, a.Addr)
	}
	return err
}

// messageIn is the field of a heartbeat that has the message. Raft does not read it any more.
func messageIn(q *raft.AppendEntriesRequest) *[]byte {
	return &q.Leader //nolint:staticcheck // it is free because it is deprecated
}

// confirms reports whether the reply to a heartbeat is also a voter's confirmation, and has a message. Raft
// never sets this field after a success.
func confirms(a *raft.AppendEntriesResponse) bool { return a.Success && a.NoRetryBackoff }

func (t *Transport) receiveHeartbeat(call raft.RPC) {
	answer, done := t.skipQueue(call)
	if !done {
		t.enqueue(call)
		return
	}
	a, ok := answer.Response.(*raft.AppendEntriesResponse)
	if q := call.Command.(*raft.AppendEntriesRequest); ok && confirms(a) && bytes.HasPrefix(*messageIn(q), []byte("{")) {
		a.Addr = t.heartbeats.Answer(q.Term, string(q.ID), *messageIn(q))
	}
	call.Respond(answer.Response, answer.Error)
}

// skipQueue has Raft reply to a heartbeat at once if this node is a follower in the heartbeat's term, and reports
// whether it did.
func (t *Transport) skipQueue(call raft.RPC) (answer raft.RPCResponse, done bool) {
	defer t.enterGate()()
	r := t.raft.Load()
	q, ok := call.Command.(*raft.AppendEntriesRequest)
	if !ok || r == nil || r.State() != raft.Follower || r.CurrentTerm() != q.Term {
		return answer, false
	}
	// The voter notes it first: it must never have confirmed a leader later than it says.
	confirmed := t.heartbeats != nil && t.heartbeats.Confirm(q.Term, string(q.ID))
	answers := make(chan raft.RPCResponse, 1)
	t.heartbeat(raft.RPC{Command: q, RespChan: answers})
	select {
	case answer = <-answers:
	default:
		answer.Error = raft.ErrTransportShutdown // Raft is stopping, and does not reply
	}
	if a, ok := answer.Response.(*raft.AppendEntriesResponse); ok && a.Success {
		a.NoRetryBackoff = confirmed
		t.pace.heard()
	}
	return answer, true
}
