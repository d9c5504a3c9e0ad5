package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// slowElection gives an election the time that the disks need. The candidate writes its term and its
// vote, and then each voter does: four writes in a row. Raft's own timeout would end the election
// before that, and other nodes would start theirs meanwhile.
//
// So a candidate's timeout grows by four of its own writes. And a node with a slow disk supports one
// candidate at a time: it refuses pre-votes to all others for that long. Fast disks change nothing.
type slowElection struct {
	lease     time.Duration
	timer     electionAllowance
	writeTime func() time.Duration

	mu      sync.Mutex
	round   *raft.RequestPreVoteRequest // this node's newest; Raft sends the same one to all voters
	granted int                         // pre-votes of others in that round
	asking  bool                        // this node has asked for votes since
	by      raft.ServerID               // the candidate that this node supports; empty for none
	at      time.Time                   // since when
}

// electionAllowance makes a candidate's timeout longer.
type electionAllowance interface {
	allow(more time.Duration)
}

// slowestWrite is the longest write that an election allows for.
const slowestWrite = 2500 * time.Millisecond

// allowance is the time that the disks add to an election; 0 if this node's disk is fast.
func (e *slowElection) allowance() time.Duration {
	if write := e.writeTime(); write > e.lease/16 {
		return 4 * min(write, slowestWrite)
	}
	return 0
}

// supportsOther reports whether another server's election is under way. The caller has the lock.
func (e *slowElection) supportsOther(than []byte) bool {
	return e.by != "" && e.by != raft.ServerID(than) && time.Since(e.at) < e.allowance()
}

// ask notes that this node asks for a pre-vote, and reports whether it may.
func (e *slowElection) ask(q *raft.RequestPreVoteRequest) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.round != q {
		e.round, e.granted, e.asking = q, 0, false
		e.timer.allow(0) // a refused pre-vote costs no write, and is repeated soon
	}
	return !e.supportsOther(q.ID)
}

// won notes a pre-vote for this node. With a majority Raft starts its timer and then writes the term.
// Nobody knows yet how long that takes, so the timer gets the most until the votes are asked for.
// It reports whether that has happened.
func (e *slowElection) won(q *raft.RequestPreVoteRequest, voters int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.round != q {
		return false
	}
	e.granted++
	if e.granted != voters/2 {
		return false
	}
	e.by, e.at = raft.ServerID(q.ID), time.Now()
	e.timer.allow(2 * slowestWrite)
	return true
}

// timeoutNoticed is how long Raft gets to take a new timeout in. If the deciding pre-vote reaches it at the
// same time, it may start the election with the old one. Nothing tells when it has, and a miss costs
// only a second election.
const timeoutNoticed = time.Millisecond

// stand notes that this node asks for votes.
func (e *slowElection) stand(q *raft.RequestVoteRequest) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.by, e.at, e.asking = raft.ServerID(q.ID), time.Now(), true
	e.timer.allow(e.allowance())
}

// wrote corrects the timeout after a write, because the one before may have hung.
func (e *slowElection) wrote() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.asking {
		e.timer.allow(e.allowance())
	}
}

// support notes that another server asks for votes, or has got this node's pre-vote. More pre-votes do not
// extend the support: a server that cannot win would block the others for ever.
func (e *slowElection) support(id []byte, extend bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if extend || e.by == "" || time.Since(e.at) >= e.allowance() {
		e.by, e.at = raft.ServerID(id), time.Now()
	}
}

// end notes that there is a leader.
func (e *slowElection) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.by, e.round, e.asking = "", nil, false
}

// refuse rejects a call that asks for a pre-vote during another server's election, and reports whether it did.
func (e *slowElection) refuse(call raft.RPC) bool {
	q, ok := call.Command.(*raft.RequestPreVoteRequest)
	if !ok {
		return false
	}
	e.mu.Lock()
	underWay := e.supportsOther(q.ID)
	e.mu.Unlock()
	if underWay {
		refusePreVote(call, q)
	}
	return underWay
}

// SetWriteTime says how the transport learns how long a write to this node's disk takes. Call it before Start.
func (t *Transport) SetWriteTime(f func() time.Duration) { t.slow.writeTime, t.pace.writeTime = f, f }

// Wrote must be called after each write to this node's disk.
func (t *Transport) Wrote() { t.slow.wrote() }

// answerPreVote has Raft reply to a call for a pre-vote, and notes if it is granted.
func (t *Transport) answerPreVote(call raft.RPC, candidate []byte) {
	answers := make(chan raft.RPCResponse, 1)
	t.enqueue(raft.RPC{Command: call.Command, RespChan: answers})
	select {
	case answer := <-answers:
		if a, ok := answer.Response.(*raft.RequestPreVoteResponse); ok && a.Granted {
			t.slow.support(candidate, false)
		}
		call.Respond(answer.Response, answer.Error)
	case <-t.closed:
		call.Respond(nil, raft.ErrTransportShutdown)
	}
}
