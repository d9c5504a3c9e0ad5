package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// This file says when nodes compare their histories (rule P40). A cluster at rest never does.

// A historyWatch is a store's state for these comparisons.
type historyWatch struct {
	origins  []origin
	running  context.Context // of Run
	original atomic.Value    // the address of the node of which this node is a clone
	former   atomic.Value    // see Store.formerMembers
	looks    sync.Map        // a lastLook for each address

	// mayBeStale: the node has started, or has lacked a leader for long, and has not followed a leader since.
	mayBeStale atomic.Bool
	yielding   atomic.Bool // the history is about to end, or has ended
	ended      atomic.Bool
	judging    chan struct{} // held while endIfLoser runs
	silence    chan struct{} // a heartbeat has no reply
	ending     chan ending

	losses atomic.Value  // []Loss
	noting chan struct{} // held while they are written

	mu        sync.Mutex
	approvals map[string]approval // by server id
}

// An approval lets Raft exchange entries with a server in one term, until a connection breaks. A snapshot of the memory
// has the approvals, but its connections are dead.
type approval struct {
	term  uint64
	holds bool
	voted bool      // for this node, so by Raft its log is no newer
	tried bool      // a call or a comparison was tried: the election vouches only for the first
	after time.Time // no comparison before then, because the last one has settled nothing
}

func (p *historyWatch) init() {
	p.running = context.Background()
	p.judging = make(chan struct{}, 1)
	p.silence = make(chan struct{}, 1)
	p.ending = make(chan ending, 1)
	p.noting = make(chan struct{}, 1)
	p.approvals = map[string]approval{}
	p.mayBeStale.Store(true)
}

// longContext returns the context for comparing two histories that differ. To fetch their states may take longer than
// the caller would wait for a silent node.
func (p *historyWatch) longContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.running, joinTimeout)
}

// edit changes the approval of a server in a term, and returns it.
func (p *historyWatch) edit(id string, term uint64, change func(*approval)) approval {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.approvals[id]
	if a.term != term {
		a = approval{term: term}
	}
	change(&a)
	p.approvals[id] = a
	return a
}

// contacts implements transport.Contacts.
type contacts struct{ *Store }

func (c contacts) Voted(id string, term uint64) {
	c.histories.edit(id, term, func(a *approval) { a.voted = true })
}

func (c contacts) Broke(id string) {
	c.histories.edit(id, c.Term(), func(a *approval) { a.holds, a.tried = false, true })
}

func (c contacts) Silent() {
	select {
	case c.histories.silence <- struct{}{}:
	default: // one is waiting already
	}
}

// approve returns nil if Raft may exchange entries with a server.
func (s *Store) approve(id, address string) error {
	term := s.Term()
	a := s.histories.edit(id, term, func(*approval) {})
	switch {
	case s.histories.ended.Load():
		return ErrRolledBack
	case a.holds:
		return nil
	case s.raft() == nil:
		return errNoLeader
	case !s.Leadership().Self && !s.votesAlone(): // its leader compares
		return nil
	case time.Now().Before(a.after):
		return errUnsettled
	}
	var err error
	if s.needsComparison(id, a) {
		err = s.compareServer(id, address)
	}
	s.histories.edit(id, term, func(a *approval) {
		a.holds, a.tried = err == nil, true
		if errors.Is(err, errUnsettled) {
			a.after = time.Now().Add(checkPause)
		}
	})
	return err
}

// needsComparison reports whether Raft must wait for a comparison with a server. It is false after an ordinary
// election, so that a failover does not wait.
func (s *Store) needsComparison(id string, a approval) bool {
	st := s.State()
	n, known := st.Nodes[nameOf(st, id)]
	mayHaveMissed := s.histories.mayBeStale.Load() || s.votesAlone()
	peerWasAway := !known || n.Failed
	if a.tried || mayHaveMissed || peerWasAway {
		return true
	}
	return !a.voted && slices.ContainsFunc(cluster.Voters(s.Servers()), func(v cluster.Server) bool { return v.ID == id })
}

