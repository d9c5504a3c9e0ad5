package raftstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"net/http"
	"slices"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// pathLog has a node's summary.
const pathLog = "/form/log"

type logRequest struct {
	WithState       bool     `json:"with_state,omitempty"`
	OperatorCommand entrySum `json:"order,omitzero"`   // the sender's last operator's command, if its history has ended
	Listen          string   `json:"listen,omitempty"` // the sender's address, if it begins a comparison
}

// A summary is what a node reports of its history.
type summary struct {
	ServerID  string             `json:"server_id"`
	Entries   []entrySum         `json:"entries"` // committed entries; none on a node without a log
	Servers   raft.Configuration `json:"servers"`
	Term      uint64             `json:"term"`
	LastIndex uint64             `json:"last_index"`

	// Judges is always set, and only 0.8.0 reads it.
	Judges     bool     `json:"judges,omitempty"`
	Name       string   `json:"name,omitempty"`
	Epoch      uint64   `json:"epoch,omitempty"`
	Leaderless bool     `json:"leaderless,omitempty"`
	Origins    []origin `json:"origins,omitempty"`

	// These fields come on request. ServersIndex is the index of the entry with Servers.
	State        json.RawMessage `json:"state,omitempty"`
	StateTerm    uint64          `json:"state_term,omitempty"`
	ServersIndex uint64          `json:"servers_index,omitempty"`
	// Through is the last of Raft's own committed entries that follow the state.
	Through entrySum `json:"through,omitzero"`
	// HasOperatorCommand: the history has the operator's command that the request names.
	HasOperatorCommand bool `json:"has_order,omitempty"`
}

// An entrySum identifies an entry. Index and term are not enough, because a voter that was rolled back may use a term
// twice.
type entrySum struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"` // 0 if a snapshot has replaced the entry
	Sum   uint32 `json:"sum"`
}

func (m summary) isEmpty() bool { return len(m.Entries) == 0 || m.Entries[0].Index == 0 }

func (m summary) votesAlone() bool { return m.leavesVoteTo(m.ServerID) }

func (m summary) leavesVoteTo(id string) bool { return isOnlyVoter(serversOf(m.Servers), id) }

// votesAlone reports whether this node votes and no other server does.
func (s *Store) votesAlone() bool { return isOnlyVoter(s.Servers(), s.ServerID()) }

func isOnlyVoter(servers []cluster.Server, id string) bool {
	voters := cluster.Voters(servers)
	return len(voters) == 1 && voters[0].ID == id
}

// Raft does not store how much of the log is committed. So each command has a stamp: the index that its leader had
// applied. All releases store that with the entry, and ignore it.

func stamp(index uint64) []byte { return binary.AppendUvarint(nil, index) }

func stampOf(entry raft.Log) uint64 {
	index, _ := binary.Uvarint(entry.Extensions) // 0 without one
	return index
}

// committed is the index of the last command that this node knows to be committed, also before it has heard a leader.
func (s *Store) committed() uint64 {
	if len(cluster.Voters(s.Servers())) == 1 { // see Newest
		return s.LastCommand()
	}
	return s.stamped()
}

// stamped is the highest index that the state or the last stamp shows to be committed. It never goes back, although a
// leader that has just started has applied nothing.
func (s *Store) stamped() uint64 {
	var last raft.Log
	_ = s.logs.GetLog(s.LastCommand(), &last) // a snapshot may have replaced it
	return max(s.State().Index, stampOf(last))
}

func (s *Store) sumOf(index uint64) entrySum {
	var entry raft.Log
	// Raft keeps the old log when it gets a snapshot from the leader. The end of that log may never have been
	// committed.
	gap := s.logs.GetLog(max(index, s.logs.floor.Load()), &raft.Log{})
	err := s.logs.GetLog(index, &entry)
	if cmp.Or(gap, err) != nil {
		return entrySum{Index: index}
	}
	return sumOfEntry(entry)
}

func sumOfEntry(entry raft.Log) entrySum {
	return entrySum{entry.Index, entry.Term, crc32.ChecksumIEEE(entry.Data)}
}

