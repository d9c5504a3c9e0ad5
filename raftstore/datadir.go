package raftstore

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// LeaveToForm is a file in the data directory of a node that may only join. It allows the node to create one cluster.
// It goes with the disk, so a node that lost its disk cannot create a second cluster.
const LeaveToForm = "found"

// The reasons why a node cannot use a data directory.
var (
	ErrInUse     = errors.New("agent already running (data directory in use)")
	ErrOtherNode = errors.New("data directory belongs to another node")
	ErrOtherRole = errors.New("data directory belongs to a node in another role")
)

const (
	// lockTimeout is how long Open waits for the lock. An agent that is just stopping releases it
	// within that time.
	lockTimeout = 500 * time.Millisecond
	// snapshotsKept is one more than needed, in case the newest one cannot be read.
	snapshotsKept = 2
	// recordVersion is the format of record.
	recordVersion = 1
)

// Keys in raft.db. The first one is hashicorp/raft's own.
var (
	keyCurrentTerm = []byte("CurrentTerm")
	keyRecord      = []byte("Earshot")
)

// record is what a node remembers beside Raft's own data. It is in the same file, so that a node
// cannot lose its votes and keep its id (rule P9).
type record struct {
	Version  int    `json:"version"`
	Name     string `json:"name"`
	ServerID string `json:"server_id"`
	// Joined says that the cluster has known this server id under this name. If the cluster now has another id under
	// that name, this node was replaced.
	Joined  bool    `json:"joined,omitempty"`
	Witness bool    `json:"witness,omitempty"`
	Promise promise `json:"promise,omitzero"`
	// Process is the number of the last process that used the directory.
	Process int64 `json:"process,omitempty"`
}

// disk is a node's data directory.
type disk struct {
	path      string // of raft.db
	db        Disk
	snapshots raft.SnapshotStore

	writing sync.Mutex // held while the record is written
	mu      sync.Mutex // guards rec, and is never held during a write: renewals read it
	rec     record
}

// openDisk opens and locks the data directory of a node. It creates a missing one.
func openDisk(dir, name string, log hclog.Logger) (*disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	path := filepath.Join(dir, "raft.db")
	db, err := openDatabase(path)
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open data directory %s: %w", dir, ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("open data directory %s: open raft.db: %w", dir, err)
	}
	d := &disk{path: path, db: db}
	if err := d.read(dir, name, log); err != nil {
		return nil, errors.Join(fmt.Errorf("open data directory %s: %w", dir, err), db.Close())
	}
	return d, nil
}

// read reads the record. It makes sure that a new directory survives a power failure.
func (d *disk) read(dir, name string, log hclog.Logger) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, log)
	if err != nil {
		return fmt.Errorf("open snapshots: %w", err)
	}
	d.snapshots = snapshots
	// The library leaves the snapshot that it was writing at a crash.
	unfinished, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*.tmp")) // the pattern is valid
	for _, path := range unfinished {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("remove unfinished snapshot: %w", err)
		}
	}
	created, err := d.openRecord(name)
	if err != nil || !created {
		return err
	}
	return syncDir(dir)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// openRecord reads the record of the named node. For a new directory it creates the record, and reports that.
func (d *disk) openRecord(name string) (created bool, err error) {
	isNew, err := d.isNew()
	if err != nil {
		return false, err
	}
	data, err := d.db.Get(keyRecord)
	if err != nil && !errors.Is(err, ErrKeyNotFound) {
		return false, fmt.Errorf("read node record: %w", err)
	}
	if data == nil {
		if !isNew {
			return false, fmt.Errorf("%w: there are snapshots, but raft.db is missing or has no record of a node", ErrDamaged)
		}
		return true, d.update(func(r *record) { *r = record{Version: recordVersion, Name: name, ServerID: newServerID()} })
	}
	if err := json.Unmarshal(data, &d.rec); err != nil {
		return false, fmt.Errorf("read node record: %w", err)
	}
	if d.rec.Version > recordVersion {
		return false, fmt.Errorf("read node record: %w", cluster.ErrVersion)
	}
	if d.rec.Name == name {
		return false, nil
	}
	if !isNew {
		return false, fmt.Errorf("%w: %s, not %s", ErrOtherNode, d.rec.Name, name)
	}
	return false, d.update(func(r *record) { r.rename(name) })
}

// rename is for a node without a cluster. It gets a new server id, because its disk may be a copy
// of another node's. A promise to another node stays valid.
func (r *record) rename(name string) {
	if r.Promise.ServerID == r.ServerID {
		r.Promise = promise{}
	}
	r.Name, r.ServerID = name, newServerID()
}

// checkRole sets the role of a new directory, and refuses another role for a used one. A witness
// does not look into its kernel, but the kernel of a former node may still have a lease.
func (d *disk) checkRole(witness bool) error {
	if d.record().Witness == witness {
		return nil
	}
	isNew, err := d.isNew()
	if err != nil {
		return err
	}
	if !isNew {
		return ErrOtherRole
	}
	return d.update(func(r *record) { r.Witness = witness })
}

func newServerID() string {
	id := make([]byte, 16)
	rand.Read(id) // never fails
	return hex.EncodeToString(id)
}

func (d *disk) record() record {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rec
}

// update changes the record, on the disk first.
func (d *disk) update(change func(*record)) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	rec := d.record()
	change(&rec)
	data, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("write node record: %w", err)
	}
	if err := d.db.Set(keyRecord, data); err != nil {
		return fmt.Errorf("write node record to %s: %w", d.path, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rec = rec
	return nil
}

// nextProcess returns the number of a process that starts now. It grows even if the clock was set
// back.
func (d *disk) nextProcess(now time.Time) int64 {
	process := incarnation.First(d.record().Process, now)
	_ = d.update(func(r *record) { r.Process = process }) // a broken disk shows soon in other places
	return process
}

// isNew reports whether the directory has nothing of a cluster: no log and no snapshot. It may have
// a term, after a crash within bootstrap.
func (d *disk) isNew() (bool, error) {
	last, err := d.db.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read log: %w", err)
	}
	snapshots, err := d.snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	return last == 0 && len(snapshots) == 0, nil
}

// bootstrap makes the node the only server of a new cluster. Raft must not run. Unlike
// raft.BootstrapCluster, it can be repeated after a crash in the middle.
func (d *disk) bootstrap(address string) error {
	term, err := d.db.GetUint64(keyCurrentTerm)
	if err != nil && !errors.Is(err, ErrKeyNotFound) {
		return fmt.Errorf("read term: %w", err)
	}
	term = max(term, 1)
	if err := d.db.SetUint64(keyCurrentTerm, term); err != nil {
		return fmt.Errorf("write term to %s: %w", d.path, err)
	}
	servers := raft.EncodeConfiguration(onlyServer(d.record().ServerID, address))
	if err := d.db.StoreLog(&raft.Log{Index: 1, Term: term, Type: raft.LogConfiguration, Data: servers}); err != nil {
		return fmt.Errorf("write first log entry to %s: %w", d.path, err)
	}
	return nil
}

// onlyServer is the configuration of a Raft cluster with one server.
func onlyServer(id, address string) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(address),
	}}}
}

// DiskSpace returns the size of a data directory's file system, and the bytes that are free for
// users other than root.
func DiskSpace(dir string) (free, size uint64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, fmt.Errorf("read free space in %s: %w", dir, err)
	}
	return s.Bavail * uint64(s.Bsize), s.Blocks * uint64(s.Bsize), nil
}
