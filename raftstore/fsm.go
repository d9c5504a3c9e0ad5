package raftstore

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// fsm gives committed commands to the state. One goroutine of Raft's calls it.
type fsm struct{ store *Store }

// Apply implements raft.FSM. The proposer gets what it returns.
func (f fsm) Apply(entry *raft.Log) any {
	s := f.store
	if err := s.Halted(); err != nil {
		return err
	}
	command, err := cluster.DecodeCommand(entry.Data)
	if errors.Is(err, cluster.ErrVersion) {
		// Without this command the state would differ from the other nodes' state.
		s.halt(fmt.Errorf("apply log entry %d: %w", entry.Index, err))
		return s.Halted()
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	if s.ahead && entry.Index <= s.State().Index {
		s.ahead = entry.Index < s.State().Index
		return nil
	}
	s.applied.Store(&position{entry.Index, entry.Term})
	// A command that cannot be read changes nothing, on any node, but it has an index.
	next, applied := s.State().Apply(entry.Index, entry.Term, command)
	s.publish(next)
	if err != nil {
		return err
	}
	return applied
}

// Snapshot implements raft.FSM.
func (f fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.store.Halted(); err != nil {
		return nil, err // Raft would think that the state has later entries, too
	}
	f.store.applying.Lock()
	defer f.store.applying.Unlock()
	if f.store.ahead { // Raft would give it an index that is too low
		return nil, raft.ErrNothingNewToSnapshot
	}
	return snapshotWithFences{&snapshot{f.store.State()}, f.store}, nil
}

// Restore implements raft.FSM.
func (f fsm) Restore(source io.ReadCloser) error {
	data, err := io.ReadAll(source)
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	state, err := cluster.DecodeState(data)
	if errors.Is(err, cluster.ErrVersion) {
		f.store.halt(err)
	}
	if err != nil {
		return err
	}
	f.store.halted.Store(nil)
	f.store.summed.Store(nil)
	f.store.logs.restored(state.Index)
	f.store.promises.restored()
	f.store.applying.Lock()
	f.store.ahead = false
	f.store.publish(state)
	f.store.applying.Unlock()
	_ = f.store.saveFences() // the state is restored all the same, and the next snapshot tries again
	return nil
}

// snapshot writes a state to the disk.
type snapshot struct{ state *cluster.State }

// Persist implements raft.FSMSnapshot.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.writeTo(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

func (s *snapshot) writeTo(w io.Writer) error {
	data, err := s.state.Encode()
	if err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}

// Release implements raft.FSMSnapshot.
func (s *snapshot) Release() {}

func (s *Store) publish(state *cluster.State) {
	s.fences.note(s.State(), state)
	s.state.Store(state)
	s.newest.Store(nil)
	s.signal()
}

// halt stops applying commands. The state stays as it is.
func (s *Store) halt(err error) {
	first := s.halted.CompareAndSwap(nil, &err)
	if first {
		s.log.Error("cannot follow the cluster any more: this version of earshot is too old for it", "error", err)
		s.signal()
	}
}

// Halted returns why this node no longer follows the cluster's state, or nil.
func (s *Store) Halted() error {
	if err := s.halted.Load(); err != nil {
		return *err
	}
	return nil
}
