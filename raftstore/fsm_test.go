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

	"earshot/raftstore/cluster"
)

// apply is Raft when it learns that an entry of the log is committed. It returns what the proposer gets.
func (v *loneVoter) apply(index uint64) error {
	var entry raft.Log
	v.wantError(v.raftLog.GetLog(index, &entry), nil)
	err, _ := fsm{v.Store}.Apply(&entry).(error)
	return err
}

// commit writes and applies a command that must not be refused.
func (v *loneVoter) commit(entry raft.Log) {
	v.write(entry)
	v.wantError(v.apply(v.LastCommand()), nil)
}

// restore is Raft with a snapshot.
func (v *loneVoter) restore(data []byte) error {
	return fsm{v.Store}.Restore(io.NopCloser(bytes.NewReader(data)))
}

func (v *loneVoter) wantApplied(index uint64, nodes string) {
	v.t.Helper()
	last, term := v.Applied()
	v.want("applied", position{last, term}, position{index, 1})
	v.want("index", v.State().Index, index)
	v.want("nodes", namesIn(v.State()), nodes)
}

func (v *loneVoter) wantSnapshot(want error) {
	v.t.Helper()
	_, err := fsm{v.Store}.Snapshot()
	v.wantError(err, want)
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
		v.want("applied at first", position{index, term}, position{})
		v.commit(joinEntry("c"))
		v.wantApplied(3, "abc")
		v.write(commandEntry(cluster.Command{SetOut: &cluster.SetOut{Node: "nobody"}}))
		v.wantError(v.apply(4), cluster.ErrUnknownNode)
		v.wantApplied(4, "abc")
		garbled := []byte("?")
		_, unreadable := cluster.DecodeCommand(garbled)
		v.write(raft.Log{Data: garbled})
		v.want("the proposer's error", v.apply(5).Error(), unreadable.Error())
		v.wantApplied(5, "abc")
	})
}

func TestRaftDoesNotRepeatWhatWasCaughtUpWithQ5(t *testing.T) {
	caughtUp := func(v *loneVoter) {
		for _, name := range []string{"c", "d", "e"} {
			v.write(joinEntry(name))
		}
		changed, _ := v.Changed()
		v.CatchUp(4, 1)
		v.want("signalled", signalled(changed), true)
	}
	asVoter(t, "it applies the log", func(v *loneVoter) {
		caughtUp(v)
		for _, index := range []uint64{3, 4} {
			v.wantSnapshot(raft.ErrNothingNewToSnapshot) // Raft would give it the index that it has reached
			before := v.State()
			v.wantError(v.apply(index), nil)
			v.want("the same state", v.State() == before, true)
			v.wantApplied(4, "abcd")
		}
		v.wantSnapshot(nil)
		v.wantError(v.apply(5), nil)
		v.wantApplied(5, "abcde")
	})
	asVoter(t, "it gets a snapshot", func(v *loneVoter) {
		caughtUp(v)
		v.wantError(v.restore(stateOf(2, "ab")), nil)
		v.wantSnapshot(nil)
		v.wantError(v.apply(3), nil)
		v.wantApplied(3, "abc")
	})
}

func TestASnapshotReplacesTheStateAndTheLogP3Q3(t *testing.T) {
	for name, before := range map[string]func(*loneVoter){
		"the log had other voters": func(v *loneVoter) { v.write(votersEntry("abc")) },
		"the log had lost its voters": func(v *loneVoter) {
			v.write(votersEntry("ab"))
			v.wantError(v.raftLog.DeleteRange(3, 3), nil)
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			before(v)
			v.updateChecksum(v.State().Epoch)
			v.wantError(v.restore(stateOf(9, "bx")), nil)
			v.want("nodes", namesIn(v.State()), "bx")
			v.want("index, last command, last change", [3]uint64{v.State().Index, v.LastCommand(), v.LastChange()}, [3]uint64{9, 9, 9})
			v.want("digest", v.Digest(), cluster.Digest{})
			v.want("promises", v.promiseTo(v.State().Nodes["b"]), true)
		})
	}
	asVoter(t, "unless it is unreadable", func(v *loneVoter) {
		cutShort := io.MultiReader(bytes.NewReader(stateOf(9, "x")), iotest.ErrReader(errMedium))
		v.wantError(fsm{v.Store}.Restore(io.NopCloser(cutShort)), errMedium)
		v.want("refused", v.restore([]byte("?")) != nil, true)
		v.wantError(v.Halted(), nil)
		v.want("nodes", namesIn(v.State()), "ab")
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
			v.wantError(arrives(v), cluster.ErrVersion)
			v.wantError(v.Halted(), cluster.ErrVersion)
			v.want("signalled", signalled(changed), true)
			v.write(joinEntry("c"))
			v.wantError(v.apply(v.LastCommand()), cluster.ErrVersion)
			v.want("index", v.State().Index, uint64(2))
			v.wantSnapshot(cluster.ErrVersion)
			v.wantError(v.restore(stateOf(9, "x")), nil)
			v.wantError(v.Halted(), nil)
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
			v.wantError(errors.Join(err, v.apply(3)), nil)
			v.wantError(taken.Persist(&c.sink), cmp.Or(c.sink.writeError, c.sink.closeError))
			v.want("it ends", c.sink.ends, c.ends)
			v.wantError(v.restore(c.sink.data), nil)
			v.want("nodes", namesIn(v.State()), "ab")
		})
	}
}
