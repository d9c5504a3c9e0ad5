package raftstore

import (
	"errors"
	"maps"
	"sync"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// A node that is away when a service gets `quorum_loss: fence` may still take that service over. To warn of that, the
// others must know when the change came. The state does not say so, and a new field would prevent a downgrade. So each
// node notes it for itself.

// keyFences is in raft.db.
var keyFences = []byte("EarshotFences")

// savedFences is the value of keyFences. Its indexes belong to the log of that server id.
type savedFences struct {
	ServerID string            `json:"server_id"`
	Since    map[string]uint64 `json:"since"`
}

// fences has, by service, the index of the first state in which this node has seen the change to `fence`.
type fences struct {
	mu      sync.Mutex
	since   map[string]uint64
	unsaved bool
}

// FencedSince returns, by service, the index at which it got `quorum_loss: fence` in place of another value. The index
// is higher if the leader's snapshot has replaced the entry. A node that has joined later may lack the service.
func (s *Store) FencedSince() map[string]uint64 {
	s.fences.mu.Lock()
	defer s.fences.mu.Unlock()
	return maps.Clone(s.fences.since)
}

// note takes in a change of the state.
func (f *fences) note(before, after *cluster.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, was := range before.Services {
		if f.since[name] > before.Index { // a process that starts applies its log again
			continue
		}
		is, stays := after.Services[name]
		fenced := stays && is.NeedsQuorum()
		switch {
		case fenced && !was.NeedsQuorum():
			f.since[name], f.unsaved = after.Index, true
		case !fenced && f.since[name] > 0:
			delete(f.since, name)
			f.unsaved = true
		}
	}
}

// replace takes what another instance has noted for several entries.
func (f *fences) replace(since map[string]uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsaved = f.unsaved || !maps.Equal(f.since, since)
	f.since = since
}

// saveFences is called when a snapshot replaces entries. Until then, the log has the changes.
func (s *Store) saveFences() error {
	f := &s.fences
	f.mu.Lock()
	since, unsaved := maps.Clone(f.since), f.unsaved
	f.mu.Unlock()
	if !unsaved {
		return nil
	}
	if err := s.disk.setJSON(keyFences, savedFences{ServerID: s.ServerID(), Since: since}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsaved = !maps.Equal(f.since, since)
	return nil
}

func (s *Store) readFences() error {
	var saved savedFences
	err := s.disk.getJSON(keyFences, &saved)
	s.fences.since = map[string]uint64{}
	if saved.ServerID == s.ServerID() {
		maps.Copy(s.fences.since, saved.Since)
	}
	return err
}

// snapshotWithFences saves the fences before the snapshot that hides their entries.
type snapshotWithFences struct {
	raft.FSMSnapshot
	store *Store
}

// Persist implements raft.FSMSnapshot.
func (s snapshotWithFences) Persist(sink raft.SnapshotSink) error {
	if err := s.store.saveFences(); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return s.FSMSnapshot.Persist(sink)
}
