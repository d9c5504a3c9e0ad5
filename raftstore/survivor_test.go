package raftstore

import (
	"strconv"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// reopen ends the process of a store that does not run, and returns the store of the next one.
func reopen(t *testing.T, s *Store) *Store {
	t.Helper()
	_ = s.Close() // the test may have closed it
	next, err := Open(s.options)
	require.NoError(t, err)
	t.Cleanup(func() { _ = next.Close() })
	return next
}

func openNew(t *testing.T) *Store {
	t.Helper()
	s, err := Open(newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).options)
	require.NoError(t, err)
	return s
}

func TestTheDiskKnowsWhetherTheNodeIsArmedS7(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		assert.False(t, s.Armed(), "a new node is armed")
		for _, armed := range []bool{true, false, true} {
			err := s.SetArmed(armed)
			stored, _ := s.disk.db.Get([]byte("EarshotArmed")) // disks have this key, so it never changes
			if err != nil || s.Armed() != armed || string(stored) != strconv.FormatBool(armed) {
				t.Errorf("set to %v: the store has %v and its database %q: %v", armed, s.Armed(), stored, err)
			}
			s.Close()
			err = s.SetArmed(!armed)
			require.Error(t, err)
			assert.Equal(t, armed, s.Armed(), "after a failed write")
			s = reopen(t, s)
			assert.Equal(t, armed, s.Armed(), "after a restart")
		}
	})
}

// An unreadableKeyDisk cannot read one key.
type unreadableKeyDisk struct {
	*flakyDisk
	key string
}

func (d unreadableKeyDisk) Get(key []byte) ([]byte, error) {
	if string(key) == d.key {
		return nil, errMedium
	}
	return d.flakyDisk.Get(key)
}

// A node must not start as if it had saved nothing.
func TestAStoreThatCannotReadItsDiskDoesNotOpenS7O12Q4(t *testing.T) {
	open := func(d unreadableKeyDisk) error {
		parts := Parts{Disk: d, Snapshots: d, Network: fakeNetwork{}}
		_, err := Assemble(Options{Name: "a", Listen: at(1), Lease: testLease}, parts)
		return err
	}
	for _, key := range [][]byte{keyArmed, keyRoles, keyOrigins, keyPendingIn} {
		asVoter(t, string(key), func(v *loneVoter) {
			require.ErrorIs(v.t, open(unreadableKeyDisk{v.lostCluster(), string(key)}), errMedium)
		})
	}
	asVoter(t, "its log or its snapshots", func(v *loneVoter) {
		d := unreadableKeyDisk{flakyDisk: v.lostCluster()}
		const savesProcess = 1 // the last access, which may fail
		d.failsIn = 0
		require.NoError(v.t, open(d))
		for failing := range -d.failsIn - savesProcess {
			d.failsIn = failing + 1
			require.ErrorIs(v.t, open(d), errMedium)
		}
	})
}

// One of two nodes goes by the commands in its log, also before Raft runs.
func TestANodeWithoutALeaderKnowsItsLogS8(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, n := newCluster(t, 1)
		_, err := n.Propose(t.Context(), cluster.Command{Join: &cluster.Join{Name: "n2", ServerID: "2"}})
		want := n.State()
		n.stop()
		s := reopen(t, n.Store)
		if st := s.Newest(); err != nil || st.Index != want.Index || st.Sum() != want.Sum() {
			t.Errorf("the state is %+v, want %+v: %v", st, want, err)
		}
		if s.State().Index != 0 || !s.LeaderHeard().IsZero() {
			t.Errorf("without a leader, %d is committed, and one was heard at %v", s.State().Index, s.LeaderHeard())
		}
	})
}

func TestTheNewestStateFollowsTheLogQ3(t *testing.T) {
	asVoter(t, "it grows, and its end is replaced", func(v *loneVoter) {
		v.write(raft.Log{Type: raft.LogNoop})
		v.write(joinEntry("c"))
		assert.Equal(v.t, "abc", namesIn(v.Newest()), "nodes")
		assert.Equal(v.t, "ab", namesIn(v.State()), "committed nodes")
		v.medium.onRead = func(index uint64) { v.t.Errorf("entry %d is read again", index) }
		assert.Equal(v.t, "abc", namesIn(v.Newest()), "nodes again")
		v.medium.onRead = nil
		require.NoError(v.t, v.raftLog.DeleteRange(4, 4))
		v.write(joinEntry("d"))
		assert.Equal(v.t, "abd", namesIn(v.Newest()), "with another entry at that index")
		v.write(joinEntry("e"))
		assert.Equal(v.t, "abde", namesIn(v.Newest()), "with a further one")
	})
	for name, spoil := range map[string]func(*loneVoter){
		"an unreadable command": func(v *loneVoter) { v.write(raft.Log{Data: []byte("?")}) },
		"a failed read": func(v *loneVoter) {
			v.write(joinEntry("x"))
			v.medium.unreadable = 4
		},
	} {
		asVoter(t, "it stops at "+name, func(v *loneVoter) {
			v.write(joinEntry("c"))
			spoil(v)
			v.write(joinEntry("d"))
			assert.Equal(v.t, "abc", namesIn(v.Newest()), "nodes")
			assert.Equal(v.t, uint64(3), v.Newest().Index, "index")
		})
	}
	for name, index := range map[string]uint64{"a longer log": 9, "a log of the same length": 3} {
		asVoter(t, "the snapshot of "+name+" replaces it meanwhile", func(v *loneVoter) {
			v.write(joinEntry("c"))
			v.medium.onRead = func(uint64) { require.NoError(v.t, v.restore(stateOf(index, "xy"))) }
			assert.Equal(v.t, "xy", namesIn(v.Newest()), "nodes")
		})
	}
}
