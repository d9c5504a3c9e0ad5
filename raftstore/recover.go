package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

// ErrNoCluster means that a data directory has nothing to recover.
var ErrNoCluster = errors.New("data directory holds nothing of a cluster")

// Recovery makes one node the start of a new cluster, after most voters were lost for good. It has
// the node's data directory, locked. Nothing changes before Commit.
type Recovery struct {
	State       *cluster.State   // with all commands in the node's log
	Servers     []cluster.Server // of the old Raft cluster
	Index, Term uint64           // of the last log entry
	Skipped     []uint64         // entries that crash this program
	Armed       bool             // see Store.Armed

	committed uint64 // the last index that is known to be committed
	disk      *disk
	dir       string
}

// recoveryGap is how many indices the new cluster skips. Nodes of the old cluster may have entries that this node does
// not know. Their indices must not get another meaning, above all not in a kernel (rule P11).
const recoveryGap = cluster.RecoveryGap

// OpenRecovery locks and reads the data directory of a node.
func OpenRecovery(dir, name string) (*Recovery, error) {
	// openDisk would create a missing file.
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil {
		return nil, fmt.Errorf("open data directory %s: %w: %w", dir, ErrNoCluster, err)
	}
	d, err := openDisk(dir, name, newRaftLog(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, err
	}
	r := &Recovery{State: cluster.NewState(), disk: d, dir: dir}
	if err := r.read(); err != nil {
		return nil, errors.Join(fmt.Errorf("read data directory %s: %w", dir, err), d.db.Close())
	}
	return r, nil
}

// Close releases the data directory.
func (r *Recovery) Close() error { return r.disk.db.Close() }

// read reads the newest snapshot and the log. All of the log counts, committed or not, because no other node is left to
// say what was committed.
func (r *Recovery) read() error {
	isNew, err := r.disk.isNew()
	if err != nil {
		return err
	}
	if isNew {
		return ErrNoCluster
	}
	if err := r.readSnapshot(); err != nil {
		return err
	}
	if err := r.readLog(); err != nil {
		return err
	}
	// The record is written a moment after the log that made this node a member.
	if own := r.disk.record(); !own.Joined && r.State.Nodes[own.Name].ServerID != own.ServerID {
		return ErrNoCluster
	}
	return r.readOwnKeys()
}

// readOwnKeys reads what the node knows beside its log. An `earshot in` without a quorum goes into the new cluster.
func (r *Recovery) readOwnKeys() error {
	var in pendingIn
	err := errors.Join(r.disk.getJSON(keyArmed, &r.Armed), r.disk.getJSON(keyPendingIn, &in))
	own := r.disk.record()
	if in.ServerID == own.ServerID && !in.settledBy(r.disk.db, r.Index, own.Name) {
		r.State = r.State.WithIn(own.Name)
	}
	return err
}

// readLog applies what follows the snapshot.
func (r *Recovery) readLog() error {
	last, err := r.disk.db.LastIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	for index := r.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := r.disk.db.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", index, err)
		}
		r.Index, r.Term = entry.Index, entry.Term
		r.committed = max(r.committed, stampOf(entry))
		switch entry.Type {
		case raft.LogConfiguration:
			r.Servers = serversOf(raft.DecodeConfiguration(entry.Data))
		case raft.LogCommand:
			c, err := cluster.DecodeCommand(entry.Data)
			if errors.Is(err, cluster.ErrVersion) {
				return fmt.Errorf("read log entry %d: %w", index, err)
			}
			r.apply(entry, c)
		}
	}
	return nil
}

// apply skips a command that panics: that may be why the cluster is recovered.
func (r *Recovery) apply(entry raft.Log, c cluster.Command) {
	defer func() {
		if recover() != nil {
			r.Skipped = append(r.Skipped, entry.Index)
		}
	}()
	r.State, _ = r.State.Apply(entry.Index, entry.Term, c) // a refused one changes nothing
}

