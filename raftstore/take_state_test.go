package raftstore

import (
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// revertedDisk has a lone voter's log, its term and its snapshots. Writes of the last two can fail.
type revertedDisk struct {
	*raft.InmemStore
	raft.SnapshotStore
	io.Closer
	termError, snapshotError error
	termReadError            error
}

func (d *revertedDisk) Get(key []byte) ([]byte, error) {
	value, err := d.InmemStore.Get(key)
	if err != nil {
		return nil, ErrKeyNotFound
	}
	return value, nil
}

func (d *revertedDisk) GetUint64(key []byte) (uint64, error) {
	if d.termReadError != nil {
		return 0, d.termReadError
	}
	return d.InmemStore.GetUint64(key)
}

func (d *revertedDisk) RemoveAll() error {
	d.SnapshotStore = raft.NewInmemSnapshotStore()
	return nil
}

func (d *revertedDisk) SetUint64(key []byte, value uint64) error {
	return errors.Join(d.termError, d.InmemStore.SetUint64(key, value))
}

func (d *revertedDisk) Create(
	version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, since uint64, wire raft.Transport,
) (raft.SnapshotSink, error) {
	if d.snapshotError != nil {
		return nil, d.snapshotError
	}
	return d.SnapshotStore.Create(version, index, term, servers, since, wire)
}

// revert gives the voter such a disk in term 2. The peer's index, epoch and term are all at the same number.
func (v *loneVoter) revert(peerAt uint64, voters string) (*revertedDisk, history) {
	d := &revertedDisk{InmemStore: v.medium.LogStore.(*raft.InmemStore), SnapshotStore: v.disk.snapshots}
	v.disk.db, v.disk.snapshots, v.log = d, d, slog.New(slog.DiscardHandler)
	require.NoError(v.t, d.SetUint64(keyCurrentTerm, 2))
	st := cluster.NewState()
	st.Index, st.Epoch = peerAt, peerAt
	return d, history{summary{Servers: configuration(voters), Term: peerAt, LastIndex: peerAt}, st}
}

func TestATakenStateIsNewerThanBothLogsP41(t *testing.T) {
	type numbers struct{ index, epoch, term uint64 }
	nothing := func(*loneVoter) {}
	longerLog := func(v *loneVoter) { v.write(raft.Log{Type: raft.LogNoop}) }
	noLog := func(v *loneVoter) { require.NoError(v.t, v.disk.deleteLog()) }
	for name, c := range map[string]struct {
		peerAt uint64
		voters string
		change func(*loneVoter)
		want   numbers
	}{
		"the peer is ahead":      {peerAt: 9, voters: "a", change: nothing, want: numbers{index: 10, epoch: 10, term: 10}},
		"its own log is ahead":   {peerAt: 1, voters: "a", change: longerLog, want: numbers{index: 4, epoch: 3, term: 3}},
		"its own state is ahead": {peerAt: 1, voters: "a", change: noLog, want: numbers{index: 3, epoch: 3, term: 3}},
		"the peer has the vote":  {peerAt: 9, voters: "b", change: nothing, want: numbers{index: 9, epoch: 9, term: 9}},
	} {
		asVoter(t, name, func(v *loneVoter) {
			d, peer := v.revert(c.peerAt, c.voters)
			c.change(v)
			require.NoError(v.t, v.takeState(peer))
			stored := Recovery{disk: v.disk, State: cluster.NewState()}
			require.NoError(v.t, stored.readSnapshot())
			assert.Equal(v.t, c.want, numbers{stored.Index, stored.State.Epoch, stored.Term}, "snapshot")
			require.ErrorIs(v.t, d.GetLog(2, &raft.Log{}), raft.ErrLogNotFound)
		})
	}
}

// A reinstalled node takes a state before its Raft has ever run.
func TestADiskWithoutATermTakesAStateP41(t *testing.T) {
	asVoter(t, "the peer has the vote", func(v *loneVoter) {
		d, peer := v.revert(9, "b")
		d.termReadError = ErrKeyNotFound
		require.NoError(v.t, v.takeState(peer))
		term, err := d.InmemStore.GetUint64(keyCurrentTerm)
		require.NoError(v.t, err)
		assert.Equal(v.t, peer.Term, term)
	})
}

func TestTheLogStaysUntilTheTakenStateIsStoredP41(t *testing.T) {
	for name, fault := range map[string]func(*revertedDisk, *history){
		"the term is not read":        func(d *revertedDisk, _ *history) { d.termReadError = errMedium },
		"the term is not written":     func(d *revertedDisk, _ *history) { d.termError = io.ErrShortWrite },
		"the snapshot is not written": func(d *revertedDisk, _ *history) { d.snapshotError = io.ErrShortWrite },
	} {
		asVoter(t, name, func(v *loneVoter) {
			d, peer := v.revert(9, "a")
			fault(d, &peer)
			assert.Error(v.t, v.takeState(peer))
			require.NoError(v.t, d.GetLog(2, &raft.Log{}))
		})
	}
}
