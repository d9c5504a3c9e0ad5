package raftstore

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// Parts are a disk and a network. A simulation uses models of them.
type Parts struct {
	// Disk and Snapshots outlive the store. For a missing key Disk returns ErrKeyNotFound. If Snapshots has a method
	// RemoveAll() error, a node can give up its history.
	Disk      Disk
	Snapshots raft.SnapshotStore
	Network   Network
	// ClockError is by how much the wall clock is ahead at the start.
	ClockError time.Duration
}

// Disk has what a node keeps: Raft's log, its term and vote, and the node's record.
type Disk interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// Network is a node's way to the others: a transport.Port, or a model of it.
type Network interface {
	// Addr is this node's address for the others.
	Addr() string
	// Client sends requests to the others.
	Client() *http.Client
	// NewTransport is called each time that Raft starts.
	NewTransport(hclog.Logger) *transport.Transport
	// Run lets the handler serve requests of the others until the context ends.
	Run(context.Context, http.Handler) error
	// Close is called if Run never was.
	Close() error
}

// Assemble returns a store of the given parts, without a data directory and a port.
func Assemble(o Options, p Parts) (*Store, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("assemble store: %w", err)
	}
	d := &disk{path: "model", db: p.Disk, snapshots: p.Snapshots}
	if _, err := d.openRecord(o.Name); err != nil {
		return nil, fmt.Errorf("assemble store: %w", err)
	}
	s, err := newStore(o, d, time.Now().Add(p.ClockError))
	if err != nil {
		return nil, fmt.Errorf("assemble store: %w", err)
	}
	s.network, s.client = p.Network, p.Network.Client()
	return s, nil
}

// Recover is `earshot recover` for the disk of a node whose store does not run.
func (p Parts) Recover(name, address string) error {
	r := &Recovery{State: cluster.NewState(), disk: &disk{path: "model", db: p.Disk, snapshots: p.Snapshots}}
	if _, err := r.disk.openRecord(name); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := r.read(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return r.commit(address)
}
