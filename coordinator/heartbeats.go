package coordinator

import (
	"encoding/json"
	"time"

	"earshot/coordinator/protocol"
)

// These methods implement transport.Heartbeats: at rest, a leader and its followers renew leases by
// messages that travel with Raft's heartbeats.

// Confirm confirms the leader of a term, as a voter.
func (c *Coordinator) Confirm(term uint64, leader string) bool {
	c.node.leader.NoteVoters()
	return c.node.confirm(term, leader)
}

// Answer accepts a grant from the leader, and asks for the next lease.
func (c *Coordinator) Answer(term uint64, leader string, message []byte) []byte {
	var g protocol.HeartbeatGrant
	if json.Unmarshal(message, &g) != nil {
		return nil
	}
	r, due := c.node.holder.Exchange(g)
	if !due {
		return nil
	}
	if c.node.confirm(term, leader) { // after the lease has begun (rule P2)
		r.Confirms = term
	}
	request, err := json.Marshal(r)
	if err != nil {
		return nil
	}
	return request
}

// Confirmed records a follower's answer. It also renews the leader's own lease, for which the next
// answer is the confirmation.
func (c *Coordinator) Confirmed(term uint64, server string, asked time.Time, message []byte) {
	c.node.survivor.Answered(asked)
	l := c.node.leader
	l.Confirmed(term, server, asked, message)
	r, due := c.node.holder.Exchange(l.GrantFor(c.node.store.ServerID(), term))
	if due {
		l.Ask(term, r)
	}
}

// MessageTo is what this node, as the leader, sends to a follower.
func (c *Coordinator) MessageTo(server string, term uint64) []byte {
	g := c.node.leader.GrantFor(server, term)
	if message, err := json.Marshal(g); err == nil && g.Number > 0 {
		return message
	}
	return []byte("{}")
}
