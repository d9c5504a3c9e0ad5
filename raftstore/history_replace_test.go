package raftstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// A writeLosingDisk loses one write, and reports that.
type writeLosingDisk struct {
	*revertedDisk
	failsIn int // counts down
}

func (d *writeLosingDisk) write(do func() error) error {
	d.failsIn--
	if d.failsIn == 0 {
		return errMedium
	}
	return do()
}

func (d *writeLosingDisk) Set(key, value []byte) error {
	return d.write(func() error { return d.revertedDisk.Set(key, value) })
}

func (d *writeLosingDisk) DeleteRange(first, last uint64) error {
	return d.write(func() error { return d.revertedDisk.DeleteRange(first, last) })
}

func (d *writeLosingDisk) RemoveAll() error { return d.write(d.revertedDisk.RemoveAll) }

// assertNodesOnDisk checks the nodes that Raft would find on the disk.
func (v *loneVoter) assertNodesOnDisk(nodes int) {
	v.t.Helper()
	r, err := v.readForRecovery()
	if nodes > 0 {
		require.NoError(v.t, err)
	}
	assert.Equal(v.t, nodes, len(r.State.Nodes), "nodes on the disk")
}

func TestACrashLeavesOneWholeHistoryP41(t *testing.T) {
	const noted = 2 // writes: the roles, and what is to be done
	// Node b is the winner's only voter. Either its cluster has kept node a and has five nodes,
	// or b's later disk has recovered without a.
	for name, c := range map[string]struct {
		winner                  history
		diskWrites, nodesOnDisk int
	}{
		"it takes the state": {winner: historyOf("b", "b", "abxyz").at(2, 9), diskWrites: 6, nodesOnDisk: 5},
		"it begins anew":     {winner: historyOf("B", "B", "B").recovered("a"), diskWrites: 8, nodesOnDisk: 0},
	} {
		for fails := 1; fails <= c.diskWrites+1; fails++ {
			asVoter(t, name, func(v *loneVoter) {
				d := &writeLosingDisk{v.lostCluster().revertedDisk, fails}
				v.disk.db, v.disk.snapshots = d, d
				err := v.replaceHistory(ending{winner: c.winner, at: "b"})
				if err == nil {
					err = v.openHistories()
				}
				assert.Equal(v.t, fails <= c.diskWrites, err != nil, "fails")
				d.failsIn = 0
				require.NoError(v.t, v.openHistories())
				if fails <= noted {
					v.assertNodesOnDisk(3)
					return
				}
				v.assertNodesOnDisk(c.nodesOnDisk)
				assert.Equal(v.t, c.nodesOnDisk == 0, v.ServerID() != "a", "a new id")
				assert.Equal(v.t, c.nodesOnDisk == 0, v.joinOnly && len(v.options.Peers) > 0, "it only joins")

				v.disk.rec.Joined, v.joinOnly = true, false
				require.NoError(v.t, d.StoreLog(&raft.Log{Index: 3}))
				require.NoError(v.t, v.openHistories())
				require.NoError(v.t, d.GetLog(3, &raft.Log{}))
				assert.False(v.t, v.joinOnly, "a member only joins")
			})
		}
	}
}

func TestADiskThatBeginsAnewKeepsOnlyItsRolesP41(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		err := errors.Join(s.SetArmed(true), s.disk.writeSnapshot(&cluster.State{Index: 5}, 7, configuration("a")),
			s.stable.SetUint64(keyCurrentTerm, 7),
			s.stable.SetUint64([]byte(keyVoteTerm), 7), s.stable.Set([]byte(keyVoteCandidate), []byte("a")))
		winner := historyOf("B", "BC", "BC")
		winner.Servers = onlyServer("C", at(3))
		require.NoError(t, errors.Join(err, s.replaceHistory(ending{winner: winner, at: at(2), roles: []byte("barred")})))
		s = reopen(t, s)
		if isNew, err := s.disk.isNew(); !isNew || s.Armed() || string(s.Roles()) != "barred" {
			t.Errorf("new: %v, armed: %v, roles %q: %v", isNew, s.Armed(), s.Roles(), err)
		}
		term, errTerm := s.stable.GetUint64(keyCurrentTerm)
		voted, errVoted := s.stable.GetUint64([]byte(keyVoteTerm))
		if err := errors.Join(errTerm, errVoted); err != nil || term != 0 || voted > 1 {
			t.Errorf("it is in term %d, and has voted in %d: %v", term, voted, err)
		}
		assert.Equal(t, []string{at(2), at(3)}, s.options.Peers, "where it joins")
	})
}

