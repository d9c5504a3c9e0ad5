package raftstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

func TestLacksFindsMissingEntriesP39(t *testing.T) {
	asVoter(t, "two entries and epoch 2", func(v *loneVoter) {
		lacks := func(e entrySum, epoch uint64) bool { return v.lacks(summary{Entries: []entrySum{e}, Epoch: epoch}) }
		another := entrySum{Index: 2, Term: 1, Sum: 7}
		assert.False(v.t, lacks(v.sumOf(2), 2), "its own entry")
		assert.True(v.t, lacks(entrySum{Index: 3}, 2), "a later entry")
		assert.True(v.t, lacks(another, 2), "another entry")
		assert.False(v.t, lacks(entrySum{Index: 2}, 2), "the peer's snapshot")
		assert.True(v.t, lacks(entrySum{Index: 2}, 3), "one with more changes")
		v.logs.restored(1)
		require.NoError(v.t, v.logs.DeleteRange(1, 1))
		assert.True(v.t, lacks(another, 2), "another entry after its snapshot")
		assert.False(v.t, lacks(entrySum{Index: 1, Term: 1, Sum: 7}, 2), "an entry in its snapshot")
		v.write(raft.Log{Data: []byte(`{"v":999}`)})
		assert.False(v.t, lacks(entrySum{Index: 3}, 3), "the changes of a later release")
		v.logs.restored(9)
		assert.False(v.t, lacks(another, 2), "what a leader's snapshot has overruled")
	})
}

func TestANodeTellsOnlyWhatIsCommittedP39(t *testing.T) {
	asVoter(t, "two entries are applied", func(v *loneVoter) {
		v.revert(0, "")
		tells := func(last, change uint64) {
			v.t.Helper()
			for _, withState := range []bool{false, true} {
				h, err := v.ownHistory(withState)
				require.NoError(v.t, err)
				assert.Equal(v.t, [2]entrySum{v.sumOf(last), v.sumOf(change)}, [2]entrySum(h.Entries), "entries")
				assert.Equal(v.t, withState, h.state != nil && h.state.Index == last, "has that state")
				assert.True(v.t, h.Leaderless, "leaderless")
				assert.Equal(v.t, cmp.Or(h.state, v.State()).Epoch, h.Epoch, "its epoch")
			}
		}
		v.write(joinEntry("c"))
		tells(2, 2)
		noOp := commandEntry(cluster.Command{NoOp: &cluster.NoOp{}})
		noOp.Extensions = stamp(3)
		v.write(noOp)
		tells(3, 3)
		v.losesVote()
		tells(4, 3)
		v.running = nil
		_, err := v.ownHistory(false)
		require.ErrorIs(v.t, err, errNoLeader)
	})
	inComparison(t, "a leader", nil, func(f *compareFixture) {
		h, _ := f.ownHistory(false)
		assert.False(f.t, h.Leaderless, "leaderless")
	})
}

func TestTheNewestServersAreReadWithoutRaftP40(t *testing.T) {
	asVoter(t, "from log and snapshot", func(v *loneVoter) {
		v.revert(0, "")
		has := func(count int, since uint64) {
			v.t.Helper()
			servers, index := v.disk.lastServers()
			assert.Equal(v.t, count, len(servers.Servers), "servers")
			assert.Equal(v.t, since, index, "index")
		}
		v.write(votersEntry("a"))
		v.write(joinEntry("c"))
		has(1, 3)
		require.NoError(v.t, v.disk.writeSnapshot(v.Newest(), 1, configuration("ab")))
		has(2, 4)
		v.write(votersEntry("abc"))
		has(3, 5)
		require.NoError(v.t, v.disk.writeSnapshot(&cluster.State{Index: 5}, 1, configuration("ab")))
		has(2, 5)
		v.write(votersEntry("a"))
		require.NoError(v.t, v.logs.StoreLog(&raft.Log{Index: 8}))
		has(2, 5) // nothing counts that lies before a gap
	})
}

func TestAStateReachesUpToTheNextCommandP41(t *testing.T) {
	asVoter(t, "entries 3, 4 and 6 are Raft's own", func(v *loneVoter) {
		v.write(raft.Log{Type: raft.LogNoop})
		v.write(votersEntry("ab"))
		v.write(joinEntry("c"))
		v.write(raft.Log{Type: raft.LogNoop})
		assert.Equal(v.t, entrySum{}, v.through(2, 2), "none is committed")
		assert.Equal(v.t, entrySum{Index: 3, Term: 1}, v.through(2, 3), "one is committed")
		assert.Equal(v.t, entrySum{Index: 4, Term: 1}, v.through(2, 6), "all are committed")
		assert.Equal(v.t, entrySum{Index: 6, Term: 1}, v.through(5, 7), "the log ends")
		v.medium.LogStore = halfReadLog{v.medium.LogStore}
		assert.Equal(v.t, entrySum{}, v.through(2, 3), "a damaged entry")
	})
}

// A halfReadLog fails after it has filled in an entry, as a decoder may.
type halfReadLog struct{ raft.LogStore }

func (l halfReadLog) GetLog(index uint64, entry *raft.Log) error {
	return errors.Join(l.LogStore.GetLog(index, entry), errMedium)
}

func TestHowAHistoryIsFetchedP39(t *testing.T) {
	inComparison(t, "a garbled request", nil, func(f *compareFixture) {
		assert.Equal(f.t, http.StatusConflict, f.serve(pathLog, map[string]string{"with_state": "?"}), "status")
	})
	inComparison(t, "the state comes on request", nil, func(f *compareFixture) {
		f.write(votersEntry("ab"))
		f.serve(pathLog, logRequest{})
		assert.Nil(f.t, f.served.State, "the state without a request for it")
		f.serve(pathLog, logRequest{WithState: true})
		assert.NotNil(f.t, f.served.State, "a state")
		assert.Equal(f.t, uint64(3), f.served.ServersIndex, "the entry of its servers")
	})
	inComparison(t, "a state that cannot be decoded", nil, func(f *compareFixture) {
		f.peer.Name, f.rawState = "", json.RawMessage(`{"version":999}`)
		_, err := f.fetchHistory(f.t.Context(), "b")
		assert.ErrorIs(f.t, err, cluster.ErrVersion)
	})
}
