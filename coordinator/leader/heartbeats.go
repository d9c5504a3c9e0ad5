package leader

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// heartbeats holds what travels with Raft's heartbeats and their replies: the followers' requests for leases, the
// grants, and the proof that this node still leads. At rest, nodes need no other messages.
type heartbeats struct {
	mu        sync.Mutex
	term      uint64
	followers map[string]*follower // by server id
}

// follower is a server that replies to heartbeats. The leader has an entry, too, because it also needs a lease.
type follower struct {
	heartbeatSent time.Time         // when the newest heartbeat was sent to which it has replied
	request       *protocol.Renewal // waits for a majority that confirms this leader
	arrived       time.Time         // when the request arrived
	grant         protocol.HeartbeatGrant
}

// Confirmed handles a server's reply to a heartbeat, which confirms this node as the leader of the term. asked is when
// the heartbeat was sent. message may be a request for a lease.
func (l *Leader) Confirmed(term uint64, server string, asked time.Time, message []byte) {
	var r protocol.Renewal
	arrived := time.Now()
	if json.Unmarshal(message, &r) != nil || r.ServerID != server {
		r = protocol.Renewal{}
	}
	if !l.leases.readyIn(term) {
		r = protocol.Renewal{} // the node asks again with the next heartbeat
	}
	h := &l.quorum.heartbeats
	confirmed := h.recordReply(term, server, asked, arrived, r, l.store.Servers(), l.store.ServerID())
	// This node's own vote is part of the majority. Like any other, it must follow the request (P2).
	if _, err := l.voter.Answer(protocol.Probe{Term: term, Leader: l.quorum.node}); err != nil {
		return
	}
	l.queueGrants(term, confirmed)
	if r.Node != "" && !slices.ContainsFunc(confirmed, func(f follower) bool { return f.request.ServerID == server }) {
		protocol.Signal(l.unconfirmed)
	}
	protocol.Signal(l.beats)
}

// confirmRequests probes the voters for requests whose node and the leader are no majority by themselves. The next
// heartbeats would confirm such a request too late: the node has sent a new one by then. All requests of one heartbeat
// share a round of probes.
func (l *Leader) confirmRequests(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.unconfirmed:
		}
		if !protocol.Pause(ctx, l.quorum.gatherTime()) {
			return nil
		}
		select {
		case <-l.unconfirmed: // this round also covers the requests of the pause
		default:
		}
		term := l.store.Leadership().Term
		asked := time.Now()
		if l.leases.readyIn(term) && l.ConfirmedBy(term, l.store.Servers()) == nil {
			l.queueGrants(term, l.quorum.heartbeats.takeRequests(term, asked))
		}
	}
}

// takeRequests removes and returns the requests that arrived before a round of probes was sent. The round confirms no
// later ones (P2).
func (h *heartbeats) takeRequests(term uint64, asked time.Time) (confirmed []follower) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		if h.term == term && f.request != nil && f.arrived.Before(asked) {
			confirmed = append(confirmed, *f)
			f.request = nil
		}
	}
	return confirmed
}

// queueGrants decides about confirmed requests, and leaves the grants for the next heartbeats.
func (l *Leader) queueGrants(term uint64, confirmed []follower) {
	h := &l.quorum.heartbeats
	for _, f := range confirmed {
		g, err := l.grant(f.arrived, term, *f.request)
		if err != nil {
			continue // the node then sends a request of its own, and learns the reason
		}
		h.storeGrant(term, f.request.ServerID, protocol.HeartbeatGrant{Process: f.request.Process, Number: f.request.Number, Grant: g})
	}
}

// Ask records this node's own request for a lease. The replies to the next heartbeats confirm it.
func (l *Leader) Ask(term uint64, r protocol.Renewal) {
	h := &l.quorum.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term == term {
		f := h.follower(r.ServerID)
		f.request, f.arrived = &r, time.Now()
	}
}

// GrantFor returns the grant for a server's last request, once. If there is none, the result's Number is zero.
func (l *Leader) GrantFor(server string, term uint64) (g protocol.HeartbeatGrant) {
	h := &l.quorum.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.followers[server]; f != nil && h.term == term {
		g, f.grant = f.grant, g
	}
	return g
}

// recordReply records the reply to a heartbeat. It removes and returns the requests that a majority has confirmed by
// now. That majority counts this node, whose server id is own, so the caller must still check this node's vote.
func (h *heartbeats) recordReply(term uint64, server string, asked, arrived time.Time, r protocol.Renewal, servers []cluster.Server, own string) []follower {
	h.mu.Lock()
	defer h.mu.Unlock()
	if term > h.term {
		h.term = term
		h.followers = map[string]*follower{}
	}
	if term != h.term {
		return nil
	}
	f := h.follower(server)
	f.heartbeatSent = protocol.Latest(f.heartbeatSent, asked)
	if r.Node != "" {
		f.request, f.arrived = &r, arrived
	}
	var confirmed []follower
	for _, f := range h.followers {
		if f.request != nil && h.majority(servers, own, *f.request, f.arrived, term) {
			confirmed = append(confirmed, *f)
			f.request = nil
		}
	}
	return confirmed
}

// follower returns the server of that id. The caller has the lock.
func (h *heartbeats) follower(id string) *follower {
	f := h.followers[id]
	if f == nil {
		f = &follower{}
		h.followers[id] = f
	}
	return f
}

// repliedSince reports whether a server has replied to a heartbeat that was sent after that time.
func (h *heartbeats) repliedSince(id string, since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.followers[id]
	return f != nil && f.heartbeatSent.After(since)
}

// storeGrant keeps a grant for the next heartbeat.
func (h *heartbeats) storeGrant(term uint64, server string, g protocol.HeartbeatGrant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.followers[server]; f != nil && h.term == term {
		f.grant = g
	}
}

// majority reports whether a majority of the voters has confirmed this leader since the requested lease began (P2). A
// voter does so by sending the request itself, or by replying to a heartbeat that was sent after the request had
// arrived. The caller has the lock.
func (h *heartbeats) majority(servers []cluster.Server, own string, r protocol.Renewal, arrived time.Time, term uint64) bool {
	voters, confirmed := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		f := h.followers[s.ID]
		byRequest := s.ID == r.ServerID && r.Confirms == term
		byHeartbeat := f != nil && h.term == term && !f.heartbeatSent.Before(arrived)
		if s.ID == own || byRequest || byHeartbeat {
			confirmed++
		}
	}
	return confirmed > voters/2
}