// through finds the last committed entry before the next command. Nodes that took the state without these entries could
// elect each other, and put commands at indices that this node has passed.
func (s *Store) through(index, committed uint64) (last entrySum) {
	for at := index + 1; at <= committed; at++ {
		var entry raft.Log
		err := s.logs.GetLog(at, &entry)
		if err != nil || isCommand(&entry) {
			break
		}
		last = entrySum{Index: at, Term: entry.Term}
	}
	return last
}

// ownHistory returns this node's history. It has a state only on request.
func (s *Store) ownHistory(withState bool) (h history, _ error) {
	h.summary = summary{ServerID: s.ServerID(), Judges: true, Name: s.options.Name, Origins: s.histories.origins}
	running := s.raft()
	switch {
	case !s.logs.used.Load():
		return h, nil
	case running == nil:
		return h, errNoLeader // it has not read its log yet
	}
	st := s.State()
	index := s.committed()
	if withState {
		h.state = s.replay(st, index)
		st, index = h.state, h.state.Index
		_, h.ServersIndex = s.disk.lastServers()
		h.Through = s.through(index, running.CommitIndex())
	}
	// The last command is mostly a NoOp, and these are all alike.
	h.Entries = []entrySum{s.sumOf(index), s.sumOf(min(index, s.LastChange()))}
	h.Epoch, h.StateTerm, h.Leaderless = st.Epoch, h.Entries[0].Term, s.Leadership().Addr == ""
	// The term is read last: no entry is of a later term.
	h.Servers, h.LastIndex, h.Term = running.GetConfiguration().Configuration(), running.LastIndex(), running.CurrentTerm()
	return h, nil
}

func (s *Store) serveLog(w http.ResponseWriter, r *http.Request) {
	own, err := s.requestedHistory(w, r)
	if s.histories.yielding.Load() { // nobody may yield to this history meanwhile
		err = ErrRolledBack
	}
	if err != nil {
		transport.RespondJSON(w, http.StatusConflict, toRefusal(err))
		return
	}
	transport.RespondJSON(w, http.StatusOK, own.summary)
}

func (s *Store) requestedHistory(w http.ResponseWriter, r *http.Request) (own history, err error) {
	var q logRequest
	if err := transport.ReadJSONRequest(w, r, &q); err != nil {
		return own, err
	}
	s.checkCaller(q.Listen)
	own, err = s.ownHistory(q.WithState)
	own.HasOperatorCommand = s.hasOperatorCommand(q.OperatorCommand)
	if own.state != nil {
		own.State, err = own.state.Encode()
	}
	return own, err
}

// fetchHistory asks the node at an address for its summary and its state.
func (s *Store) fetchHistory(ctx context.Context, address string) (h history, err error) {
	err = s.post(ctx, address, pathLog, logRequest{WithState: true}, &h.summary)
	if err != nil {
		return h, err
	}
	h.state, err = cluster.DecodeState(h.State)
	return h, err
}

// lacks reports whether a peer has committed something that is not in this node's log.
func (s *Store) lacks(peer summary) bool {
	return slices.ContainsFunc(peer.Entries, func(e entrySum) bool {
		own := s.sumOf(e.Index)
		switch {
		case e.Index > s.LastCommand():
			return true
		case own.Term > 0 && e.Term > 0:
			return own != e
		}
		newest := s.Newest() // it ends early at a command of a later release
		return newest.Index >= peer.Entries[0].Index && newest.Epoch < peer.Epoch
	})
}

// lastServers reads the newest servers, and the index of their entry. Raft need not run.
func (d *disk) lastServers() (servers raft.Configuration, index uint64) {
	var floor uint64
	all, _ := d.snapshots.List() // Raft reports what cannot be read
	if len(all) > 0 {
		servers, index, floor = all[0].Configuration, all[0].ConfigurationIndex, all[0].Index
	}
	for at, _ := d.db.LastIndex(); at > floor; at-- {
		var entry raft.Log
		err := d.db.GetLog(at, &entry)
		if err != nil {
			break
		}
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data), at
		}
	}
	return servers, index
}
