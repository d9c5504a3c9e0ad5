package raftstore

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// diskFailures has the first failure of the disk. It ends Store.Run.
type diskFailures chan error

func (f diskFailures) report(err error) {
	select {
	case f <- err:
	default:
	}
}

// logStore is Raft's log. It knows the index of its newest command: Raft's own last index also
// counts entries that the state never sees (rule P3). It stops the agent when the disk fails in
// another way than by being full.
type logStore struct {
	raft.LogStore
	failures diskFailures

	// busy is held during writes. It is no mutex, because they may take long, and testing/synctest
	// lets time pass only while goroutines wait for channels.
	busy chan struct{}
	// floor is the index of the newest command in the last snapshot.
	floor  atomic.Uint64
	newest atomic.Uint64
	// change is the newest command that can change anything, so no NoOp.
	change atomic.Uint64
	// base is like floor, but goes back with an older snapshot.
	base atomic.Uint64
	// used says that the log has ever had an entry, or there is a snapshot.
	used atomic.Bool
	// truncations counts how often a leader has replaced its end.
	truncations atomic.Uint64
}

// newLogStore returns the log in inner, which may have entries already.
func newLogStore(inner raft.LogStore, failures diskFailures) (*logStore, error) {
	l := &logStore{LogStore: inner, failures: failures, busy: make(chan struct{}, 1)}
	last, err := inner.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read log: %w", err)
	}
	return l, l.scan(last)
}

// lock waits for the log and returns what releases it.
func (l *logStore) lock() (unlock func()) {
	l.busy <- struct{}{}
	return func() { <-l.busy }
}

func isCommand(entry *raft.Log) bool { return entry.Type == raft.LogCommand }

// isChange reports whether an entry is a command that can change anything. A command that this
// program cannot read counts as one.
func isChange(entry *raft.Log) bool {
	if !isCommand(entry) {
		return false
	}
	c, err := cluster.DecodeCommand(entry.Data)
	return err != nil || c.NoOp == nil
}

// scan looks for the newest commands at or before index.
func (l *logStore) scan(index uint64) error {
	newest, err := l.find(index, isCommand)
	if err != nil {
		return err
	}
	change, err := l.find(newest, isChange)
	if err != nil {
		return err
	}
	l.newest.Store(newest)
	l.change.Store(change)
	return nil
}

// find returns the index of the newest entry of a kind at or before index, or the floor.
func (l *logStore) find(index uint64, is func(*raft.Log) bool) (uint64, error) {
	for ; index > l.floor.Load(); index-- {
		var entry raft.Log
		err := l.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			return 0, fmt.Errorf("read log entry %d: %w", index, err)
		}
		if is(&entry) {
			return index, nil
		}
	}
	return l.floor.Load(), nil
}

// restored says that the state comes from a snapshot that ends with the command of the given index.
func (l *logStore) restored(index uint64) {
	defer l.lock()()
	l.used.Store(true)
	l.base.Store(index)
	l.floor.Store(max(l.floor.Load(), index))
	l.newest.Store(max(l.newest.Load(), index))
	l.change.Store(max(l.change.Load(), index))
}

// StoreLog implements raft.LogStore.
func (l *logStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. Raft sends entries only after it has returned, so newest is
// never behind what a follower has.
func (l *logStore) StoreLogs(logs []*raft.Log) error {
	defer l.lock()()
	if err := l.LogStore.StoreLogs(logs); err != nil {
		l.failures.report(fmt.Errorf("write log: %w", err))
		return err
	}
	l.used.Store(true)
	for _, log := range logs {
		if isCommand(log) {
			l.newest.Store(log.Index)
		}
		if isChange(log) {
			l.change.Store(log.Index)
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore. After a snapshot Raft deletes the beginning of the log:
// then the newest command stays. Where the log of a new leader differs, it deletes the end.
func (l *logStore) DeleteRange(first, last uint64) error {
	defer l.lock()()
	end, err := l.LastIndex()
	if err != nil {
		return err
	}
	if err := l.LogStore.DeleteRange(first, last); err != nil {
		l.failures.report(fmt.Errorf("write log: %w", err))
		return err
	}
	if last < end || first > l.newest.Load() {
		return nil
	}
	defer l.truncations.Add(1)
	return l.scan(first - 1)
}

// stableStore has Raft's term and vote. If it cannot write them, Raft panics. This store ends
// Raft's goroutine instead, so that the agent stops in good order.
type stableStore struct {
	raft.StableStore
	failures diskFailures
	// running is false while raft.NewRaft runs: Store.newRaft handles its panic.
	running atomic.Bool
}

// Set implements raft.StableStore.
func (s *stableStore) Set(key, value []byte) error {
	return s.check(s.StableStore.Set(key, value))
}

// SetUint64 implements raft.StableStore.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.check(s.StableStore.SetUint64(key, value))
}

func (s *stableStore) check(err error) error {
	if err == nil {
		return nil
	}
	s.failures.report(fmt.Errorf("write term and vote: %w", err))
	if s.running.Load() {
		runtime.Goexit()
	}
	return err
}
