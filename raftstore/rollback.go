package raftstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"earshot/internal/jsonhttp"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// Raft trusts that a disk forgets nothing, but a virtual machine can be reverted to a snapshot. Other voters would not
// elect such a node. The only voter elects itself, so it compares its log with a peer's before Raft talks to it (rule S22).

// ErrRolledBack ends Run. The data directory then has the newer state, and the store can be opened again.
var ErrRolledBack = errors.New("the data directory was older than the cluster's state, as after a restore from a snapshot")

const pathLog = "/form/log"

type logRequest struct {
	WithState bool `json:"with_state,omitempty"`
}

// peerLog is what a node knows to be committed.
type peerLog struct {
	ServerID  string             `json:"server_id"`
	Entries   []entrySum         `json:"entries"`
	Servers   raft.Configuration `json:"servers"`
	Term      uint64             `json:"term"`
	LastIndex uint64             `json:"last_index"`
	// These come on request. ServersIndex is that of the entry with Servers.
	State        json.RawMessage `json:"state,omitempty"`
	StateTerm    uint64          `json:"state_term,omitempty"`
	ServersIndex uint64          `json:"servers_index,omitempty"`
}

// entrySum stands for an entry. A reverted voter may use a term twice, so index and term do not.
type entrySum struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"` // 0 if a snapshot has replaced the entry
	Sum   uint32 `json:"sum"`
}

type rollbackCheck struct {
	approved sync.Map // server ids
	found    chan peerLog
}

func (s *Store) sumOf(index uint64) entrySum {
	var entry raft.Log
	if s.logs.GetLog(index, &entry) != nil {
		return entrySum{Index: index}
	}
	return entrySum{index, entry.Term, crc32.ChecksumIEEE(entry.Data)}
}

func (s *Store) serveLog(w http.ResponseWriter, r *http.Request) {
	var q logRequest
	err := jsonhttp.ReadRequest(w, r, &q)
	own := peerLog{ServerID: s.ServerID()}
	if running := s.raft(); running != nil && err == nil {
		own.Servers, own.Term, own.LastIndex = running.GetConfiguration().Configuration(), running.CurrentTerm(), running.LastIndex()
		st := s.State()
		if len(cluster.Voters(serversOf(own.Servers))) == 1 {
			st = s.Newest()
		}
		// The last command is mostly a NoOp, and these are all alike.
		if own.Entries = []entrySum{s.sumOf(st.Index), s.sumOf(min(st.Index, s.LastChange()))}; q.WithState {
			own.StateTerm, own.ServersIndex = own.Entries[0].Term, s.serversIndex(own.LastIndex)
			own.State, err = st.Encode()
		}
	} else if s.logs.used.Load() {
		err = errors.Join(err, errNoLeader) // it has not read its log yet
	}
	if err != nil {
		jsonhttp.Respond(w, http.StatusConflict, toRefusal(err))
		return
	}
	jsonhttp.Respond(w, http.StatusOK, own)
}

// approve returns nil if Raft may exchange entries with a server.
func (s *Store) approve(id, address string) error {
	if _, approved := s.rollback.approved.Load(id); approved {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), transport.DialTimeout(s.options.Lease)+s.options.Lease)
	defer cancel()
	return s.compareLogs(ctx, id, address)
}

func (s *Store) compareLogs(ctx context.Context, id, address string) error {
	running := s.raft()
	if running == nil {
		return errNoLeader
	}
	var peer peerLog
	if s.votesAlone() {
		if err := s.post(ctx, address, pathLog, logRequest{}, &peer); err != nil && !errors.Is(err, errNoSuchPath) {
			return err
		}
	}
	switch {
	case peer.ServerID != id && peer.ServerID != "":
		return fmt.Errorf("another server has the address %s", address)
	case !slices.ContainsFunc(peer.Entries, s.lacks):
		s.rollback.approved.Store(id, true)
		return nil
	}
	if err := s.post(context.WithoutCancel(ctx), address, pathLog, logRequest{WithState: true}, &peer); err != nil {
		return err
	}
	// Each may take itself for the only voter. Neither could change the voters without the other.
	if !peer.leavesVoteTo(s.ServerID()) && peer.ServersIndex <= s.serversIndex(running.LastIndex()) {
		return fmt.Errorf("the data directory of the node at %s is outdated", address)
	}
	select {
	case s.rollback.found <- peer:
	default:
	}
	return ErrRolledBack
}

func (p peerLog) leavesVoteTo(id string) bool {
	voters := cluster.Voters(serversOf(p.Servers))
	return len(voters) == 1 && voters[0].ID == id
}

// serversIndex is that of the last change of the servers.
func (s *Store) serversIndex(last uint64) uint64 {
	for entry := (raft.Log{}); s.logs.GetLog(last, &entry) == nil; last-- {
		if entry.Type == raft.LogConfiguration {
			return last
		}
	}
	if all, err := s.disk.snapshots.List(); err == nil && len(all) > 0 {
		return all[0].ConfigurationIndex
	}
	return 0
}

func (s *Store) lacks(e entrySum) bool {
	own := s.sumOf(e.Index)
	return e.Index > s.LastCommand() || own.Term > 0 && e.Term > 0 && own != e
}

// keyTerm is where Raft keeps its term.
var keyTerm = []byte("CurrentTerm")

// takeState replaces the log by a peer's state, when Raft has stopped.
func (s *Store) takeState(peer peerLog) error {
	st, err := cluster.DecodeState(peer.State)
	last, errLast := s.disk.db.LastIndex()
	term, errTerm := s.disk.db.GetUint64(keyTerm)
	if err := errors.Join(err, errLast, errTerm); err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	own := s.Newest()
	differing := slices.DeleteFunc(own.ServiceNames(), func(name string) bool {
		return len(own.Services[name].Differences(st.Services[name].Definition)) == 0
	})
	s.log.Warn(ErrRolledBack.Error()+": taking over the peer's. Repeat any change made here since the restore", "replaced_services", differing)
	if peer.leavesVoteTo(s.ServerID()) { // it must be newer than either log, so that both nodes and their kernels go by it
		st.Index, st.Epoch, term = max(last, own.Index, peer.LastIndex)+1, max(own.Epoch, st.Epoch)+1, max(term, peer.Term)+1
		err = s.disk.db.SetUint64(keyTerm, term)
	} else { // as if the leader had sent it
		term, err = cmp.Or(peer.StateTerm, peer.Term), s.removeSnapshots()
	}
	if err != nil {
		return fmt.Errorf("take over a peer's state: %w", err)
	}
	if err := s.disk.writeSnapshot(st, term, peer.Servers); err != nil {
		return err
	}
	return s.disk.deleteLog()
}

// removeSnapshots keeps Raft from preferring one of the outdated log.
func (s *Store) removeSnapshots() error {
	all, err := s.disk.snapshots.List()
	for _, one := range all {
		if s.options.DataDir != "" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.options.DataDir, "snapshots", one.ID)))
		}
	}
	return err
}
