package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// recoverNode recovers the cluster on a stopped node.
func recoverNode(t *testing.T, n *node) *Recovery {
	t.Helper()
	r, err := OpenRecovery(n.options.DataDir, n.options.Name)
	require.NoError(t, err)
	require.NoError(t, errors.Join(r.Commit(filepath.Join(t.TempDir(), "backup"), n.options.Listen), r.Close()))
	return r
}

// Two of three nodes are lost for good. The third one goes on with all that it knew. The others
// join it as new servers.
func TestRecoverGoesOnWithOneNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		index, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}})
		require.NoError(t, err)
		survivor := follower(nodes, leader)
		testenv.Eventually(t, "the last command at the survivor", func() bool { return survivor.State().Index == index })
		id := survivor.ServerID()
		for _, n := range nodes {
			n.stop()
		}
		r := recoverNode(t, survivor)
		if len(r.Servers) != 3 || r.Index < index || !r.State.Nodes["n2"].Out {
			t.Errorf("the survivor knows %+v up to %d, not %d", r.State.Nodes, r.Index, index)
		}
		survivor.start()
		testenv.Eventually(t, "a leader", func() bool { return survivor.Leadership().Self })
		now, err := survivor.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}})
		if err != nil || now <= index+recoveryGap/2 {
			t.Errorf("command %d after %d: %v", now, index, err)
		}
		st := survivor.State()
		if len(survivor.Servers()) != 1 || len(st.Nodes) != 3 || !st.Nodes["n2"].Out || survivor.ServerID() == id {
			t.Errorf("servers %+v, state %+v", survivor.Servers(), st.Nodes)
		}
		assert.Equal(t, now, survivor.LastCommand(), "LastCommand")
		for _, lost := range nodes {
			if lost == survivor {
				continue
			}
			lost.start().endsWith(ErrRolledBack).start()
		}
		settle(t, nodes)
	})
}

// After a crash in the middle, a recovery can be repeated.
func TestRecoverCanBeRepeated(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		for _, n := range nodes {
			n.stop()
		}
		first := recoverNode(t, leader)
		second := recoverNode(t, leader)
		if second.Index <= first.Index || len(second.State.Nodes) != 3 {
			t.Errorf("recovered twice: index %d after %d, nodes %+v", second.Index, first.Index, second.State.Nodes)
		}
		leader.start()
		testenv.Eventually(t, "a leader", func() bool { return leader.Leadership().Self })
	})
}

func TestRecoverReadsSnapshotAndLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 1)
		for _, out := range []string{"a", "b"} {
			_, err := leader.Propose(t.Context(), cluster.Command{Join: &cluster.Join{Name: out, ServerID: out, Listen: at(1), Weight: 1, Reads: cluster.NewestFormat}})
			require.NoError(t, err)
			if out == "a" {
				require.NoError(t, leader.raft().Snapshot().Error())
			}
		}
		want := leader.State()
		nodes[0].stop()
		r, err := OpenRecovery(leader.options.DataDir, leader.options.Name)
		require.NoError(t, err)
		defer r.Close()
		if got := r.State; got.Index != want.Index || len(got.Nodes) != 3 {
			t.Errorf("read %+v, not %+v", got, want)
		}
	})
}

// The agent may end right after the node became a member, before its record says so.
func TestRecoverANodeThatHasJustJoined(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, n := newCluster(t, 1)
		n.stop()
		d, err := openDisk(n.options.DataDir, "n1", newRaftLog(logger("n1")))
		require.NoError(t, err)
		require.NoError(t, errors.Join(d.update(func(r *record) { r.Joined = false }), d.db.Close()))
		recoverNode(t, n)
		n.start()
		testenv.Eventually(t, "a leader", func() bool { return n.Leadership().Self })
	})
}

func TestRecoverRefuses(t *testing.T) {
	t.Parallel()
	empty := t.TempDir()
	_, err := OpenRecovery(empty, "n1")
	assert.ErrorIs(t, err, ErrNoCluster, "an empty directory")
	if left, err := os.ReadDir(empty); err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}
	_, leader := newCluster(t, 1)
	_, err = OpenRecovery(leader.options.DataDir, "n1")
	assert.ErrorIs(t, err, ErrInUse, "while the agent runs")
	leader.stop()
	_, err = OpenRecovery(leader.options.DataDir, "n9")
	assert.ErrorIs(t, err, ErrOtherNode, "another node's")
	r, err := OpenRecovery(leader.options.DataDir, "n1")
	require.NoError(t, err)
	defer r.Close()
	assert.ErrorContains(t, r.Commit(empty, leader.options.Listen), empty, "a backup that is there already")
}
