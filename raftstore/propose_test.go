package raftstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func TestProposals(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	if _, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "nobody"}}); !errors.Is(err, cluster.ErrUnknownNode) || errors.Is(err, cluster.ErrOutcomeUnknown) {
		t.Errorf("what Apply refuses: %v", err)
	}
	other := follower(nodes, leader)
	_, err := other.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
	assert.ErrorIs(t, err, cluster.ErrNotLeader, "on a follower")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := leader.Propose(ended, cluster.Command{NoOp: &cluster.NoOp{}}); !errors.Is(err, context.Canceled) || errors.Is(err, cluster.ErrOutcomeUnknown) {
		t.Errorf("not begun: %v", err)
	}
	for _, n := range nodes {
		if n != leader {
			n.stop()
		}
	}
	if _, err := leader.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}}); !errors.Is(err, cluster.ErrOutcomeUnknown) && !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("without a quorum: %v", err)
	}
}

func TestTransferHandsOver(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	if got := leader.Leadership(); got.Term != leader.Term() || got.Since.IsZero() || got.Addr != leader.addr() {
		t.Errorf("leadership %+v in term %d", got, leader.Term())
	}
	assert.NoError(t, follower(nodes, leader).Transfer(t.Context()), "transfer on a follower")
	require.NoError(t, leader.Transfer(t.Context()))
	testenv.Eventually(t, "another leader", func() bool {
		for _, n := range nodes {
			if n != leader && n.Leadership().Self {
				return true
			}
		}
		return false
	})
}

// A leader without another voter says soon that it still leads.
func TestTransferToNobody(t *testing.T) {
	t.Parallel()
	_, leader := newCluster(t, 1)
	if err := leader.Transfer(t.Context()); !errors.Is(err, errNotHandedOver) || !leader.Leadership().Self {
		t.Fatalf("handed over to nobody: %v, leader still: %v", err, leader.Leadership().Self)
	}
}

// P3: a state can reach the bound that a leader names, even if the log ends with entries of Raft's
// own.
func TestP3LastCommandIsReached(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	for round := range 4 {
		var index uint64
		testenv.Eventually(t, "a committed command", func() bool { // a busy machine may cause another election
			var err error
			leader = settle(t, nodes)
			index, err = leader.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
			return err == nil
		})
		if round == 2 {
			require.NoError(t, leader.raft().Snapshot().Error())
		}
		old := leader
		old.stop()
		old.start() // its successor's log ends with an entry that begins a term
		leader = settle(t, nodes)
		testenv.Eventually(t, "an entry of Raft's at the end of the log", func() bool { return leader.raft().LastIndex() > index })
		for _, n := range nodes {
			testenv.Eventually(t, "the state of the last command", func() bool { return n.State().Index == index })
			assert.Equal(t, index, n.LastCommand(), "round %d: LastCommand of %s", round, n.options.Name)
		}
	}
}

func TestANodeFarBehindGetsASnapshot(t *testing.T) {
	t.Parallel()
	nodes := testCluster(t, 3)
	for _, n := range nodes {
		n.options.Lease = 10 * time.Second // thousands of commands keep them busy
		n.start()
	}
	leader := settle(t, nodes)
	behind := follower(nodes, leader)
	behind.stop()
	leader.write(t, entriesKept+snapshotEvery)
	index, err := leader.Propose(t.Context(), cluster.Command{RestartLease: &cluster.RestartLease{Node: "n1", For: time.Second}})
	require.NoError(t, err)
	require.NoError(t, leader.raft().Snapshot().Error())
	first, err := leader.logs.FirstIndex()
	require.NoError(t, err)
	require.GreaterOrEqual(t, first, uint64(snapshotEvery/2), "the first index of the log")
	behind.start()
	testenv.Eventually(t, "the snapshot", func() bool { return behind.State().Index == index })
	assert.Equal(t, time.Second, behind.State().Nodes["n1"].RestartLease)
	assert.Equal(t, index, behind.LastCommand())
}

// write commits this many entries.
func (n *node) write(t *testing.T, entries int) {
	t.Helper()
	var writers errgroup.Group
	writers.SetLimit(64) // they share a write to the disk
	for range entries {
		writers.Go(func() error {
			_, err := n.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
			return err
		})
	}
	require.NoError(t, writers.Wait())
}

