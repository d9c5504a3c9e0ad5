package raftstore

import (
	"cmp"
	"errors"
	"net/http"
	"testing"

	"github.com/hashicorp/raft"

	"earshot/raftstore/cluster"
)

func TestWhatALogLacksP39(t *testing.T) {
	asVoter(t, "two entries and epoch 2", func(v *loneVoter) {
		lacks := func(e entrySum, epoch uint64) bool { return v.lacks(summary{Entries: []entrySum{e}, Epoch: epoch}) }
		another := entrySum{2, 1, 7}
		v.want("its own entry", lacks(v.sumOf(2), 2), false)
		v.want("a later entry", lacks(entrySum{Index: 3}, 2), true)
		v.want("another entry", lacks(another, 2), true)
		v.want("the peer's snapshot", lacks(entrySum{Index: 2}, 2), false)
		v.want("one with more changes", lacks(entrySum{Index: 2}, 3), true)
		v.logs.restored(1)
		v.wantError(v.logs.DeleteRange(1, 1), nil)
		v.want("another entry after its snapshot", lacks(another, 2), true)
		v.want("an entry in its snapshot", lacks(entrySum{1, 1, 7}, 2), false)
		v.write(raft.Log{Data: []byte(`{"v":999}`)})
		v.want("the changes of a later release", lacks(entrySum{Index: 3}, 3), false)
		v.logs.restored(9)
		v.want("what a leader's snapshot has overruled", lacks(another, 2), false)
	})
}

func TestANodeTellsOnlyWhatIsCommittedP39(t *testing.T) {
	asVoter(t, "two entries are applied", func(v *loneVoter) {
		v.revert(0, "")
		tells := func(last, change uint64) {
			v.t.Helper()
			for _, withState := range []bool{false, true} {
				h, err := v.ownHistory(withState)
				v.wantError(err, nil)
				v.want("entries", [2]entrySum(h.Entries), [2]entrySum{v.sumOf(last), v.sumOf(change)})
				v.want("has that state", h.state != nil && h.state.Index == last, withState)
				v.want("leaderless", h.Leaderless, true)
				v.want("its epoch", h.Epoch, cmp.Or(h.state, v.State()).Epoch)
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
		v.wantError(err, errNoLeader)
	})
	inMeeting(t, "a leader", nil, func(m *meeting) {
		h, _ := m.ownHistory(false)
		m.want("leaderless", h.Leaderless, false)
	})
}

func TestTheNewestServersAreReadWithoutRaftP40(t *testing.T) {
	asVoter(t, "from log and snapshot", func(v *loneVoter) {
		v.revert(0, "")
		has := func(count int, since uint64) {
			v.t.Helper()
			servers, index := v.disk.lastServers()
			v.want("servers", len(servers.Servers), count)
			v.want("index", index, since)
		}
		v.write(votersEntry("a"))
		v.write(joinEntry("c"))
		has(1, 3)
		v.wantError(v.disk.writeSnapshot(v.Newest(), 1, configuration("ab")), nil)
		has(2, 4)
		v.write(votersEntry("abc"))
		has(3, 5)
		v.wantError(v.disk.writeSnapshot(&cluster.State{Index: 5}, 1, configuration("ab")), nil)
		has(2, 5)
		v.write(votersEntry("a"))
		v.wantError(v.logs.StoreLog(&raft.Log{Index: 8}), nil)
		has(2, 5) // nothing counts that lies before a gap
	})
}

func TestAStateReachesUpToTheNextCommandP41(t *testing.T) {
	asVoter(t, "entries 3, 4 and 6 are Raft's own", func(v *loneVoter) {
		v.write(raft.Log{Type: raft.LogNoop})
		v.write(votersEntry("ab"))
		v.write(joinEntry("c"))
		v.write(raft.Log{Type: raft.LogNoop})
		v.want("none is committed", v.through(2, 2), entrySum{})
		v.want("one is", v.through(2, 3), entrySum{Index: 3, Term: 1})
		v.want("all are", v.through(2, 6), entrySum{Index: 4, Term: 1})
		v.want("the log ends", v.through(5, 7), entrySum{Index: 6, Term: 1})
		v.medium.LogStore = halfReadLog{v.medium.LogStore}
		v.want("a damaged entry", v.through(2, 3), entrySum{})
	})
}

// A halfReadLog fails after it has filled in an entry, as a decoder may.
type halfReadLog struct{ raft.LogStore }

func (l halfReadLog) GetLog(index uint64, entry *raft.Log) error {
	return errors.Join(l.LogStore.GetLog(index, entry), errMedium)
}

func TestHowAHistoryIsFetchedP39(t *testing.T) {
	inMeeting(t, "a garbled request", nil, func(m *meeting) {
		m.want("status", m.serve(pathLog, map[string]string{"with_state": "?"}), http.StatusConflict)
	})
	inMeeting(t, "the state comes on request", nil, func(m *meeting) {
		m.write(votersEntry("ab"))
		m.serve(pathLog, logRequest{})
		m.want("a state without one", m.served.State != nil, false)
		m.serve(pathLog, logRequest{WithState: true})
		m.want("a state", m.served.State != nil, true)
		m.want("the entry of its servers", m.served.ServersIndex, uint64(3))
	})
	inMeeting(t, "0.5.0 tells no name", nil, func(m *meeting) {
		m.peer.Name = ""
		h, err := m.fetchHistory(m.t.Context(), "b")
		m.wantError(err, nil)
		m.want("name", h.Name, "b")
	})
}
