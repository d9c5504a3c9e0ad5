package raftstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// fillingDisk refuses log entries while it is full.
type fillingDisk struct {
	Disk
	full atomic.Bool
}

func (d *fillingDisk) StoreLogs(entries []*raft.Log) error {
	if d.full.Load() {
		return &os.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	}
	return d.Disk.StoreLogs(entries)
}

// The leader keeps its term, and the command that waited is carried out. A store that stops meanwhile ends
// without an error.
func TestAWriteWaitsForFreeSpace(t *testing.T) {
	t.Parallel()
	s, err := Open(testCluster(t, 1)[0].options)
	require.NoError(t, err)
	disk := &fillingDisk{Disk: s.watched.Disk}
	s.watched.Disk = disk
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended, proposed := make(chan error, 1), make(chan error, 2)
	go func() { ended <- s.Run(ctx, nil) }()
	testenv.Eventually(t, "the cluster", func() bool { return s.Leadership().Self && s.disk.record().Joined })
	term := s.Term()
	proposeOnFullDisk := func() {
		disk.full.Store(true)
		go func() {
			_, err := s.Propose(ctx, cluster.Command{NoOp: &cluster.NoOp{}})
			proposed <- err
		}()
		testenv.Eventually(t, "a write that waits", func() bool { return s.Disk().Full && s.Disk().Waiting > fullRetry })
	}
	proposeOnFullDisk()
	disk.full.Store(false)
	if err := errors.Join(<-proposed, s.TestDisk(ctx)); err != nil || s.Term() != term || s.Disk().Full {
		t.Errorf("with free space: %v; term %d, was %d; %+v", err, s.Term(), term, s.Disk())
	}
	proposeOnFullDisk()
	stop()
	assert.NoError(t, <-ended, "the end of Run")
}

// The reserve follows the log as it grows.
func TestTheDatabaseKeepsAReserve(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	require.NoError(t, errors.Join(d.StoreLogs(entries(1, 15_000)), d.StoreLogs(nil)))
	var file syscall.Stat_t
	require.NoError(t, syscall.Stat(path, &file))
	const log = 15_000 * 100
	if held := file.Blocks * 512; held < log+reserveSize {
		t.Errorf("the file holds %d bytes for a log of more than %d", held, log)
	}
}
