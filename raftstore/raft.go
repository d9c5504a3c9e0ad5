package raftstore

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

const (
	// snapshotEvery is in log entries.
	snapshotEvery    = 1024
	snapshotInterval = 30 * time.Second
	// entriesKept before a snapshot are for followers that lag. They also reach back to the
	// snapshot before, so nothing is lost if the newest one cannot be read.
	entriesKept = 4 * snapshotEvery
	// logCache is how many entries are kept in memory for followers.
	logCache = 128
)

// The versions of Raft's calls and snapshots. The library's own defaults grow with it, and older
// nodes refuse newer ones.
const (
	protocolVersion = 3
	snapshotVersion = 1
)

// runningRaft is a Raft with its transport.
type runningRaft struct {
	raft      *raft.Raft
	transport *transport.Transport
}

// raftConfig derives Raft's timeouts from the lease.
func raftConfig(o Options, id string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(id)
	c.ProtocolVersion = protocolVersion
	c.HeartbeatTimeout = transport.HeartbeatTimeout(o.Lease)
	c.ElectionTimeout = transport.ElectionTimeout(o.Lease)
	c.LeaderLeaseTimeout = c.HeartbeatTimeout
	// Followers learn of a commit at once (transport: commitNotifier). This repairs a lost message,
	// and costs a message to each follower each time.
	c.CommitTimeout = o.Lease / 2
	c.SnapshotThreshold = snapshotEvery
	c.SnapshotInterval = snapshotInterval
	c.TrailingLogs = entriesKept
	c.ShutdownOnRemove = false // stayMember notices it, and ends the store
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLog(o.Log)
	return c
}

// startRaft starts Raft, unless it runs or the store has ended.
func (s *Store) startRaft() error {
	s.mu.Lock()
	done := s.running != nil || s.ended
	s.mu.Unlock()
	if done {
		return nil
	}
	s.state.Store(cluster.NewState()) // Raft repeats all commands on the disk
	r := &runningRaft{transport: s.network.NewTransport(newRaftLog(s.log))}
	r.transport.SetWriteTime(func() time.Duration { return s.Disk().WriteTime() })
	r.transport.SetApproval(s.approve)
	r.transport.SetRestored(s.logs.base.Load)
	r.transport.SetContacts(contacts{s})
	r.transport.Start(s.agent)
	if err := s.newRaft(r); err != nil {
		r.transport.Stop(nil)
		return fmt.Errorf("start raft: %w", err)
	}
	s.stable.running.Store(true)
	r.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		s.observe(r, o.Data)
		return false
	}))
	if r.raft.State() == raft.Leader {
		s.observe(r, raft.Leader) // it was elected before the observer was there
	}
	r.transport.Attach(r.raft)
	s.mu.Lock()
	s.running = r
	ended := s.ended
	s.mu.Unlock()
	switch {
	case ended:
		s.stopRaft()
	case s.votesAlone(): // nobody else can lead, and clients may wait
		r.transport.Elect()
	}
	return nil
}

// newRaft sets r.raft. The library panics if the disk fails.
func (s *Store) newRaft(r *runningRaft) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	logs, err := raft.NewLogCache(logCache, promisingLog{s.logs, s})
	if err != nil {
		return err
	}
	r.raft, err = raft.NewRaft(raftConfig(s.options, s.ServerID()), fsm{s}, logs, s.stable, s.disk.snapshots, r.transport)
	var system syscall.Errno
	switch halted := s.Halted(); {
	case err == nil:
		return nil
	case halted != nil:
		return halted
	case errors.As(err, &system):
		return err
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err) // such as a snapshot without its file
}

// observe is called by Raft's goroutines in the middle of a change.
func (s *Store) observe(r *runningRaft, what any) {
	switch what := what.(type) {
	case raft.RaftState:
		r.transport.RoleChanged(what)
		if what == raft.Leader {
			s.leads.Store(&cluster.Leadership{
				Term: r.raft.CurrentTerm(), Addr: s.addr(), ServerID: s.ServerID(), Self: true, Since: time.Now(),
			})
		} else {
			s.leads.Store(nil)
		}
	case raft.LeaderObservation:
		if what.LeaderID != "" {
			r.transport.LeaderElected()
		}
	default:
		return
	}
	s.signal()
}

// raft returns the running Raft, or nil.
func (s *Store) raft() *raft.Raft {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		return nil
	}
	return s.running.raft
}

// stopRaft stops Raft, if it runs.
func (s *Store) stopRaft() {
	s.mu.Lock()
	r := s.running
	s.running = nil
	s.mu.Unlock()
	if r == nil {
		return
	}
	r.transport.Stop(r.raft)
	s.stable.running.Store(false)
	s.leads.Store(nil)
	s.signal()
}

var errEnded = errors.New("this node is stopping")
