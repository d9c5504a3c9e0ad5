package raftstore

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"earshot/raftstore/cluster"
)

// The server with the only vote leads without the yes of any other. If the cluster was recovered on
// another node while it was off, its old disk is a whole cluster of its own, and both would answer
// clients. So it asks the other nodes whether they still know it: before it grants its first lease,
// and later those that it takes for dead.

// ConfirmVote returns an error if this node has the only vote and the others went on without it. It
// asks once, and waits a lease at most.
func (s *Store) ConfirmVote(ctx context.Context) error {
	if s.confirmed.Swap(true) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, s.options.Lease)
	defer cancel()
	var comparing sync.WaitGroup
	for _, server := range s.Servers() {
		comparing.Go(func() {
			if server.ID != s.ServerID() && errors.Is(s.compareLogs(asking, server.ID, server.Addr), ErrRolledBack) {
				<-ctx.Done() // Run ends, and no lease may rest on this log
			}
		})
	}
	err := s.askForgotten(asking, func(cluster.Node) bool { return true })
	comparing.Wait()
	return cmp.Or(err, ctx.Err())
}

// askForgotten asks nodes whether they know this one, if it has the only vote.
func (s *Store) askForgotten(ctx context.Context, wanted func(cluster.Node) bool) error {
	if !s.hasOnlyVote() {
		return nil
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	var forgotten error
	for name, n := range s.State().Nodes {
		if name == s.options.Name || !wanted(n) {
			continue
		}
		asking.Go(func() {
			if err := s.askWhetherKnown(ctx, n.Listen); err != nil {
				mu.Lock()
				defer mu.Unlock()
				forgotten = err
			}
		})
	}
	asking.Wait()
	return forgotten
}

// askWhetherKnown asks one node, by a request to join. A member of this cluster passes it on to the
// leader, which is this node.
func (s *Store) askWhetherKnown(ctx context.Context, address string) error {
	refused := s.sendJoin(ctx, address, s.ownJoin(), false)
	if errors.Is(refused, ErrKeyReplaced) { // a rotation needs every member
		return refused
	}
	if !errors.Is(refused, ErrForgotten) && !errors.Is(refused, ErrReplaced) {
		return nil
	}
	other, err := s.askNode(ctx, address)
	// Of two clusters the one that was recovered goes on. Its index is higher by far.
	if err != nil || other.Index != 0 && other.Index < s.State().Index {
		return nil
	}
	return refused
}

// hasOnlyVote reports whether this node leads and no other server votes.
func (s *Store) hasOnlyVote() bool { return s.Leadership().Self && s.votesAlone() }

// votesAlone reports whether this node votes and no other server does.
func (s *Store) votesAlone() bool {
	voters := cluster.Voters(s.Servers())
	return len(voters) == 1 && voters[0].ID == s.ServerID()
}

// confirmVoteLater asks the nodes that are dead, now and then: one that is back may be of a cluster
// that was recovered.
func (s *Store) confirmVoteLater(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(s.options.Lease, time.Second))
	defer cancel()
	return s.askForgotten(ctx, func(n cluster.Node) bool { return n.Failed })
}
