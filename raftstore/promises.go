package raftstore

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/pledge"
)

// A voter can promise a node that it will not help to give its buckets away for a lease. The log keeps that promise: it
// delays each entry that could give them away (rules Q2 to Q4).

// promises holds the promises that this voter has given.
type promises struct {
	mu      sync.Mutex
	until   map[string]time.Time // by node
	writing []string             // the nodes that a write under way is about
	// forgotten: the previous process may have given promises, and until does not have them yet.
	forgotten bool
	// Raft's view of the voters follows a moment after the log. voters is what the log has, or 0 if it has not
	// changed them. truncated: it has just lost a change.
	voters    uint64
	truncated bool
}

// Promise gives a node a promise, and reports whether it could. The log must have the node alive, with the same server,
// the same last change and at least that lease. voters is cluster.VotersSum of the voters that the node counts.
func (s *Store) Promise(n cluster.Node, voters uint64) bool {
	agrees := func() bool {
		st := s.Newest()
		logged := pledge.Terms{Node: st.Nodes[n.Name], Voters: cluster.VotersSum(s.Servers())}
		return st.Index >= s.LastCommand() && s.votes() && pledge.Agrees(logged, pledge.Terms{Node: n, Voters: voters})
	}
	// A write may end between the first look and the promise. None can after it.
	return agrees() && s.promises.give(n, voters) && agrees()
}

func (s *Store) votes() bool {
	return slices.ContainsFunc(s.Servers(), func(v cluster.Server) bool { return v.Voter && v.ID == s.ServerID() })
}

func (p *promises) give(n cluster.Node, voters uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	endangered := slices.Contains(p.writing, n.Name) || slices.Contains(p.writing, pledge.EveryNode)
	otherVoters := p.voters != 0 && p.voters != voters
	if endangered || p.truncated || otherVoters {
		return false
	}
	if until := time.Now().Add(pledge.Lasts(n.Lease)); until.After(p.until[n.Name]) {
		p.until[n.Name] = until
	}
	return true
}

// restored says that a snapshot has replaced the log.
func (p *promises) restored() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.voters, p.truncated = 0, false
}

// promisingLog is Raft's log, with the promises.
type promisingLog struct {
	*logStore
	store *Store
}

// StoreLog implements raft.LogStore.
func (l promisingLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l promisingLog) StoreLogs(entries []*raft.Log) error {
	var nodes []string
	for _, entry := range entries {
		nodes = append(nodes, l.endangered(entry)...)
	}
	l.awaitPromises(nodes)
	err := l.logStore.StoreLogs(entries)
	p := &l.store.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, entry := range entries {
		if entry.Type == raft.LogConfiguration {
			p.voters = cluster.VotersSum(serversOf(raft.DecodeConfiguration(entry.Data)))
		}
	}
	p.writing, p.truncated = nil, false
	return err
}

// DeleteRange implements raft.LogStore. To take a change of the voters back changes them, too.
func (l promisingLog) DeleteRange(first, last uint64) error {
	if end, err := l.LastIndex(); err == nil && last >= end && first > l.store.State().Index && l.changesVoters(first, last) {
		l.awaitPromises(pledge.Endangered(pledge.Write{ChangesVoters: true}, l.store.Newest))
		p := &l.store.promises
		p.mu.Lock()
		p.writing, p.voters, p.truncated = nil, 0, true
		p.mu.Unlock()
	}
	return l.logStore.DeleteRange(first, last)
}

func (l promisingLog) changesVoters(first, last uint64) bool {
	for index := first; index <= last; index++ {
		if entry := (raft.Log{}); l.GetLog(index, &entry) != nil || entry.Type == raft.LogConfiguration {
			return true
		}
	}
	return false
}

// endangered names the nodes for whose promises an entry must wait.
func (l promisingLog) endangered(entry *raft.Log) []string {
	w := pledge.Write{ChangesVoters: entry.Type == raft.LogConfiguration}
	if isCommand(entry) {
		c, err := cluster.DecodeCommand(entry.Data)
		w.Command, w.Unreadable = c, err != nil
	}
	return pledge.Endangered(w, l.store.Newest)
}

// awaitPromises gives these nodes no further promise, and returns when their promises have expired.
func (l promisingLog) awaitPromises(nodes []string) {
	if len(nodes) == 0 {
		return
	}
	s := l.store
	p := &l.store.promises
	members := s.Newest().Nodes
	voted := s.raft() == nil || s.votes()
	p.mu.Lock()
	p.writing = nodes
	for name, n := range members {
		if until := s.began.Add(pledge.Lasts(n.Lease)); p.forgotten && voted && until.After(p.until[name]) {
			p.until[name] = until
		}
	}
	p.forgotten = false
	var wait time.Duration
	for name, until := range p.until {
		if slices.Contains(nodes, name) || slices.Contains(nodes, pledge.EveryNode) {
			wait = max(wait, time.Until(until))
		}
	}
	p.mu.Unlock()
	<-time.After(wait)
}
