package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// withKnownVoter returns a call that Raft judges by the candidate's log alone.
//
// hashicorp/raft v1.8.0 refuses a candidate that has no vote in this node's own configuration. But
// this node may have missed the entry that gave the vote. If the leader then dies and this node's
// vote is needed, there would never be a leader again. Raft's safety needs no such check: a
// candidate counts votes by its own configuration, and one that lost its vote lacks the entry that
// says so, and so has the older log.
//
// Raft compares the header's id with its configuration, and nothing else. So the call gets the id
// of a voter that this node knows.
func (t *Transport) withKnownVoter(call raft.RPC) raft.RPC {
	var header *raft.RPCHeader
	switch q := call.Command.(type) { // a copy, because the sender may still use its own
	case *raft.RequestPreVoteRequest:
		changed := *q
		call.Command, header = &changed, &changed.RPCHeader
	case *raft.RequestVoteRequest:
		changed := *q
		call.Command, header = &changed, &changed.RPCHeader
	default:
		return call
	}
	servers := t.servers()
	isVoter := func(s raft.Server) bool { return s.Suffrage == raft.Voter }
	known := slices.ContainsFunc(servers, func(s raft.Server) bool { return isVoter(s) && s.ID == raft.ServerID(header.ID) })
	if voter := slices.IndexFunc(servers, isVoter); !known && voter >= 0 {
		header.ID = []byte(servers[voter].ID)
	}
	return call
}

// servers lists the servers by this node's latest configuration.
func (t *Transport) servers() []raft.Server {
	r := t.raft.Load()
	if r == nil {
		return nil
	}
	future := r.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}
