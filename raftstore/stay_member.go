package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"earshot/internal/grid"
	"earshot/raftstore/cluster"
)

const (
	// checkPause is the pause between two checks of a member.
	checkPause = time.Second
	// updatePause is the pause before a member reports its abilities again.
	updatePause = 2 * time.Second
)

// stayMember makes sure that the cluster knows this node as it is. If not, the node asks to join again: then the
// cluster corrects what it knows, or reports that the node was replaced.
func (s *Store) stayMember(ctx context.Context) error {
	changed, cancel := s.Changed()
	defer cancel()
	var unknown, refused, outdated stopwatch
	var searched time.Time
	var epoch uint64
	// Commands wait for the news of an upgrade, so the first report has no pause.
	urgent := true
	s.compareVoter(ctx)
	for {
		epoch = s.updateChecksum(epoch)
		known := s.isKnown()
		if known {
			if err := s.rememberJoined(); err != nil {
				return err
			}
			s.noteLeader()
			s.compareGivenUp(ctx)
			refused = stopwatch{}
		}
		limit := s.updateLimit()
		if urgent && s.State().Nodes[s.options.Name].Reads != cluster.NewestFormat {
			limit = 0
		}
		if known {
			outdated.observe(!s.isUpToDate())
		}
		if known && outdated.over(limit) {
			urgent = false
			outdated = stopwatch{}
			if err := s.rejoin(ctx); err != nil {
				s.log.Debug("cannot tell the cluster what this node can do", "error", err)
			}
		}
		unknown.observe(!known)
		if unknown.over(s.unknownLimit()) {
			err := s.rejoin(ctx)
			if s.Leadership().Addr == "" {
				s.histories.mayBeStale.Store(true)
			}
			err = s.compareAfterRefusal(ctx, err)
			refused.observe(isRefusal(err))
			if refused.over(s.refusalLimit(err)) {
				return err
			}
			if s.Leadership().Addr == "" && time.Since(searched) >= checkPause {
				s.findMoved(ctx)
				s.compareAll(ctx, s.members(), false) // they may wait for a vote that this disk does not know of
				searched = time.Now()
			}
		}
		goesOn := s.waitForCheck(ctx, known, changed)
		if !goesOn {
			return nil
		}
	}
}

// compareAfterRefusal compares the histories if the cluster does not know this node. The refusal stands unless one of
// them ends.
func (s *Store) compareAfterRefusal(ctx context.Context, refusal error) error {
	if !isForgottenOrReplaced(refusal) {
		return refusal
	}
	settled := s.compareAll(ctx, distinctOthers(s.addr(), append(s.members(), s.options.Peers...)), true)
	if settled {
		return nil
	}
	return refusal
}

func isForgottenOrReplaced(refusal error) bool {
	return errors.Is(refusal, ErrForgotten) || errors.Is(refusal, ErrReplaced)
}

// isKnown reports whether there is a leader, and the cluster knows this node as it is.
func (s *Store) isKnown() bool {
	own := s.ownJoin()
	n := s.State().Nodes[own.Name]
	return s.Leadership().Addr != "" &&
		n.ServerID == own.ServerID && n.Listen == own.Listen && n.Weight == own.Weight && n.Witness == own.Witness
}

// unknownLimit is how long a node that is not known waits before it asks to join again. After a
// restart it may only have to hear from the leader.
func (s *Store) unknownLimit() time.Duration {
	if s.Leadership().Self {
		return 0
	}
	return max(time.Second, 2*s.options.Lease)
}

// isUpToDate reports whether the cluster knows what this program reads, and what its kernel can do.
func (s *Store) isUpToDate() bool {
	n := s.State().Nodes[s.options.Name]
	return n.Reads == cluster.NewestFormat && n.NoQueue == s.options.NoQueue && n.Lease >= s.options.Lease
}

// updateLimit is how long a node waits before it reports its abilities to the cluster. The node gets no lease before
// the cluster knows its length.
func (s *Store) updateLimit() time.Duration {
	if s.State().Nodes[s.options.Name].Lease < s.options.Lease {
		return updatePause / 8
	}
	return updatePause
}

// waitForCheck waits until the next check, or until a change makes this node known. It reports
// whether the context goes on.
func (s *Store) waitForCheck(ctx context.Context, known bool, changed <-chan struct{}) bool {
	pause := retryPause
	if known {
		pause, changed = checkPause, nil
	}
	next := time.After(grid.Near(pause))
	for {
		select {
		case <-ctx.Done():
			return false
		case <-next:
			return true
		case <-changed:
			if s.isKnown() {
				return true
			}
		}
	}
}

// rememberJoined writes down that the cluster has known this node.
func (s *Store) rememberJoined() error {
	if s.disk.record().Joined {
		return nil
	}
	return s.disk.update(func(r *record) { r.Joined, r.Promise = true, promise{} })
}

// rejoin asks the leader to correct what the cluster knows of this node: directly, or through any
// other member.
func (s *Store) rejoin(ctx context.Context) error {
	l := s.Leadership()
	if l.Self {
		ctx, cancel := context.WithTimeout(ctx, joinTimeout)
		defer cancel()
		return s.admit(ctx, s.ownJoin())
	}
	members := distinctOthers(s.addr(), slices.Concat([]string{l.Addr}, s.members(), s.options.Peers))
	if len(members) == 0 {
		return errNoLeader
	}
	return s.join(ctx, members)
}

// findMoved looks for the other servers at the addresses in the config. Only the leader corrects
// the addresses that the cluster knows. If most voters got new addresses while they were stopped,
// they would never reach each other to elect one. A server has to prove its id wherever it is (rule
// P9).
func (s *Store) findMoved(ctx context.Context) {
	answers := s.askAll(ctx).answers
	at := map[string]string{} // by server id
	for address, n := range answers {
		at[n.ServerID] = address
	}
	s.mu.Lock()
	e := s.running
	s.mu.Unlock()
	if e == nil {
		return
	}
	for _, server := range s.Servers() {
		address, found := at[server.ID]
		if !found {
			continue
		}
		if answers[server.Addr].ServerID == server.ID {
			address = server.Addr
		}
		e.transport.Found(server.ID, server.Addr, address)
		if address != server.Addr {
			s.limit.Log(slog.LevelInfo, "moved "+server.ID, "the node at "+server.Addr+" has moved to "+address)
		}
	}
}

// distinctOthers lists the addresses of other nodes in their order, each once. A join request to a node that
// is down may take joinTimeout.
func distinctOthers(own string, addresses []string) (others []string) {
	for _, a := range addresses {
		if a != "" && a != own && !slices.Contains(others, a) {
			others = append(others, a)
		}
	}
	return others
}
