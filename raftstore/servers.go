package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// Servers lists the servers of the Raft cluster by the latest configuration in the log, committed
// or not.
func (s *Store) Servers() []cluster.Server {
	r := s.raft()
	if r == nil {
		return nil
	}
	future := r.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return serversOf(future.Configuration())
}

func serversOf(c raft.Configuration) []cluster.Server {
	var servers []cluster.Server
	for _, server := range c.Servers {
		servers = append(servers, cluster.Server{
			ID:    string(server.ID),
			Addr:  string(server.Address),
			Voter: server.Suffrage == raft.Voter,
		})
	}
	return servers
}

// Vote gives a server a vote or takes it away. Only the leader can, and not while a node joins.
func (s *Store) Vote(ctx context.Context, server cluster.Server, vote bool) error {
	return s.unlessAdmitting(func() error {
		server.Voter = vote
		if vote {
			return s.addServer(ctx, server)
		}
		return s.changeServer(ctx, "take the vote of server "+server.Addr, server, func(r *raft.Raft, timeout time.Duration) raft.Future {
			return r.DemoteVoter(raft.ServerID(server.ID), 0, timeout)
		})
	})
}

// Expel removes a server that belongs to no node. Only the leader can, and not while a node joins.
func (s *Store) Expel(ctx context.Context, id string) error {
	return s.unlessAdmitting(func() error { return s.removeServer(ctx, id) })
}

var errAdmitting = errors.New("a node is joining at the moment")

// unlessAdmitting runs f if no node joins, because an admission has counted the votes. It does not
// wait, because an admission may take long.
func (s *Store) unlessAdmitting(f func() error) error {
	select {
	case s.admitting <- struct{}{}:
		defer func() { <-s.admitting }()
		return f()
	default:
		return errAdmitting
	}
}

// addServer adds a server to the Raft cluster, or gives a known one another address.
func (s *Store) addServer(ctx context.Context, server cluster.Server) error {
	id, address := raft.ServerID(server.ID), raft.ServerAddress(server.Addr)
	return s.changeServer(ctx, "add server "+server.Addr, server, func(r *raft.Raft, timeout time.Duration) raft.Future {
		if server.Voter {
			return r.AddVoter(id, address, 0, timeout)
		}
		return r.AddNonvoter(id, address, 0, timeout)
	})
}

func (s *Store) removeServer(ctx context.Context, id string) error {
	return s.changeServer(ctx, "remove server "+id, cluster.Server{ID: id}, func(r *raft.Raft, timeout time.Duration) raft.Future {
		return r.RemoveServer(raft.ServerID(id), 0, timeout)
	})
}

// changeServer makes one change to the servers of the Raft cluster, after which a server is as given. what is for
// the error.
func (s *Store) changeServer(ctx context.Context, what string, server cluster.Server, change func(*raft.Raft, time.Duration) raft.Future) error {
	err := s.callRaft(ctx, func(r *runningRaft) error {
		// Raft may be busy with the disk or an earlier change. The confirmation must not grow old meanwhile.
		for ctx.Err() == nil {
			if err := s.confirmVotersWith(server); err != nil {
				return fmt.Errorf("%w: %w", errUnconfirmed, err)
			}
			soon, cancel := context.WithTimeout(ctx, s.options.Lease/4)
			err := change(r.raft, enqueueTimeout(soon)).Error()
			cancel()
			if !errors.Is(err, raft.ErrEnqueueTimeout) {
				return err
			}
		}
		return raft.ErrEnqueueTimeout
	})
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

var errUnconfirmed = errors.New("the voters would have no quorum after this change")

// confirmVotersWith asks the voters that a change of this server would leave. Raft goes by them before the change is
// committed, so without their majority nobody could take it back (rule P38).
func (s *Store) confirmVotersWith(server cluster.Server) error {
	before := cluster.Voters(s.Servers())
	after := slices.DeleteFunc(slices.Clone(before), func(v cluster.Server) bool { return v.ID == server.ID })
	if server.Voter {
		after = append(after, server)
	}
	if s.agent == nil || len(after) == len(before) {
		return nil
	}
	return s.agent.ConfirmedBy(s.Leadership().Term, after)
}
