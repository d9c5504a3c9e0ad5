package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

func TestASecondAgentOnADataDirectory(t *testing.T) {
	t.Parallel()
	n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).start()
	o := n.options
	o.Listen = freeAddress(t)
	if _, err := Open(o); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), o.DataDir) {
		t.Errorf("a second agent: %v", err)
	}
	o.DataDir = filepath.Join(t.TempDir(), "other")
	o.Listen = n.options.Listen
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), o.Listen) {
		t.Errorf("an address that is in use: %v", err)
	}
}

func TestADataDirectoryOfAnotherNode(t *testing.T) {
	t.Parallel()
	n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).start()
	settle(t, []*node{n})
	n.stop()
	n.options.Name = "n2"
	_, err := Open(n.options)
	assert.ErrorIs(t, err, ErrOtherNode, "n1's directory opened for n2")
	n.options.Name = "n1"
	require.NoError(t, os.Remove(filepath.Join(n.options.DataDir, "raft.db")))
	n.start()
	n.stop() // no snapshot was left: it is simply a new node
}

// brokenDisk refuses writes when told to.
type brokenDisk struct {
	Disk
	broken chan struct{}
}

var errDisk = errors.New("input/output error")

func (b *brokenDisk) SetUint64(key []byte, value uint64) error {
	select {
	case <-b.broken:
		return errDisk
	default:
		return b.Disk.SetUint64(key, value)
	}
}

// Raft panics when it cannot write its term. The agent must not.
func TestABrokenDiskEndsTheStoreInOrder(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	full := follower(nodes, leader)
	full.stop()
	s, err := Open(full.options)
	require.NoError(t, err)
	broken := &brokenDisk{Disk: s.disk.db, broken: make(chan struct{})}
	s.stable.StableStore = broken
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context(), nil) }()
	testenv.Eventually(t, "the follower", func() bool { return s.Leadership().Addr == leader.addr() })
	close(broken.broken)
	leader.stop() // an election needs a new term
	select {
	case err := <-ended:
		assert.ErrorIs(t, err, errDisk)
		assert.ErrorContains(t, err, full.options.DataDir)
	case <-time.After(storeDone):
		t.Fatal("Run does not end")
	}
}

func TestWitnessCannotBecomeAServingNode(t *testing.T) {
	t.Parallel()
	nodes := testCluster(t, 3)
	nodes[2].options.Witness = true
	for _, n := range nodes {
		n.start()
	}
	leader := settle(t, nodes)
	if n := leader.State().Nodes["n3"]; !n.Witness || n.In() {
		t.Errorf("the witness is %+v", n)
	}
	for _, c := range []cluster.Command{
		{SetOut: &cluster.SetOut{Node: "n3", Out: true}},
		{SetOut: &cluster.SetOut{Node: "n3"}},
	} {
		_, err := leader.Propose(t.Context(), c)
		assert.ErrorIs(t, err, cluster.ErrWitness, "%+v", *c.SetOut)
	}
	nodes[2].stop()
	nodes[2].options.Witness = false
	_, err := Open(nodes[2].options)
	assert.ErrorIs(t, err, ErrOtherRole, "a witness becomes a node")
}

// A later process has a greater number, even if the clock was set back.
func TestProcessesAreNumberedInOrderV1(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	var last int64
	for _, at := range []time.Time{now, now, now.Add(-2 * time.Hour), now.Add(time.Second), now.AddDate(10, 0, 0), now, now.AddDate(-10, 0, 0)} {
		d, err := openDisk(dir, "n1", nil)
		require.NoError(t, err)
		process := d.nextProcess(at)
		assert.Greater(t, process, last)
		last = process
		require.NoError(t, d.db.Close())
	}
	ahead := time.Unix(0, last).Sub(now.AddDate(10, 0, 0))
	assert.Positive(t, ahead, "the last is ahead of the latest clock")
	assert.LessOrEqual(t, ahead, 100*time.Millisecond)
}

func TestAnUnfinishedSnapshotIsRemoved(t *testing.T) {
	dir := t.TempDir()
	unfinished := filepath.Join(dir, "snapshots", "2-1024-1700000000000.tmp")
	require.NoError(t, os.MkdirAll(unfinished, 0o700))
	d, err := openDisk(dir, "n1", newRaftLog(logger("n1")))
	require.NoError(t, err)
	defer d.db.Close()
	assert.NoDirExists(t, unfinished)
}
