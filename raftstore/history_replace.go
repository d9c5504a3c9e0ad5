package raftstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// A node whose history has lost keeps a copy of it, and then makes its disk fit the winner's (rule P41).

// ErrRolledBack ends Run. The data directory then fits the history that goes on, and the store can be opened again.
var ErrRolledBack = errors.New("the data directory was older than the cluster's state, as after a restore from a snapshot or a recovery")

// These keys are in raft.db.
var (
	keyOrigins = []byte("EarshotOrigins")
	keyRejoin  = []byte("EarshotRejoin")
	keyTaken   = []byte("EarshotTaken")
)

// A rejoin says that a server id is void, and where its node joins again. It is written first, so that a node that
// crashes in between neither keeps half a log nor creates a cluster.
type rejoin struct {
	ServerID string   `json:"server_id"`
	Peers    []string `json:"peers"`
}

// replaceHistory runs when Raft has stopped.
func (s *Store) replaceHistory(e ending) error {
	if e.reinstalled {
		s.log.Warn("this node has lost its data directory: continuing with the state of "+e.winner.Name, "node", e.winner.Name, "copy", s.keepCopy())
	} else {
		s.log.Warn(ErrRolledBack.Error()+": continuing with the state of "+e.winner.Name+". Repeat the lost changes that you still want",
			"node", e.winner.Name, "lost", inWords(lostChanges(s.Newest(), e.winner.state)), "copy", s.keepCopy())
	}
	err := errors.Join(s.noteLoss(e.loss), s.SetRoles(e.roles))
	if err != nil {
		return err
	}
	// Without a leader nobody could join, and the winner may wait for the vote of this machine's later disk.
	becomesLaterDisk := e.winner.Leaderless && e.winner.state.Nodes[s.options.Name].ServerID != ""
	if becomesLaterDisk || nameOf(e.winner.state, s.ServerID()) != "" {
		return s.takeState(e.winner)
	}
	r := rejoin{ServerID: s.ServerID(), Peers: []string{e.at}}
	for _, server := range serversOf(e.winner.Servers) {
		r.Peers = append(r.Peers, server.Addr)
	}
	return s.disk.setJSON(keyRejoin, r)
}

// takeState replaces the log by the winner's state. The node takes the server id that the winner's state has for its
// name, because the winner may need that server's vote.
func (s *Store) takeState(winner history) error {
	last, errLast := s.disk.db.LastIndex()
	term, errTerm := s.disk.db.GetUint64(keyCurrentTerm)
	if errors.Is(errTerm, ErrKeyNotFound) { // Raft has never run on this disk
		errTerm = nil
	}
	err := errors.Join(errLast, errTerm)
	if err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	st := winner.state
	own := s.Newest()
	term = max(term, winner.Term)
	stateTerm := cmp.Or(winner.Through.Term, winner.StateTerm, winner.Term)
	id := cmp.Or(st.Nodes[s.options.Name].ServerID, s.ServerID())
	if isOnlyVoter(serversOf(winner.Servers), id) { // it must be newer than either log, so that all nodes and their kernels go by it
		term++
		st.Index, st.Epoch, stateTerm = max(last, own.Index, winner.LastIndex)+1, max(own.Epoch, st.Epoch)+1, term
	}
	data, err := st.Encode()
	if err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	taken := summary{ServerID: s.ServerID(), State: data, StateTerm: stateTerm, Term: term, Servers: winner.Servers, Through: winner.Through}
	if err := s.disk.setJSON(keyTaken, taken); err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	return s.disk.installTaken()
}

// installTaken makes a noted state the only content of the disk. It is repeated after a crash, which may leave a log
// without its snapshot, or with a snapshot of the other history.
func (d *disk) installTaken() error {
	var taken summary
	err := d.getJSON(keyTaken, &taken)
	if taken.ServerID != d.record().ServerID { // there is none, or a recovery came in between
		return err
	}
	if err := d.overwriteWith(taken); err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	return d.setJSON(keyTaken, nil)
}

func (d *disk) overwriteWith(taken summary) error {
	st, err := cluster.DecodeState(taken.State)
	if err != nil {
		return err
	}
	err = errors.Join(d.db.SetUint64(keyCurrentTerm, taken.Term), d.removeSnapshots()) // Raft might prefer an old one
	if err != nil {
		return err
	}
	if err := d.writeSnapshotAt(st, max(st.Index, taken.Through.Index), taken.StateTerm, taken.Servers); err != nil {
		return err
	}
	if err := d.deleteLog(); err != nil {
		return err
	}
	return d.update(func(r *record) { r.ServerID = cmp.Or(st.Nodes[r.Name].ServerID, r.ServerID) })
}

// openHistories reads what earlier processes have noted of other histories, and finishes what they have begun.
func (s *Store) openHistories() error {
	s.histories.init()
	var r rejoin
	err := s.disk.getJSON(keyRejoin, &r)
	if r.ServerID == s.ServerID() {
		err = s.disk.resetAsNewServer()
	}
	if r.ServerID != "" && !s.disk.record().Joined {
		s.joinOnly = true
		s.options.Peers = slices.Concat(s.options.Peers, r.Peers)
	}
	return errors.Join(err, s.disk.installTaken(), s.disk.getJSON(keyOrigins, &s.histories.origins), s.readLosses())
}

// resetAsNewServer empties the disk and draws a new server id (rule P9). It can be repeated after a crash.
func (d *disk) resetAsNewServer() error {
	err := errors.Join(d.deleteLog(), d.removeSnapshots(), d.setJSON(keyOrigins, nil), d.db.Set(keyArmed, []byte("false")),
		d.db.SetUint64(keyCurrentTerm, 0), // a later term would depose the leader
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
	dir := filepath.Join(filepath.Dir(d.path), "snapshots")
	all, err := store.List()
	for _, one := range all {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, one.ID)))
	}
	_, hasFiles := store.(*raft.FileSnapshotStore)
	if hasFiles {
		err = errors.Join(err, syncDir(dir))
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
	if err != nil {
		return fmt.Errorf("write %s to %s: %w", key, d.path, err)
	}
	if err := d.db.Set(key, data); err != nil {
		return fmt.Errorf("write %s to %s: %w", key, d.path, err)
	}
	return nil
}