// readSnapshot reads the newest snapshot that can be read. The log reaches back to the one before.
func (r *Recovery) readSnapshot() error {
	all, err := r.disk.snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var failed error
	for _, one := range all { // the newest first
		err := r.readOne(one.ID)
		if err == nil {
			return nil
		}
		failed = errors.Join(failed, fmt.Errorf("read snapshot %s: %w", one.ID, err))
	}
	return failed
}

func (r *Recovery) readOne(id string) error {
	meta, source, err := r.disk.snapshots.Open(id)
	if err != nil {
		return err
	}
	defer source.Close()
	data, err := io.ReadAll(source)
	if err != nil {
		return err
	}
	state, err := cluster.DecodeState(data)
	if err != nil {
		return err
	}
	r.State, r.Index, r.Term, r.Servers = state, meta.Index, meta.Term, serversOf(meta.Configuration)
	r.committed = state.Index
	return nil
}

// Commit copies the data directory to backup, and makes the node, at its address for others, the
// only server of the cluster. All old server ids become invalid, this node's too, so no disk of the
// old cluster can vote in the new one. Commit can be repeated after a crash.
//
// raft.RecoverCluster would keep the index, and with it the id.
func (r *Recovery) Commit(backup, address string) error {
	if err := os.Mkdir(backup, 0o700); err != nil {
		return fmt.Errorf("copy data directory: %w", err)
	}
	if err := os.CopyFS(backup, os.DirFS(r.dir)); err != nil {
		return fmt.Errorf("copy data directory to %s: %w", backup, err)
	}
	if err := filepath.WalkDir(backup, func(path string, file fs.DirEntry, err error) error {
		if err != nil || !file.Type().IsRegular() {
			return err
		}
		return os.Chmod(path, 0o600) // some have keys
	}); err != nil {
		return fmt.Errorf("copy data directory to %s: %w", backup, err)
	}
	return r.commit(address)
}

func (r *Recovery) commit(address string) error {
	err := r.noteOrigin()
	if err != nil {
		return err
	}
	id := newServerID()
	state := r.State.Recovered(r.disk.record().Name, id, address)
	state.Index = r.Index + recoveryGap
	if err := r.disk.writeSnapshot(state, r.Term, onlyServer(id, address)); err != nil {
		return err
	}
	if err := r.disk.update(func(rec *record) { rec.ServerID = id }); err != nil {
		return err
	}
	return r.disk.deleteLog()
}

// noteOrigin lets the node find out later whether the cluster had removed it already (rule P39), and report to a lost
// node whether it has all that node's operator commands (rule P41).
func (r *Recovery) noteOrigin() error {
	var origins []origin
	err := r.disk.getJSON(keyOrigins, &origins)
	if err != nil {
		return err
	}
	own := r.disk.record()
	o := origin{ServerID: own.ServerID, Index: max(r.committed, r.State.Nodes[own.Name].Changed), OperatorCommand: lastOperatorCommand(r.disk.db, r.Index)}
	for _, server := range r.Servers {
		o.Members = append(o.Members, server.ID)
	}
	return r.disk.setJSON(keyOrigins, append(origins, o))
}

// deleteLog deletes the log, because the snapshot has all of it.
func (d *disk) deleteLog() error {
	first, err := d.db.FirstIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	last, err := d.db.LastIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if last == 0 { // a repetition after a crash
		return nil
	}
	if err := d.db.DeleteRange(first, last); err != nil {
		return fmt.Errorf("delete log: %w", err)
	}
	return nil
}

func (d *disk) writeSnapshot(state *cluster.State, term uint64, servers raft.Configuration) error {
	return d.writeSnapshotAt(state, state.Index, term, servers)
}

func (d *disk) writeSnapshotAt(state *cluster.State, index, term uint64, servers raft.Configuration) error {
	_, encoder := raft.NewInmemTransport("") // it only encodes addresses
	sink, err := d.snapshots.Create(snapshotVersion, index, term, servers, index, encoder)
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return (&snapshot{state}).Persist(sink)
}
