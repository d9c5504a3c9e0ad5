package sim

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"earshot/raftstore"
)

// diskContent is what is on a disk.
type diskContent struct {
	logs      map[uint64]raft.Log
	low, high uint64
	keys      map[string][]byte
	numbers   map[string]uint64
	snapshot  *storedSnapshot
}

func newContent() *diskContent {
	return &diskContent{logs: map[uint64]raft.Log{}, keys: map[string][]byte{}, numbers: map[string]uint64{}}
}

func (c *diskContent) clone() *diskContent {
	d := *c
	d.logs, d.keys, d.numbers = maps.Clone(c.logs), maps.Clone(c.keys), maps.Clone(c.numbers)
	return &d
}

// disk is a node's disk. When a write returns, its data is on the disk. A write that a crash
// interrupts is there as a whole or not at all.
type disk struct {
	sim *simCluster

	mu      sync.Mutex
	on      *diskContent
	latency time.Duration
	steady  bool // each write takes just that long; otherwise one in a hundred takes ten times as long
	full    bool
	stalled chan struct{}              // closed when it goes on
	pending map[int]func(*diskContent) // writes under way
	writes  int
}

func newDisk(sim *simCluster) *disk {
	return &disk{sim: sim, on: newContent(), latency: time.Millisecond, pending: map[int]func(*diskContent){}}
}

// stall stops all writes until the returned function is called.
func (d *disk) stall() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled != nil {
		return func() {}
	}
	stalled := make(chan struct{})
	d.stalled = stalled
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.stalled == stalled {
			d.stalled = nil
		}
		close(stalled)
	}
}

// set changes what the disk is like.
func (d *disk) set(change func(*disk)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d)
}

// diskPort is a process's way to the disk. A killed process writes to a copy of its own, until its
// goroutines have ended.
type diskPort struct {
	*process
	disk *disk
	own  *diskContent // the copy of a killed process; guarded by disk.mu
	// voteTerm is written with the candidate, as in raft.db.
	voteTerm atomic.Uint64
}

// crash parts the process from the disk. Some of the writes under way get there.
func (d *diskPort) crash() {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	d.own = d.disk.on.clone()
	for _, write := range d.disk.pending {
		if d.disk.sim.random.chance(0.5) {
			write(d.disk.on)
		}
	}
	clear(d.disk.pending)
}

// write carries out a synchronous write.
func (d *diskPort) write(change func(*diskContent)) error {
	if d.store == nil { // it is being opened, under the node's lock
		d.read(change)
		return nil
	}
	d.pass()
	for {
		d.disk.mu.Lock()
		stalled, full, latency, dead := d.disk.stalled, d.disk.full, d.disk.latency, d.own != nil
		if !d.disk.steady {
			latency = d.disk.sim.random.around(latency)
		}
		if dead {
			change(d.own)
			d.disk.mu.Unlock()
			return nil
		}
		if stalled == nil {
			if full {
				d.disk.mu.Unlock()
				return syscall.ENOSPC // the reserve of raft.db is spent
			}
			d.disk.writes++
			id := d.disk.writes
			d.disk.pending[id] = change
			d.disk.mu.Unlock()
			return d.sync(id, change, latency)
		}
		d.disk.mu.Unlock()
		select {
		case <-stalled:
		case <-d.gone:
		}
	}
}

// sync finishes a write.
func (d *diskPort) sync(id int, change func(*diskContent), latency time.Duration) error {
	d.sleep(latency)
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if d.own != nil {
		change(d.own)
		return nil
	}
	delete(d.disk.pending, id)
	change(d.disk.on)
	return nil
}

// read gives the process what it sees on its disk.
func (d *diskPort) read(look func(*diskContent)) {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	if d.own != nil {
		look(d.own)
		return
	}
	look(d.disk.on)
}

func (d *diskPort) FirstIndex() (first uint64, err error) {
	d.read(func(c *diskContent) { first = c.low })
	return first, nil
}