// If the newest snapshot cannot be read, the one before and the log have everything, for the agent
// and for a recovery.
func TestASpoiltSnapshotLosesNothing(t *testing.T) {
	t.Parallel()
	_, n := newCluster(t, 1)
	_, err := n.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n1", Out: false}})
	require.NoError(t, err)
	var index uint64
	for range 2 {
		n.write(t, snapshotEvery+snapshotEvery/2)
		var err error
		index, err = n.Propose(t.Context(), cluster.Command{RestartLease: &cluster.RestartLease{Node: "n1", For: time.Second}})
		require.NoError(t, err)
		require.NoError(t, n.raft().Snapshot().Error())
	}
	all, err := n.disk.snapshots.List()
	require.NoError(t, err)
	require.Len(t, all, 2)
	n.stop()
	newest := filepath.Join(n.options.DataDir, "snapshots", all[0].ID, "state.bin")
	require.NoError(t, os.WriteFile(newest, []byte("spoilt"), 0o600))
	r, err := OpenRecovery(n.options.DataDir, "n1")
	require.NoError(t, err)
	assert.Equal(t, index, r.State.Index, "the recovered state")
	assert.Equal(t, time.Second, r.State.Nodes["n1"].RestartLease)
	require.NoError(t, r.Close())
	n.start()
	testenv.Eventually(t, "the state", func() bool { return n.State().Index >= index && n.State().Nodes["n1"].RestartLease == time.Second })
}

func TestANewerCommandHaltsTheState(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 1)
	before := leader.State()
	future := leader.raft().Apply([]byte(`{"v":99,"sing":{}}`), 0)
	require.NoError(t, future.Error())
	if err, _ := future.Response().(error); !errors.Is(err, cluster.ErrVersion) || !errors.Is(leader.Halted(), cluster.ErrVersion) {
		t.Errorf("a newer command: %v, halted: %v", err, leader.Halted())
	}
	_, err := leader.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
	assert.ErrorIs(t, err, cluster.ErrVersion, "a command after it")
	assert.Same(t, before, leader.State(), "the state must not change")
	assert.Error(t, leader.raft().Snapshot().Error(), "a halted state was taken for a newer one in a snapshot")
	nodes[0].stop()
	nodes[0].start()
	testenv.Eventually(t, "the halt after a restart", func() bool { return errors.Is(nodes[0].Halted(), cluster.ErrVersion) })
}

// Each entry is a write to every disk, so a command must be one entry.
func TestACommandIsOneEntry(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	before := leader.raft().LastIndex()
	const commands = 20
	for range commands {
		index, err := leader.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
		require.NoError(t, err)
		for _, n := range nodes {
			testenv.Eventually(t, "the command everywhere", func() bool { return n.State().Index >= index })
		}
	}
	if wrote := leader.raft().LastIndex() - before; wrote > commands*3/2 { // others may come in between
		t.Errorf("%d commands made %d entries", commands, wrote)
	}
}

// The proposer gives up while its goroutine waits for a processor. The command must not enter the log
// after a newer one.
func TestACommandThatWasGivenUpDoesNotEnterTheLogP25(t *testing.T) {
	s := &Store{enqueuing: semaphore.NewWeighted(mostAtOnce)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 { // a choice between two channels is random
		_, err := s.enqueue(ctx, nil, nil, mostAtOnce)
		require.ErrorIs(t, err, raft.ErrEnqueueTimeout)
	}
}

// While Raft writes, the end of a drain waits to enter its queue. Further ends wait beside it, so that Raft takes them in
// one batch. Any other command waits behind it.
func TestOnlyEndsOfDrainsEnterTheLogTogetherP25(t *testing.T) {
	t.Parallel()
	_, leader := newCluster(t, 1)
	end := cluster.Command{EndDrain: &cluster.EndDrain{Node: "n", Service: "none", Buckets: "0"}}
	require.NoError(t, leader.enqueuing.Acquire(t.Context(), weightOf(end)))
	defer leader.enqueuing.Release(weightOf(end))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if index, err := leader.Propose(ctx, end); index == 0 {
		t.Errorf("an end has waited for another: %v", err)
	}
	ctx, cancel = context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if index, _ := leader.Propose(ctx, cluster.Command{NoOp: &cluster.NoOp{}}); index != 0 {
		t.Error("another command has overtaken an end")
	}
}
