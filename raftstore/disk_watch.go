package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// DiskState says how the disk of the data directory is doing.
type DiskState struct {
	// Last and Previous are how long the two newest writes took. A write is two syncs.
	Last, Previous time.Duration
	// Waiting is how long the oldest unfinished write has taken so far; 0 if there is none.
	Waiting time.Duration
	// Full: a write waits for free space.
	Full bool
}

// WriteTime is how long a write takes at present.
func (d DiskState) WriteTime() time.Duration { return max(d.Last, d.Waiting) }

// fullRetry is the time between two attempts to write to a full disk.
const fullRetry = 250 * time.Millisecond

// watchedDisk measures the writes to a disk. While the store runs, a write to a full disk waits for
// free space, as if the disk hung. An error would cost Raft its role, and the nodes their leases.
type watchedDisk struct {
	Disk
	log   *slog.Logger
	wrote func() // called after each write
	// storeDone is closed when the store ends. It is nil before Run: then a write fails at once.
	storeDone atomic.Pointer[<-chan struct{}]

	mu      sync.Mutex
	state   DiskState
	pending map[*time.Time]struct{} // when the unfinished writes began
	test    *diskTest               // the one under way
}

// diskTest is a write that changes nothing. All callers that ask meanwhile share it.
type diskTest struct {
	done chan struct{}
	err  error
}

func (d *watchedDisk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *watchedDisk) StoreLogs(entries []*raft.Log) error {
	return d.write(func() error { return d.Disk.StoreLogs(entries) })
}

func (d *watchedDisk) DeleteRange(first, last uint64) error {
	return d.write(func() error { return d.Disk.DeleteRange(first, last) })
}

func (d *watchedDisk) Set(key, value []byte) error {
	return d.write(func() error { return d.Disk.Set(key, value) })
}

// SetUint64 does not measure what needs no write: the term of a vote, and a term that is there already.
func (d *watchedDisk) SetUint64(key []byte, value uint64) error {
	set := func() error { return d.Disk.SetUint64(key, value) }
	if old, err := d.GetUint64(key); string(key) == keyVoteTerm || err == nil && old == value {
		return d.retryWhileFull(set)
	}
	return d.write(set)
}

// write carries out a write and measures it.
func (d *watchedDisk) write(do func() error) error {
	began := time.Now()
	d.mu.Lock()
	d.pending[&began] = struct{}{}
	d.mu.Unlock()
	err := d.retryWhileFull(do)
	d.mu.Lock()
	delete(d.pending, &began)
	d.state.Previous, d.state.Last = d.state.Last, time.Since(began)
	d.mu.Unlock()
	d.wrote()
	return err
}

// retryWhileFull repeats a write while the disk is full and the store runs.
func (d *watchedDisk) retryWhileFull(do func() error) error {
	err := do()
	ended := d.storeDone.Load()
	if !isFull(err) || ended == nil {
		return err
	}
	d.log.Warn("the disk is full: changes wait for free space", "error", err)
	d.setFull(true)
	defer d.setFull(false)
	for isFull(err) {
		select {
		case <-*ended:
			return err
		case <-time.After(fullRetry):
		}
		err = do()
	}
	return err
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

func (d *watchedDisk) setFull(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Full = full
}

// Disk says how the disk of the data directory is doing. It never waits for that disk.
func (s *Store) Disk() DiskState {
	d := s.watched
	d.mu.Lock()
	defer d.mu.Unlock()
	state := d.state
	for began := range d.pending {
		state.Waiting = max(state.Waiting, time.Since(*began))
	}
	return state
}

// TestDisk returns when a write that changes nothing is on the disk, or ctx ends.
func (s *Store) TestDisk(ctx context.Context) error {
	d := s.watched
	d.mu.Lock()
	test := d.test
	if test == nil {
		test = &diskTest{done: make(chan struct{})}
		d.test = test
		go func() {
			test.err = d.StoreLogs(nil)
			d.mu.Lock()
			d.test = nil
			d.mu.Unlock()
			close(test.done)
		}()
	}
	d.mu.Unlock()
	select {
	case <-test.done:
		if test.err == nil && s.Disk().Full { // the test needs no new space
			return syscall.ENOSPC
		}
		return test.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// watch has all writes of the store go through a watchedDisk.
func (s *Store) watch() {
	s.watched = &watchedDisk{Disk: s.disk.db, log: s.log, pending: map[*time.Time]struct{}{}, wrote: func() {
		s.mu.Lock()
		r := s.running
		s.mu.Unlock()
		if r != nil {
			r.transport.Wrote()
		}
	}}
	s.disk.db = s.watched
}
