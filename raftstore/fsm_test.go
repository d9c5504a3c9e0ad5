package raftstore

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// apply is Raft when it learns that an entry of the log is committed. It returns what the proposer gets.
func (v *loneVoter) apply(index uint64) error {
	var entry raft.Log
	require.NoError(v.t, v.raftLog.GetLog(index, &entry))
	err, _ := fsm{v.Store}.Apply(&entry).(error)
	return err
}

// commit writes and applies a command that must not be refused.
func (v *loneVoter) commit(entry raft.Log) {
	v.write(entry)
	require.NoError(v.t, v.apply(v.LastCommand()))
}

// restore is Raft with a snapshot.
func (v *loneVoter) restore(data []byte) error {
	return fsm{v.Store}.Restore(io.NopCloser(bytes.NewReader(data)))
}

func (v *loneVoter) assertApplied(index uint64, nodes string) {
	v.t.Helper()
	last, term := v.Applied()
	assert.Equal(v.t, position{index, 1}, position{last, term}, "applied")
	assert.Equal(v.t, index, v.State().Index, "index")
	assert.Equal(v.t, nodes, namesIn(v.State()), "nodes")
}

func (v *loneVoter) assertSnapshot(want error) {
	v.t.Helper()
	_, err := fsm{v.Store}.Snapshot()
	require.ErrorIs(v.t, err, want)
}

// stateOf is a snapshot with nodes of one letter each.
func stateOf(index uint64, nodes string) []byte {
	st := cluster.NewState()
	for name := range strings.SplitSeq(nodes, "") {
		st, _ = st.Apply(index, 1, cluster.Command{Join: &cluster.Join{Name: name, ServerID: name, Lease: testLease}})
	}
	data, _ := st.Encode() // states always encode
	return data
}

func namesIn(st *cluster.State) string {
	return strings.Join(slices.Sorted(maps.Keys(st.Nodes)), "")
}

func TestEveryCommittedCommandGivesItsIndexP3(t *testing.T) {
	asVoter(t, "also one that changes nothing", func(v *loneVoter) {
		index, term := v.Applied()
		assert.Equal(v.t, position{}, position{index, term}, "applied at first")
		v.commit(joinEntry("c"))
		v.assertApplied(3, "abc")
		v.write(commandEntry(cluster.Command{SetOut: &cluster.SetOut{Node: "nobody"}}))
		require.ErrorIs(v.t, v.apply(4), cluster.ErrUnknownNode)
		v.assertApplied(4, "abc")
		garbled := []byte("?")
		_, unreadable := cluster.DecodeCommand(garbled)
		v.write(raft.Log{Data: garbled})
		assert.Equal(v.t, unreadable.Error(), v.apply(5).Error(), "the proposer's error")
		v.assertApplied(5, "abc")
	})
}

func TestCaughtUpEntriesAreNotAppliedTwiceQ5(t *testing.T) {
	caughtUp := func(v *loneVoter) {
		for _, name := range []string{"c", "d", "e"} {
			v.write(joinEntry(name))
		}
		changed, _ := v.Changed()
		v.CatchUp(4, 1)
		assert.True(v.t, signalled(changed), "signalled")
	}
	asVoter(t, "it applies the log", func(v *loneVoter) {
		caughtUp(v)
		for _, index := range []uint64{3, 4} {
			v.assertSnapshot(raft.ErrNothingNewToSnapshot) // Raft would give it the index that it has reached
			before := v.State()
			require.NoError(v.t, v.apply(index))
			assert.True(v.t, v.State() == before, "the same state")
			v.assertApplied(4, "abcd")
		}
		v.assertSnapshot(nil)
		require.NoError(v.t, v.apply(5))
		v.assertApplied(5, "abcde")
	})
	asVoter(t, "it gets a snapshot", func(v *loneVoter) {
		caughtUp(v)
		require.NoError(v.t, v.restore(stateOf(2, "ab")))
		v.assertSnapshot(nil)
		require.NoError(v.t, v.apply(3))
		v.assertApplied(3, "abc")
	})
}

