package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// target names the server of a call, at the address where it is.
func (t *Transport) target(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + t.moved.find(id, address)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	if t.muted.Load() {
		return raft.ErrTransportShutdown
	}
	mayAsk := t.slow.ask(q)
	if !mayAsk {
		*a = raft.RequestPreVoteResponse{Term: q.Term}
		return nil
	}
	asked := t.preVotes.ask(id, q)
	err := t.Network.RequestPreVote(id, t.target(id, at), q, a)
	t.preVotes.answered(id, asked, err == nil && a.Granted)
	if err != nil || !a.Granted {
		return err
	}
	voters := slices.DeleteFunc(slices.Clone(t.servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	hasMajority := t.slow.won(q, len(voters))
	if hasMajority {
		select {
		case <-time.After(timeoutNoticed):
		case <-t.closed:
		}
	}
	return nil
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if t.muted.Load() {
		return raft.ErrTransportShutdown
	}
	t.elections.begin(q)
	t.slow.stand(q)
	// A voter with a slow disk may need longer than a call may take. It replies to a second call in the same way.
	var began time.Time
	again := func() bool {
		r := t.raft.Load()
		return time.Since(began) >= t.queueLimit && r != nil && r.State() == raft.Candidate && r.CurrentTerm() == q.Term
	}
	return t.insist(again, func() error {
		began = time.Now()
		err := t.Network.RequestVote(id, t.target(id, at), q, a)
		if err == nil && t.contacts != nil && a.Granted {
			t.contacts.Voted(string(id), q.Term)
		}
		return err
	})
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	if t.muted.Load() {
		return raft.ErrTransportShutdown
	}
	return t.Network.TimeoutNow(id, t.target(id, at), q, a)
}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if isHeartbeat(q) {
		return t.sendHeartbeat(id, at, q, a)
	}
	again := func() bool { return t.stillLeads(id, at, q.Term) }
	return t.insist(again, func() error { return t.commits.sendEntries(id, at, q, a) })
}

// sendEntries makes one call.
func (t *Transport) sendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if t.muted.Load() {
		return raft.ErrTransportShutdown
	}
	if err := t.approve(string(id), string(t.moved.find(id, at))); err != nil {
		return err
	}
	return t.watchedAppend(id, t.target(id, at), q, a)
}

// isHeartbeat distinguishes a heartbeat from a call with news, in the same way as raft.NetworkTransport.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return q.PrevLogEntry == 0 && q.PrevLogTerm == 0 && len(q.Entries) == 0 && q.LeaderCommitIndex == 0
}

// insist repeats a call until it succeeds, or until the function again reports that the call is no longer needed.
//
// Without it, hashicorp/raft v1.8.0 doubles its pause after each failed call with entries, up to 10 s, and nothing ends
// the pause early. A node that starts or comes back would get heartbeats but no map during that pause.
func (t *Transport) insist(again func() bool, call func() error) error {
	for {
		err := call()
		if err == nil || t.muted.Load() || !again() {
			return err
		}
		select {
		case <-time.After(t.retryPause):
		case <-t.closed:
			return err
		}
	}
}

// stillLeads reports whether this node leads in the term and the cluster has the server at the
// address.
func (t *Transport) stillLeads(id raft.ServerID, at raft.ServerAddress, term uint64) bool {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(t.servers(), func(s raft.Server) bool { return s.ID == id && s.Address == at })
}