func (s *Store) compareServer(id, address string) error {
	ctx, cancel := context.WithTimeout(s.histories.running, transport.DialTimeout(s.options.Lease)+s.options.Lease)
	defer cancel()
	found, err := s.compare(ctx, address, false)
	if err == nil && found != id && found != "" {
		return fmt.Errorf("another server has the address %s", address)
	}
	return err
}

// ConfirmVote comes before a leader's first grant. A node that may have missed anything then compares with all members,
// and waits a lease at most for silent ones. If its history ends, so does Run, and ConfirmVote waits for the end of
// ctx.
func (s *Store) ConfirmVote(ctx context.Context) error {
	if s.histories.mayBeStale.Load() {
		s.compareAll(ctx, s.members(), false)
		s.histories.mayBeStale.Store(ctx.Err() != nil) // then the comparisons were cut short
	}
	if s.histories.ended.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

// noteLeader notes that this node follows another leader, which has compared with the members.
func (s *Store) noteLeader() {
	lead := s.Leadership()
	if lead.Addr != "" && !lead.Self {
		s.histories.mayBeStale.Store(false)
	}
}

// compareAll compares with the nodes at some addresses, and reports whether any history has ended.
func (s *Store) compareAll(ctx context.Context, addresses []string, doubt bool) (settled bool) {
	ctx, cancel := context.WithTimeout(ctx, s.options.Lease)
	defer cancel()
	var comparisons sync.WaitGroup
	var yielded atomic.Bool
	for _, address := range addresses {
		comparisons.Go(func() {
			_, err := s.compare(ctx, address, doubt)
			if errors.Is(err, errPeerYields) {
				yielded.Store(true)
			}
		})
	}
	comparisons.Wait()
	return yielded.Load() || s.histories.ended.Load()
}

// members are the addresses of the other nodes and servers.
func (s *Store) members() (all []string) {
	for _, server := range s.Servers() {
		all = append(all, server.Addr)
	}
	for _, n := range s.State().Nodes {
		all = append(all, n.Listen)
	}
	slices.Sort(all)
	return distinctOthers(s.addr(), all)
}

// compareVoter runs at the start of a node whose log gives the only vote to a peer. This node's disk may be from before
// the vote moved here. Then nobody leads, and its beacons keep the peer from a claim.
func (s *Store) compareVoter(ctx context.Context) {
	voters := cluster.Voters(s.Servers())
	if len(voters) == 1 && s.Leadership().Addr == "" && !s.votesAlone() {
		s.compareAll(ctx, []string{voters[0].Addr}, false)
	}
}

// compareGivenUp has a leader look for the nodes that a recovery has given up. Raft does not call them.
func (s *Store) compareGivenUp(ctx context.Context) {
	var lost []string
	for _, n := range s.State().Nodes {
		if n.ServerID == "" {
			lost = append(lost, n.Listen)
		}
	}
	if s.Leadership().Self {
		slices.Sort(lost)
		s.compareAll(ctx, distinctOthers(s.addr(), lost), false)
	}
}

// compareSilent runs until ctx ends. After a rollback with the memory, connections may hang in place of breaking. Other
// voters would elect a new leader meanwhile, but the only voter would go on granting leases.
func (s *Store) compareSilent(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.histories.silence:
		}
		if s.votesAlone() {
			s.client.CloseIdleConnections()
			s.compareAll(ctx, s.members(), false)
		}
	}
}

// SharesHistory compares with all members over new connections, and reports whether one has this node's history.
func (s *Store) SharesHistory(ctx context.Context) bool {
	s.client.CloseIdleConnections()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var comparisons sync.WaitGroup
	var shared atomic.Bool
	for _, address := range s.members() {
		comparisons.Go(func() {
			_, err := s.compare(ctx, address, false)
			if err == nil {
				shared.Store(true)
				cancel() // the others may be off
			}
		})
	}
	comparisons.Wait()
	return shared.Load()
}
