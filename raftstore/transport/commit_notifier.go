package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// commitNotifier tells followers at once what is committed. hashicorp/raft v1.8.0 tells them with
// the next entry or after CommitTimeout, and the clients of a dead node wait for that message.
// An entry just for that is one more write to every disk: then all of three nodes have a command
// after 13 ms instead of 9 (BenchmarkCommit, on a busy machine).
//
// The message is the one that Raft sends after CommitTimeout: AppendEntries without entries. It is
// safe for two reasons. The leader tells only what it proposed and sent in its current term,
// because another leader may have written something else at that index. And a message never goes
// beyond the last entry that the follower confirmed, because later ones may be another leader's.
type commitNotifier struct {
	sender entrySender

	mu        sync.Mutex
	stopped   bool
	term      uint64 // the newest one
	index     uint64 // the newest entry of that term that is known to be committed
	followers map[raft.ServerID]*follower
	messages  sync.WaitGroup
}

// entrySender calls a follower once.
type entrySender interface {
	sendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

// follower is what the notifier knows of one follower. The notifier's lock protects it.
type follower struct {
	// turn is held during a call: two calls at once would need another connection. It is a
	// channel for testing/synctest.
	turn chan struct{}
	at   raft.ServerAddress
	// confirmed is the last call that succeeded, without its entries: the follower has the log up
	// to PrevLogEntry and knows of commits up to LeaderCommitIndex. It is zero after a failure.
	confirmed raft.AppendEntriesRequest
	due       bool // a message waits for its turn
}

// sendEntries sends entries of Raft's, and remembers what the follower has then.
func (n *commitNotifier) sendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	f := n.follower(id)
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	if err := n.sender.sendEntries(id, at, q, a); err != nil || !a.Success {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	f.at, f.confirmed = at, *q
	f.confirmed.Entries = nil
	if len(q.Entries) > 0 {
		last := q.Entries[len(q.Entries)-1]
		f.confirmed.PrevLogEntry, f.confirmed.PrevLogTerm = last.Index, last.Term
	}
	n.notify(id, f)
	return nil
}

func (n *commitNotifier) follower(id raft.ServerID) *follower {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil {
		f = &follower{turn: make(chan struct{}, 1)}
		if n.followers == nil {
			n.followers = map[raft.ServerID]*follower{}
		}
		n.followers[id] = f
	}
	return f
}

// committed says that an entry is committed which this node proposed in the term.
func (n *commitNotifier) committed(term, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if term < n.term || term == n.term && index <= n.index {
		return
	}
	n.term, n.index = term, index
	for id, f := range n.followers {
		n.notify(id, f)
	}
}

// copied reports whether a follower has confirmed an entry that is committed.
func (n *commitNotifier) copied(index uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.followers {
		if f.confirmed.Term == n.term && f.confirmed.PrevLogEntry >= index {
			return true
		}
	}
	return false
}

// notify sends a message soon, if the follower needs one. The caller holds the lock.
func (n *commitNotifier) notify(id raft.ServerID, f *follower) {
	if _, needed := n.message(f); needed && !f.due && !n.stopped {
		f.due = true
		n.messages.Go(func() { n.send(id, f) })
	}
}

// message returns what to tell a follower, if it needs that. The caller holds the lock.
func (n *commitNotifier) message(f *follower) (q raft.AppendEntriesRequest, needed bool) {
	q = f.confirmed
	q.LeaderCommitIndex = min(n.index, q.PrevLogEntry)
	return q, q.Term == n.term && q.LeaderCommitIndex > f.confirmed.LeaderCommitIndex
}

func (n *commitNotifier) send(id raft.ServerID, f *follower) {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	n.mu.Lock()
	f.due = false
	q, needed := n.message(f)
	at := f.at
	n.mu.Unlock()
	if !needed {
		return // an entry has told it meanwhile
	}
	var a raft.AppendEntriesResponse
	err := n.sender.sendEntries(id, at, &q, &a)
	n.mu.Lock()
	defer n.mu.Unlock()
	f.confirmed = q
	if err != nil || !a.Success {
		f.confirmed = raft.AppendEntriesRequest{} // Raft will tell it
	}
}

// stop waits for the messages that are under way, and lets nothing follow. Their connections must
// be closed already.
func (n *commitNotifier) stop() {
	n.mu.Lock()
	n.stopped = true
	n.mu.Unlock()
	n.messages.Wait()
}
