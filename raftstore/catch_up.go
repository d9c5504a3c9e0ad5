package raftstore

import "github.com/hashicorp/raft"

// An agent that starts learns from the leader which entries of its log are committed. Without a leader, it can learn
// that from a peer (Q5).

// position names an entry of the log.
type position struct{ index, term uint64 }

// Applied names the last command that this process has applied; 0 for none.
func (s *Store) Applied() (index, term uint64) {
	if p := s.applied.Load(); p != nil {
		return p.index, p.term
	}
	return 0, 0
}

// CatchUp applies the log as far as a peer's Applied shows it to be committed.
func (s *Store) CatchUp(index, term uint64) {
	index = min(index, s.LastCommand()) // an earlier entry of the same term is from the same log
	from := s.State()
	var entry raft.Log
	if index <= from.Index || s.raft() == nil || s.logs.GetLog(index, &entry) != nil || entry.Term != term {
		return
	}
	noted := fences{since: s.FencedSince()}
	st := s.replayEach(from, index, noted.note)
	s.applying.Lock()
	defer s.applying.Unlock()
	if st.Index == index && s.State() == from {
		s.ahead = true
		s.applied.Store(&position{index, term})
		s.fences.replace(noted.since)
		s.publish(st)
	}
}
