package raftstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// A node whose history has lost keeps a copy of it, and then makes its disk fit the winner's (rule P41).

// ErrRolledBack ends Run. The data directory then fits the history that goes on, and the store can be opened again.
var ErrRolledBack = errors.New("the data directory was older than the cluster's state, as after a restore from a snapshot or a recovery")

// These keys are in raft.db. They are no part of the record, so older versions ignore them.
var (
	keyOrigins = []byte("EarshotOrigins")
	keyRejoin  = []byte("EarshotRejoin")
)

// A rejoin says that a server id is void, and where its node joins again. It is written first, so that a node that
// crashes in between neither keeps half a log nor creates a cluster.
type rejoin struct {
	ServerID string   `json:"server_id"`
	Peers    []string `json:"peers"`
}

// replaceHistory runs when Raft has stopped.
func (s *Store) replaceHistory(e ending) error {
	s.log.Warn(ErrRolledBack.Error()+": going on with the history of another node. Repeat the lost changes that you still want",
		"node", e.winner.Name, "lost", lostChanges(s.Newest(), e.winner.state), "copy", s.keepCopy())
	err := s.SetRoles(e.roles)
	if err != nil {
		return err
	}
	if nameOf(e.winner.state, s.ServerID()) != "" {
		return s.takeState(e.winner)
	}
	r := rejoin{ServerID: s.ServerID(), Peers: []string{e.at}}
	for _, server := range serversOf(e.winner.Servers) {
		r.Peers = append(r.Peers, server.Addr)
	}
	return s.disk.setJSON(keyRejoin, r)
}

// takeState replaces the log by the winner's state. The node keeps its id, because the winner may need its vote.
func (s *Store) takeState(winner history) error {
	last, errLast := s.disk.db.LastIndex()
	term, errTerm := s.disk.db.GetUint64(keyCurrentTerm)
	err := errors.Join(errLast, errTerm)
	if err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	st, own := winner.state, s.Newest()
	term = max(term, winner.Term)
	stateTerm := cmp.Or(winner.StateTerm, winner.Term)
	if isOnlyVoter(serversOf(winner.Servers), s.ServerID()) { // it must be newer than either log, so that all nodes and their kernels go by it
		term++
		st.Index, st.Epoch, stateTerm = max(last, own.Index, winner.LastIndex)+1, max(own.Epoch, st.Epoch)+1, term
	} else { // as if the leader had sent it. Raft would prefer a snapshot of the lost history
		err = s.disk.removeSnapshots()
	}
	if err == nil {
		err = s.disk.db.SetUint64(keyCurrentTerm, term)
	}
	if err == nil {
		err = s.disk.writeSnapshot(st, stateTerm, winner.Servers)
	}
	if err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	return s.disk.deleteLog()
}

// openPast reads what earlier processes have noted of other histories, and carries out a rejoin.
func (s *Store) openPast() error {
	s.past.init()
	var r rejoin
	err := s.disk.getJSON(keyRejoin, &r)
	if r.ServerID == s.ServerID() {
		err = s.disk.beginAnew()
	}
	if r.ServerID != "" && !s.disk.record().Joined {
		s.joinOnly = true
		s.options.Peers = slices.Concat(s.options.Peers, r.Peers)
	}
	return errors.Join(err, s.disk.getJSON(keyOrigins, &s.past.origins))
}

// beginAnew makes the disk that of a new server (rule P9). It can be repeated after a crash.
func (d *disk) beginAnew() error {
	err := errors.Join(d.deleteLog(), d.removeSnapshots(), d.setJSON(keyOrigins, nil), d.db.Set(keyArmed, []byte("false")),
		d.db.SetUint64(keyCurrentTerm, 0), // a later one would depose the leader
		d.db.SetUint64([]byte(keyVoteTerm), 1), d.db.Set([]byte(keyVoteCandidate), []byte("none")))
	if err != nil {
		return fmt.Errorf("give up the old history: %w", err)
	}
	return d.update(func(r *record) { r.ServerID, r.Joined, r.Promise = newServerID(), false, promise{} })
}

func (d *disk) removeSnapshots() error {
	store := d.snapshots
	model, isModel := store.(interface{ RemoveAll() error })
	if isModel {
		return model.RemoveAll()
	}
	all, err := store.List()
	for _, one := range all {
		err = errors.Join(err, os.RemoveAll(filepath.Join(filepath.Dir(d.path), "snapshots", one.ID)))
	}
	return err
}

// getJSON leaves the value as it is if the key is missing.
func (d *disk) getJSON(key []byte, value any) error {
	data, err := d.db.Get(key)
	if len(data) > 0 {
		err = json.Unmarshal(data, value)
	}
	if err != nil && !errors.Is(err, ErrKeyNotFound) {
		return fmt.Errorf("read %s from %s: %w", key, d.path, err)
	}
	return nil
}

func (d *disk) setJSON(key []byte, value any) error {
	data, err := json.Marshal(value)
	if err == nil {
		err = d.db.Set(key, data)
	}
	if err != nil {
		return fmt.Errorf("write %s to %s: %w", key, d.path, err)
	}
	return nil
}
