package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// A stateChecksum is the checksum of a state, which the states after it share until something changes.
type stateChecksum struct{ epoch, sum uint64 }

// Digest stands for the state. It is zero while the state changes, and for a moment after that.
func (s *Store) Digest() cluster.Digest {
	st := s.State()
	c := s.summed.Load()
	if c == nil || c.epoch != st.Epoch {
		return cluster.Digest{}
	}
	return cluster.Digest{Index: st.Index, Sum: c.sum}
}

// updateChecksum computes the checksum of a state that has stayed the same since the last call.
func (s *Store) updateChecksum(lastEpoch uint64) (epoch uint64) {
	st := s.State()
	c := s.summed.Load()
	if st.Epoch == lastEpoch && (c == nil || c.epoch != st.Epoch) {
		s.summed.Store(&stateChecksum{st.Epoch, st.Sum()})
	}
	return st.Epoch
}

// errAhead means that this node has not applied yet what is in the leader's state.
var errAhead = errors.New("the leader's state is newer than this node's")

// FetchState replaces this node's state by the leader's. The two differ only after damage to a disk,
// or by a fault of the program.
func (s *Store) FetchState(ctx context.Context) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.Leadership().Addr+pathState, nil)
	if err != nil {
		return err
	}
	var data json.RawMessage
	if err := s.send(q, &data); err != nil {
		return fmt.Errorf("fetch the leader's state: %w", err)
	}
	state, err := cluster.DecodeState(data)
	if err != nil {
		return fmt.Errorf("fetch the leader's state: %w", err)
	}
	if err := s.adopt(state); err != nil {
		return fmt.Errorf("adopt the leader's state: %w", err)
	}
	s.log.Warn("this node's state differed from the leader's, and was replaced by it")
	if r := s.raft(); r != nil {
		// Otherwise a restart would read the wrong state again. An error means that Raft is
		// stopping or has nothing new: the next snapshot will do.
		_ = r.Snapshot().Error()
	}
	return nil
}

// adopt makes the state this node's own, with the commands that this node has applied since.
func (s *Store) adopt(state *cluster.State) error {
	s.applying.Lock()
	defer s.applying.Unlock()
	last := s.State().Index
	if state.Index > last {
		return errAhead
	}
	for index := state.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := s.logs.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", index, err)
		}
		if isCommand(&entry) {
			command, _ := cluster.DecodeCommand(entry.Data) // as in fsm.Apply
			state, _ = state.Apply(entry.Index, entry.Term, command)
		}
	}
	s.summed.Store(nil)
	s.publish(state)
	return nil
}

// serveState replies with this node's state, if it leads.
func (s *Store) serveState(w http.ResponseWriter, _ *http.Request) {
	if !s.Leadership().Self {
		transport.RespondJSON(w, http.StatusConflict, toRefusal(errNoLeader))
		return
	}
	data, err := s.State().Encode()
	if err != nil {
		transport.RespondJSON(w, http.StatusConflict, toRefusal(err))
		return
	}
	transport.RespondJSON(w, http.StatusOK, json.RawMessage(data))
}
