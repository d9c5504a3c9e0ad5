package sim

import (
	"context"
	"slices"
	"time"

	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// storePort is the coordinator's way to the store. A process can be stopped between any two of its
// steps.
type storePort struct {
	*process
	store *raftstore.Store
}

// State is also called under a lock, so it must not wait.
func (s storePort) State() *cluster.State {
	st := s.store.State()
	if !s.alive() { // a killed only voter may still commit, to its own copy of the disk
		return st
	}
	s.node.limits.follow(s.node, st)
	s.node.sim.checker.followLog(st)
	s.node.sim.views.noteRead(s.process, st)
	return st
}

func (s storePort) Changed() (<-chan struct{}, func()) { return s.store.Changed() }

func (s storePort) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	s.pass()
	s.holdUp(c)
	s.node.proposing.CompareAndSwap(0, time.Now().UnixNano())
	index, err := s.store.Propose(ctx, c)
	s.node.proposing.Store(0)
	s.pass()
	return index, err
}

func (s storePort) Leadership() cluster.Leadership {
	s.pass()
	l := s.store.Leadership()
	if l.Addr == "" || slices.ContainsFunc(s.node.sim.all(), (*node).cannotCommit) {
		s.node.leaderless.Store(time.Now().UnixNano())
	}
	return l
}

// cannotCommit reports that the node's agent has waited for a commit for over a lease.
func (n *node) cannotCommit() bool {
	since := n.proposing.Load()
	return since != 0 && time.Since(time.Unix(0, since)) > n.sim.timing.Lease
}

// Term is called under a lock, so it must not wait.
func (s storePort) Term() uint64 { return s.store.Term() }

// LastCommand is called under a lock, so it must not wait.
func (s storePort) LastCommand() uint64 { return s.store.LastCommand() }

// LastChange is called under a lock, so it must not wait.
func (s storePort) LastChange() uint64 { return s.store.LastChange() }

func (s storePort) Servers() []cluster.Server {
	s.pass()
	return s.store.Servers()
}

func (s storePort) Outlook(ctx context.Context) raftstore.Outlook {
	s.pass()
	return s.store.Outlook(ctx)
}

func (s storePort) Reach(ctx context.Context, address string) error {
	return s.store.Reach(ctx, address)
}

func (s storePort) Digest() cluster.Digest { return s.store.Digest() }

// FetchState is called if a node's state is wrong. No disk is damaged here.
func (s storePort) FetchState(context.Context) error {
	s.node.sim.checker.fail("I5: %s has applied the same log as its leader, and has another state", s.node.label())
	return errGone
}

func (s storePort) ServerID() string { return s.store.ServerID() }
func (s storePort) Process() int64   { return s.store.Process() }

func (s storePort) Listen() string { return s.store.Listen() }

func (s storePort) SaveProcess(process int64) error {
	s.pass()
	return s.store.SaveProcess(process)
}

func (s storePort) Transfer(ctx context.Context) error {
	s.pass()
	return s.store.Transfer(ctx)
}

func (s storePort) Vote(ctx context.Context, server cluster.Server, vote bool) error {
	s.pass()
	err := s.store.Vote(ctx, server, vote)
	s.pass()
	return err
}

func (s storePort) Expel(ctx context.Context, id string) error {
	s.pass()
	err := s.store.Expel(ctx, id)
	s.pass()
	return err
}

func (s storePort) SharesHistory(ctx context.Context) bool { return s.store.SharesHistory(ctx) }

func (s storePort) FencedSince() map[string]uint64 { return s.store.FencedSince() }

func (s storePort) Losses() []raftstore.Loss { return s.store.Losses() }

func (s storePort) ClearLosses() error {
	s.pass()
	return s.store.ClearLosses()
}

func (s storePort) ConfirmVote(ctx context.Context) error {
	s.pass()
	return s.store.ConfirmVote(ctx)
}

func (s storePort) Newest() *cluster.State {
	st := s.store.Newest()
	s.node.sim.views.noteRead(s.process, st)
	return st
}

func (s storePort) LeaderHeard() time.Time { return s.store.LeaderHeard() }

func (s storePort) Armed() bool { return s.store.Armed() }

func (s storePort) SetArmed(armed bool) error {
	s.pass()
	return s.store.SetArmed(armed)
}

func (s storePort) SetPendingIn() error {
	s.pass()
	return s.store.SetPendingIn()
}

func (s storePort) PendingIn() bool { return s.store.PendingIn() }

func (s storePort) AwaitLeadersLog(ctx context.Context) error {
	s.pass()
	return s.store.AwaitLeadersLog(ctx)
}

func (s storePort) Roles() []byte { return s.store.Roles() }

func (s storePort) SetRoles(data []byte) error {
	s.pass()
	return s.store.SetRoles(data)
}

func (s storePort) Copied(index uint64) bool { return s.store.Copied(index) }

func (s storePort) Disk() raftstore.DiskState { return s.store.Disk() }

func (s storePort) TestDisk(ctx context.Context) error {
	s.pass()
	return s.store.TestDisk(ctx)
}

func (s storePort) Resign() {
	s.pass()
	s.store.Resign()
}

func (s storePort) SetWeight(weight int) { s.store.SetWeight(weight) }

func (s storePort) Halted() error { return s.store.Halted() }

func (s storePort) Promise(n cluster.Node, voters uint64) bool {
	return s.pass() && s.store.Promise(n, voters)
}

func (s storePort) Applied() (index, term uint64) { return s.store.Applied() }

func (s storePort) CatchUp(index, term uint64) { s.store.CatchUp(index, term) }