func (d *diskPort) LastIndex() (last uint64, err error) {
	d.read(func(c *diskContent) { last = c.high })
	return last, nil
}

func (d *diskPort) GetLog(index uint64, into *raft.Log) (err error) {
	d.read(func(c *diskContent) {
		entry, ok := c.logs[index]
		if !ok {
			err = raft.ErrLogNotFound
			return
		}
		*into = entry
	})
	return err
}

func (d *diskPort) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *diskPort) StoreLogs(entries []*raft.Log) error {
	return d.write(func(c *diskContent) {
		for _, e := range entries {
			c.logs[e.Index] = *e
			if c.low == 0 {
				c.low = e.Index
			}
			c.high = max(c.high, e.Index)
		}
	})
}

func (d *diskPort) DeleteRange(first, last uint64) error {
	return d.write(func(c *diskContent) {
		for i := first; i <= last; i++ {
			delete(c.logs, i)
		}
		if first <= c.low {
			c.low = last + 1
		}
		if last >= c.high {
			c.high = first - 1
		}
		if c.low > c.high {
			c.low, c.high = 0, 0
		}
	})
}

// Set writes. Earshot's own record is written under a lock, and so at once.
func (d *diskPort) Set(key, value []byte) error {
	term := d.voteTerm.Load()
	change := func(c *diskContent) {
		c.keys[string(key)] = bytes.Clone(value)
		if string(key) == "LastVoteCand" {
			c.numbers["LastVoteTerm"] = term
		}
	}
	if string(key) != "Earshot" {
		return d.write(change)
	}
	d.read(change)
	return nil
}

func (d *diskPort) Get(key []byte) (value []byte, err error) {
	d.read(func(c *diskContent) { value = bytes.Clone(c.keys[string(key)]) })
	if value == nil {
		return nil, raftstore.ErrKeyNotFound
	}
	return value, nil
}

func (d *diskPort) SetUint64(key []byte, value uint64) error {
	if string(key) == "LastVoteTerm" {
		d.voteTerm.Store(value)
		return nil
	}
	if old, err := d.GetUint64(key); err == nil && old == value {
		d.pass()
		return nil
	}
	return d.write(func(c *diskContent) { c.numbers[string(key)] = value })
}

func (d *diskPort) GetUint64(key []byte) (value uint64, err error) {
	d.read(func(c *diskContent) {
		var ok bool
		if value, ok = c.numbers[string(key)]; !ok {
			err = raftstore.ErrKeyNotFound
		}
	})
	return value, err
}

func (d *diskPort) Close() error { return nil }

// snapshotStore is the disk's snapshot directory.
type snapshotStore struct{ *diskPort }

// storedSnapshot is one snapshot.
type storedSnapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

func (s snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{port: s.diskPort, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

func (s snapshotStore) List() (all []*raft.SnapshotMeta, err error) {
	s.read(func(c *diskContent) {
		if c.snapshot != nil {
			meta := c.snapshot.meta
			all = append(all, &meta)
		}
	})
	return all, nil
}

func (s snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	var found *storedSnapshot
	s.read(func(c *diskContent) { found = c.snapshot })
	if found == nil || found.meta.ID != id {
		return nil, nil, fmt.Errorf("no snapshot %s", id)
	}
	meta := found.meta
	return &meta, io.NopCloser(bytes.NewReader(found.data)), nil
}

func (s snapshotStore) RemoveAll() error {
	return s.write(func(c *diskContent) { c.snapshot = nil })
}

// snapshotSink is a snapshot being written.
type snapshotSink struct {
	bytes.Buffer
	port *diskPort
	meta raft.SnapshotMeta
}

func (s *snapshotSink) ID() string    { return s.meta.ID }
func (s *snapshotSink) Cancel() error { return nil }

func (s *snapshotSink) Close() error {
	s.meta.Size = int64(s.Len())
	done := &storedSnapshot{meta: s.meta, data: s.Bytes()}
	return s.port.write(func(c *diskContent) { c.snapshot = done })
}
