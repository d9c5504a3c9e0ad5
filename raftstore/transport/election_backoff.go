package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// electionBackoff gives an election more time when earlier elections failed. In each election every voter writes the
// term and its vote to the disk. With slow disks a candidate times out before the replies arrive. It then starts
// another election, and all voters write again: without more time nobody would ever be elected.
//
// Other nodes must not start an election meanwhile, so voters refuse them their pre-vote, which
// binds nobody.
type electionBackoff struct {
	first time.Duration // the configured election timeout
	timer electionTimer

	mu     sync.Mutex
	term   uint64        // of the last election
	by     raft.ServerID // its candidate
	at     time.Time     // its start
	failed int           // elections since the last leader, the current one included
}

// electionTimer sets Raft's election timeout.
type electionTimer interface {
	setElectionTimeout(d time.Duration)
}

const (
	// quickElections keep the configured timeout: the first one can fail because two nodes shared
	// the votes. Each later election has twice the time of the one before.
	quickElections = 2
	// maxElectionFactor limits the timeout to four leases.
	maxElectionFactor = 16
)

// timeout returns the timeout of the next election.
func (e *electionBackoff) timeout() time.Duration {
	return min(e.first<<max(e.failed+1-quickElections, 0), maxElectionFactor*e.first)
}

// begin notes that a server asks for votes.
func (e *electionBackoff) begin(q *raft.RequestVoteRequest) {
	e.mu.Lock()
	defer e.mu.Unlock()
	id := raft.ServerID(q.ID)
	if q.Term == e.term && id < e.by {
		e.by = id // all voters prefer the same one of two candidates, as preVoteGuard does
	}
	if q.Term <= e.term {
		return
	}
	e.term, e.by, e.at = q.Term, id, time.Now()
	e.failed = min(e.failed+1, maxElectionFactor)
	e.timer.setElectionTimeout(e.timeout())
}

// end notes that there is a leader.
func (e *electionBackoff) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failed > 0 {
		e.failed = 0
		e.timer.setElectionTimeout(e.first)
	}
}

// refuse rejects a call that asks for a pre-vote during the long election of another node, and reports whether it did.
func (e *electionBackoff) refuse(call raft.RPC) bool {
	q, ok := call.Command.(*raft.RequestPreVoteRequest)
	if !ok {
		return false
	}
	e.mu.Lock()
	underWay := e.failed > quickElections && e.by != raft.ServerID(q.ID) && time.Since(e.at) < e.timeout()
	e.mu.Unlock()
	if underWay {
		refusePreVote(call, q)
	}
	return underWay
}
