package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// preVoteGuard keeps two nodes from starting an election at the same moment. Each would vote for
// itself and refuse the other, and the cluster would have no leader for another election timeout.
//
// It refuses pre-votes only, which bind nobody. A node that is being elected refuses the others.
// If two nodes ask each other, the one with the lower id wins. A refusal ends soon, so that a
// node that cannot be elected does not stop the others.
//
// Two of five voters can still share the votes of the other three. It made elections longer
// (BenchmarkElection) when those three also refused the second node.
type preVoteGuard struct {
	lasts time.Duration // how long a refusal lasts

	mu    sync.Mutex
	asked map[raft.ServerID]*preVote
}

// A preVote is this node's request for another node's pre-vote.
type preVote struct {
	by      raft.ServerID // this node
	at      time.Time
	granted bool
}

func newPreVoteGuard(lease time.Duration) preVoteGuard {
	return preVoteGuard{lasts: lease / 8, asked: map[raft.ServerID]*preVote{}}
}

// ask notes that this node asks a server for its pre-vote. answered must follow.
func (g *preVoteGuard) ask(id raft.ServerID, q *raft.RequestPreVoteRequest) *preVote {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := &preVote{by: raft.ServerID(q.ID), at: time.Now()}
	g.asked[id] = own
	return own
}

func (g *preVoteGuard) answered(id raft.ServerID, own *preVote, granted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own.granted = granted
	if !granted && g.asked[id] == own {
		delete(g.asked, id)
	}
}

// refuse rejects a call that asks for this node's pre-vote too late, and reports whether it did.
func (g *preVoteGuard) refuse(call raft.RPC) bool {
	q, ok := call.Command.(*raft.RequestPreVoteRequest)
	if !ok {
		return false
	}
	id := raft.ServerID(q.ID)
	g.mu.Lock()
	own := g.asked[id]
	late := own != nil && time.Since(own.at) < g.lasts && (own.granted || own.by < id)
	g.mu.Unlock()
	if late {
		refusePreVote(call, q)
	}
	return late
}

func refusePreVote(call raft.RPC, q *raft.RequestPreVoteRequest) {
	call.Respond(&raft.RequestPreVoteResponse{Term: q.Term}, nil)
}
