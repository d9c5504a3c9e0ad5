package raftstore

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// One of two nodes may have to serve while its peer, which has the only vote, is silent. This file has what the node
// goes by then.

// keyArmed is in raft.db.
var keyArmed = []byte("EarshotArmed")

// Armed reports whether this node may take over from a silent peer: it heard the peer's beacons when it last had a
// lease (S7).
func (s *Store) Armed() bool { return s.armed.Load() }

// SetArmed writes what Armed reports.
func (s *Store) SetArmed(armed bool) error {
	if err := s.disk.db.Set(keyArmed, []byte(strconv.FormatBool(armed))); err != nil {
		return fmt.Errorf("write to %s: %w", s.disk.path, err)
	}
	s.armed.Store(armed)
	return nil
}

// readArmed reads the value of Armed when the store opens. Without a value the node is not armed.
func (s *Store) readArmed() error {
	value, err := s.disk.db.Get(keyArmed)
	if err != nil && !errors.Is(err, ErrKeyNotFound) {
		return fmt.Errorf("read whether the other node was heard: %w", err)
	}
	s.armed.Store(string(value) == "true")
	return nil
}

// LeaderHeard is when Raft last heard another server that leads.
func (s *Store) LeaderHeard() time.Time {
	if r := s.raft(); r != nil {
		return r.LastContact()
	}
	return time.Time{}
}

// Newest returns the state with all commands in this node's log. A follower that starts does not
// know which of them are committed until it hears the leader. The leader of two has the only vote,
// so it has committed whatever it sent.
func (s *Store) Newest() *cluster.State {
	truncations := s.logs.truncations.Load()
	st := s.State()
	last := s.LastCommand()
	if known := s.newest.Load(); known != nil && known.truncations == truncations && known.Index >= max(last, st.Index) {
		return known.State
	}
	st = s.replay(st, last)
	if st.Index <= s.State().Index { // a snapshot may just have replaced the log
		return s.State()
	}
	s.newest.Store(&loggedState{st, truncations})
	return st
}

// loggedState is a result of Newest. It holds until the log's end is replaced.
type loggedState struct {
	*cluster.State
	truncations uint64
}

// replay returns the state after the log's commands up to an index. It stops at a command that it cannot read.
func (s *Store) replay(st *cluster.State, last uint64) *cluster.State {
	return s.replayEach(st, last, func(_, _ *cluster.State) {})
}

// replayEach is replay, and calls a function for each command.
func (s *Store) replayEach(st *cluster.State, last uint64, each func(before, after *cluster.State)) *cluster.State {
	for index := st.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := s.logs.GetLog(index, &entry); err != nil {
			break
		}
		if !isCommand(&entry) {
			continue
		}
		c, err := cluster.DecodeCommand(entry.Data)
		if err != nil {
			break
		}
		next, _ := st.Apply(entry.Index, entry.Term, c) // a refused one changes nothing
		each(st, next)
		st = next
	}
	return st
}