func TestASnapshotReplacesTheStateAndTheLogP3Q3(t *testing.T) {
	for name, before := range map[string]func(*loneVoter){
		"the log had other voters": func(v *loneVoter) { v.write(votersEntry("abc")) },
		"the log had lost its voters": func(v *loneVoter) {
			v.write(votersEntry("ab"))
			require.NoError(v.t, v.raftLog.DeleteRange(3, 3))
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			before(v)
			v.updateChecksum(v.State().Epoch)
			require.NoError(v.t, v.restore(stateOf(9, "bx")))
			assert.Equal(v.t, "bx", namesIn(v.State()), "nodes")
			assert.Equal(v.t, [3]uint64{9, 9, 9}, [3]uint64{v.State().Index, v.LastCommand(), v.LastChange()}, "index, last command, last change")
			assert.Equal(v.t, cluster.Digest{}, v.Digest(), "digest")
			assert.True(v.t, v.promiseTo(v.State().Nodes["b"]), "promises")
		})
	}
	asVoter(t, "unless it is unreadable", func(v *loneVoter) {
		cutShort := io.MultiReader(bytes.NewReader(stateOf(9, "x")), iotest.ErrReader(errMedium))
		require.ErrorIs(v.t, fsm{v.Store}.Restore(io.NopCloser(cutShort)), errMedium)
		assert.True(v.t, v.restore([]byte("?")) != nil, "refused")
		require.NoError(v.t, v.Halted())
		assert.Equal(v.t, "ab", namesIn(v.State()), "nodes")
	})
}

// Without a command, the state would differ from that of the other nodes.
func TestANewerFormatHaltsTheStateUntilAReadableSnapshotI5(t *testing.T) {
	for name, arrives := range map[string]func(*loneVoter) error{
		"a command": func(v *loneVoter) error {
			v.write(raft.Log{Data: []byte(`{"v":99,"sing":{}}`)})
			return v.apply(3)
		},
		"a snapshot": func(v *loneVoter) error { return v.restore([]byte(`{"version":99}`)) },
	} {
		asVoter(t, name, func(v *loneVoter) {
			changed, _ := v.Changed()
			require.ErrorIs(v.t, arrives(v), cluster.ErrVersion)
			require.ErrorIs(v.t, v.Halted(), cluster.ErrVersion)
			assert.True(v.t, signalled(changed), "signalled")
			v.write(joinEntry("c"))
			require.ErrorIs(v.t, v.apply(v.LastCommand()), cluster.ErrVersion)
			assert.Equal(v.t, uint64(2), v.State().Index, "index")
			v.assertSnapshot(cluster.ErrVersion)
			require.NoError(v.t, v.restore(stateOf(9, "x")))
			require.NoError(v.t, v.Halted())
		})
	}
}

// A recordingSink notes how a snapshot ends.
type recordingSink struct {
	raft.SnapshotSink
	writeError, closeError error
	data                   []byte
	ends                   string
}

func (s *recordingSink) Write(data []byte) (int, error) {
	s.data = append(s.data, data...)
	return len(data), s.writeError
}

func (s *recordingSink) Close() error {
	s.ends += "closed"
	return s.closeError
}

func (s *recordingSink) Cancel() error {
	s.ends += "cancelled"
	return nil
}

func TestOnlyAWholeSnapshotIsKeptI5(t *testing.T) {
	for name, c := range map[string]struct {
		sink recordingSink
		ends string
	}{
		"it is written":   {recordingSink{}, "closed"},
		"the write fails": {recordingSink{writeError: errMedium}, "cancelled"},
		"the sync fails":  {recordingSink{closeError: errMedium}, "closed"},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.write(joinEntry("c"))
			taken, err := fsm{v.Store}.Snapshot()
			require.NoError(v.t, errors.Join(err, v.apply(3)))
			require.ErrorIs(v.t, taken.Persist(&c.sink), cmp.Or(c.sink.writeError, c.sink.closeError))
			assert.Equal(v.t, c.ends, c.sink.ends, "it ends")
			require.NoError(v.t, v.restore(c.sink.data))
			assert.Equal(v.t, "ab", namesIn(v.State()), "nodes")
		})
	}
}
