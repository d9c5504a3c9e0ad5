package coordtest

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// Store is the store of node a. The test writes its log, and may change the fields under Mu.
type Store struct {
	Mu      sync.Mutex
	History *History
	Lead    cluster.Leadership
	// OnPropose is called with each command before it is committed; nil: no function is.
	OnPropose func(cluster.Command)
	changed   []chan struct{}
}

// NewStore returns a store with a history. No node leads.
func NewStore(h *History) *Store { return &Store{History: h} }

// NewLeader returns a store whose node leads.
func NewLeader(h *History) *Store {
	return &Store{History: h, Lead: cluster.Leadership{Term: Term, Addr: "a:7440", Self: true}}
}

// Change has something happen to the history, and tells the store's users of it.
func (s *Store) Change(happens func()) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	happens()
	s.signal()
}

// signal tells the users of a change. The caller holds the lock.
func (s *Store) signal() {
	for _, ch := range s.changed {
		protocol.Signal(ch)
	}
}

// Elect has the node lead anew, in another term.
func (s *Store) Elect() {
	s.Change(func() {
		s.History.Term++
		s.Lead.Term = s.History.Term
	})
}

// State is the newest state.
func (s *Store) State() *cluster.State {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.History.State
}

// Changed signals after each change.
func (s *Store) Changed() (<-chan struct{}, func()) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	ch := make(chan struct{}, 1)
	s.changed = append(s.changed, ch)
	return ch, func() {}
}

// Propose commits a command if this node leads.
func (s *Store) Propose(_ context.Context, c cluster.Command) (uint64, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if !s.Lead.Self {
		return 0, cluster.ErrNotLeader
	}
	if s.OnPropose != nil {
		s.OnPropose(c)
	}
	err := s.History.Apply(c)
	s.signal()
	return s.History.State.Index, err
}

// Leadership tells who leads.
func (s *Store) Leadership() cluster.Leadership {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Lead
}

// Servers are node a alone.
func (s *Store) Servers() []cluster.Server {
	return []cluster.Server{{ID: s.ServerID(), Addr: "a:7440", Voter: true}}
}

// The rest does as little as the protocol allows.

func (s *Store) Digest() cluster.Digest                           { return cluster.Digest{} }
func (s *Store) FetchState(context.Context) error                 { return nil }
func (s *Store) Term() uint64                                     { return max(Term, s.Leadership().Term) }
func (s *Store) LastCommand() uint64                              { return s.State().Index }
func (s *Store) LastChange() uint64                               { return s.State().Index }
func (s *Store) Vote(context.Context, cluster.Server, bool) error { return nil }
func (s *Store) Expel(context.Context, string) error              { return nil }
func (s *Store) ServerID() string                                 { return "id-a" }
func (s *Store) SharesHistory(context.Context) bool               { return true }
func (s *Store) Losses() []raftstore.Loss                         { return nil }
func (s *Store) FencedSince() map[string]uint64                   { return nil }
func (s *Store) ClearLosses() error                               { return nil }
func (s *Store) SaveProcess(int64) error                          { return nil }
func (s *Store) Listen() string                                   { return "" }
func (s *Store) Process() int64                                   { return time.Now().UnixNano() }
func (s *Store) ConfirmVote(context.Context) error                { return nil }
func (s *Store) Newest() *cluster.State                           { return s.State() }
func (s *Store) LeaderHeard() time.Time                           { return time.Time{} }
func (s *Store) Armed() bool                                      { return false }
func (s *Store) Roles() []byte                                    { return nil }
func (s *Store) SetRoles([]byte) error                            { return nil }
func (s *Store) SetArmed(bool) error                              { return nil }
func (s *Store) SetPendingIn() error                              { return nil }
func (s *Store) PendingIn() bool                                  { return false }
func (s *Store) AwaitLeadersLog(context.Context) error            { return nil }
func (s *Store) Copied(uint64) bool                               { return true }
func (s *Store) Transfer(context.Context) error                   { return nil }
func (s *Store) Disk() raftstore.DiskState                        { return raftstore.DiskState{} }
func (s *Store) TestDisk(context.Context) error                   { return nil }
func (s *Store) Resign()                                          {}
func (s *Store) Outlook(context.Context) raftstore.Outlook        { return raftstore.Outlook{Member: true} }
func (s *Store) Reach(context.Context, string) error              { return nil }
func (s *Store) Halted() error                                    { return nil }
func (s *Store) SetWeight(int)                                    {}

// NoPeers is a network without any other node.
type NoPeers struct{}

// Call finds no node.
func (NoPeers) Call(context.Context, string, string, any, any) error {
	return errors.New("nobody there")
}

// IdleListener never has a connection.
type IdleListener struct {
	once   *sync.Once
	closed chan struct{}
}

// NewIdleListener returns a listener that waits until it is closed.
func NewIdleListener() IdleListener { return IdleListener{&sync.Once{}, make(chan struct{})} }

// Accept waits for the end.
func (l IdleListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

// Close ends Accept.
func (l IdleListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr is no address.
func (l IdleListener) Addr() net.Addr { return &net.UnixAddr{} }

// Promise gives none.
func (s *Store) Promise(cluster.Node, uint64) bool { return false }

// Applied names no entry.
func (s *Store) Applied() (index, term uint64) { return 0, 0 }

// CatchUp has nothing to apply.
func (s *Store) CatchUp(_, _ uint64) {}

// Reads finds no agent.
func (s *Store) Reads(context.Context, cluster.Node) (int, error) {
	return 0, errors.New("nobody there")
}