func TestTheWarningSaysWhyAHistoryIsReplacedP41(t *testing.T) {
	for name, c := range map[string]struct {
		reinstalled bool
		want        string
	}{
		"a reinstalled node": {reinstalled: true, want: "this node has lost its data directory: continuing with the state of b"},
		"an old image":       {want: "continuing with the state of b. Repeat the lost changes that you still want"},
	} {
		asVoter(t, name, func(v *loneVoter) {
			var log logBuffer
			v.revert(0, "")
			v.log = log.logger()
			require.NoError(v.t, v.replaceHistory(ending{winner: historyOf("B", "BC", "BC"), at: "B", reinstalled: c.reinstalled}))
			testenv.Contains(v.t, log.String(), c.want)
		})
	}
}

func TestAnUnreadableDiskKeepsItsHistoryP41(t *testing.T) {
	asVoter(t, "its log or its notes", func(v *loneVoter) {
		d := v.lostCluster()
		v.disk.rec.Joined = false
		require.NoError(v.t, v.openHistories())
		assert.False(v.t, v.joinOnly, "it only joins")
		d.failsIn = 1
		require.ErrorIs(v.t, v.takeState(historyOf("b", "b", "ab")), errMedium)
		require.NoError(v.t, d.Set(keyTaken, []byte(`{"server_id":"a"}`)))
		assert.Error(v.t, v.openHistories(), "opening fails")
		require.NoError(v.t, d.Set(keyOrigins, []byte("?")))
		r, _ := v.readForRecovery()
		assert.True(v.t, r.commit("a") != nil, "a recovery fails")
		v.assertNodesOnDisk(3)
	})
}

func TestARecoveryNotesWhatTheNodeWasP39(t *testing.T) {
	for name, c := range map[string]struct {
		node        string
		stamp, want uint64
	}{"its snapshot": {node: "a", stamp: 0, want: 2}, "its join": {node: "c", stamp: 0, want: 3}, "a stamp": {node: "a", stamp: 4, want: 4}} {
		asVoter(t, name, func(v *loneVoter) {
			v.lostCluster()
			v.disk.rec.Name = c.node
			v.write(raft.Log{Type: raft.LogNoop, Extensions: stamp(c.stamp)})
			r, _ := v.readForRecovery()
			require.NoError(v.t, r.commit("a"))
			require.NoError(v.t, v.openHistories())
			o := v.histories.origins[0]
			assert.Equal(v.t, [3]any{"a", c.want, 3}, [3]any{o.ServerID, o.Index, len(o.Members)}, "id, index, members")
		})
	}
}

func TestAnImageStandsInForItsLaterDiskOnlyWithoutALeaderP41(t *testing.T) {
	for name, c := range map[string]struct {
		laterID     string
		leaderless  bool
		nodesOnDisk int
	}{
		"no leader":     {laterID: "A", leaderless: true, nodesOnDisk: 2},
		"a leader":      {laterID: "A", nodesOnDisk: 0},
		"no later disk": {leaderless: true, nodesOnDisk: 0},
	} {
		asVoter(t, name, func(v *loneVoter) {
			d := v.lostCluster().revertedDisk
			v.disk.db, v.disk.snapshots, v.options.Name = d, d, "a"
			winner := historyOf("b", "b", "ab").at(2, 9)
			winner.state.Nodes["a"], winner.Leaderless = cluster.Node{Name: "a", ServerID: c.laterID}, c.leaderless
			require.NoError(v.t, v.replaceHistory(ending{winner: winner, at: "b"}))
			require.NoError(v.t, v.openHistories())
			v.assertNodesOnDisk(c.nodesOnDisk)
			assert.Equal(v.t, c.nodesOnDisk > 0, v.ServerID() == "A", "the later id")
		})
	}
}

func TestTheRemovalOfSnapshotFilesIsSyncedP41(t *testing.T) {
	asVoter(t, "a directory that cannot be synced", func(v *loneVoter) {
		v.disk.path = filepath.Join(v.t.TempDir(), "raft.db")
		require.NoError(v.t, v.disk.removeSnapshots()) // these are in memory
		files, err := raft.NewFileSnapshotStore(v.t.TempDir(), 1, io.Discard)
		require.NoError(v.t, err)
		v.disk.snapshots = files
		require.ErrorIs(v.t, v.disk.removeSnapshots(), os.ErrNotExist)
	})
}

func TestANoteThatCannotBeEncodedIsRefusedP41(t *testing.T) {
	asVoter(t, "a garbled state", func(v *loneVoter) {
		v.revert(0, "")
		err := v.disk.setJSON(keyTaken, summary{State: []byte("?")})
		assert.Error(v.t, err)
	})
}
