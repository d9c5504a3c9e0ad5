package raftstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

var errMedium = errors.New("input/output error")

// A flakyDisk fails one access.
type flakyDisk struct {
	*revertedDisk
	failsIn int  // counts down. 1: the next access fails
	garbled bool // the snapshot
	open    int  // snapshots that are not closed yet
}

func (d *flakyDisk) access() error {
	d.failsIn--
	if d.failsIn == 0 {
		return errMedium
	}
	return nil
}

func (d *flakyDisk) LastIndex() (uint64, error) {
	last, err := d.revertedDisk.LastIndex()
	return last, errors.Join(err, d.access())
}

func (d *flakyDisk) GetLog(index uint64, entry *raft.Log) error {
	return errors.Join(d.revertedDisk.GetLog(index, entry), d.access())
}

func (d *flakyDisk) Set(key, value []byte) error {
	return errors.Join(d.revertedDisk.Set(key, value), d.access())
}

func (d *flakyDisk) List() ([]*raft.SnapshotMeta, error) {
	all, err := d.revertedDisk.List()
	return all, errors.Join(err, d.access())
}

func (d *flakyDisk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := d.revertedDisk.Open(id)
	if unreadable := d.access(); unreadable != nil {
		source = io.NopCloser(iotest.ErrReader(unreadable))
	}
	if d.garbled {
		source = io.NopCloser(strings.NewReader("?"))
	}
	d.open++
	return meta, openSnapshot{source, d}, errors.Join(err, d.access())
}

// An openSnapshot tells its flakyDisk when it is closed.
type openSnapshot struct {
	io.Reader
	disk *flakyDisk
}

func (s openSnapshot) Close() error {
	s.disk.open--
	return nil
}

// lostCluster leaves a snapshot with nodes a and b, and a log with the join of c and with its vote.
func (v *loneVoter) lostCluster() *flakyDisk {
	reverted, _ := v.revert(0, "a")
	d := &flakyDisk{revertedDisk: reverted}
	v.disk.db, v.disk.snapshots = d, d
	require.NoError(v.t, v.disk.update(func(r *record) { r.Name, r.Joined = "a", true }))
	require.NoError(v.t, v.disk.writeSnapshot(v.State(), 1, configuration("ab")))
	v.write(joinEntry("c"))
	v.write(votersEntry("abc"))
	require.NoError(v.t, d.DeleteRange(1, 2))
	return d
}

func (v *loneVoter) readForRecovery() (*Recovery, error) {
	r := &Recovery{State: cluster.NewState(), disk: v.disk}
	return r, r.read()
}

func TestARecoveryHasTheWholeLogOrFailsI5(t *testing.T) {
	asVoter(t, "each read fails in turn", func(v *loneVoter) {
		d := v.lostCluster()
		d.failsIn = 0
		r, err := v.readForRecovery()
		require.NoError(v.t, err)
		assert.Equal(v.t, [3]int{3, 3, 0}, [3]int{len(r.State.Nodes), len(r.Servers), len(r.Skipped)}, "nodes, servers, skipped")
		assert.Equal(v.t, position{4, 1}, position{r.Index, r.Term}, "last entry")
		assert.Equal(v.t, 0, d.open, "open snapshots")
		accesses := -d.failsIn
		for i := range accesses {
			d.failsIn = i + 1
			_, err := v.readForRecovery()
			require.ErrorIs(v.t, err, errMedium)
		}
	})
	asVoter(t, "a garbled snapshot", func(v *loneVoter) {
		v.lostCluster().garbled = true
		_, err := v.readForRecovery()
		assert.Error(v.t, err)
	})
	asVoter(t, "a command that panics is named", func(v *loneVoter) {
		var r Recovery // without a state
		r.apply(raft.Log{Index: 3}, cluster.Command{NoOp: &cluster.NoOp{}})
		assert.Equal(v.t, 1, len(r.Skipped), "skipped")
	})
}

func TestOnlyAMembersDiskIsRecoveredI1(t *testing.T) {
	withRecord := func(id string, joined bool) func(*loneVoter) {
		return func(v *loneVoter) { v.disk.rec.ServerID, v.disk.rec.Joined = id, joined }
	}
	emptied := func(v *loneVoter) {
		v.disk.snapshots = raft.NewInmemSnapshotStore()
		require.NoError(v.t, v.disk.deleteLog())
	}
	for name, c := range map[string]struct {
		change func(*loneVoter)
		want   error
	}{
		"it has just joined":        {withRecord("a", false), nil},
		"a recovery was broken off": {withRecord("other", true), nil},
		"it has never joined":       {withRecord("other", false), ErrNoCluster},
		"only the record is left":   {emptied, ErrNoCluster},
		"a newer release wrote it":  {func(v *loneVoter) { v.write(raft.Log{Data: []byte(`{"v":999}`)}) }, cluster.ErrVersion},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.lostCluster()
			c.change(v)
			_, err := v.readForRecovery()
			require.ErrorIs(v.t, err, c.want)
		})
	}
}

func TestARecoveryDeletesTheLogLastI5(t *testing.T) {
	asVoter(t, "each step fails in turn", func(v *loneVoter) {
		d := v.lostCluster()
		r, err := v.readForRecovery()
		require.NoError(v.t, err)
		var backup string
		commit := func() error {
			backup = filepath.Join(v.t.TempDir(), "backup")
			return r.Commit(backup, "a")
		}
		r.dir = filepath.Join(v.t.TempDir(), "data")
		require.ErrorIs(v.t, commit(), fs.ErrNotExist)
		require.NoError(v.t, os.Mkdir(r.dir, 0o700))
		require.NoError(v.t, os.WriteFile(filepath.Join(r.dir, keysFile), nil, 0o600))
		require.ErrorIs(v.t, r.Commit(backup, "a"), fs.ErrExist)
		d.snapshotError = errMedium
		require.ErrorIs(v.t, commit(), errMedium)
		d.snapshotError, d.failsIn = nil, 3 // the origin, after two reads for its last order
		require.ErrorIs(v.t, commit(), errMedium)
		d.failsIn = 4 // the record
		require.ErrorIs(v.t, commit(), errMedium)
		require.NoError(v.t, d.GetLog(3, &raft.Log{}))

		require.NoError(v.t, commit())
		require.ErrorIs(v.t, d.GetLog(3, &raft.Log{}), raft.ErrLogNotFound)
		after, err := v.readForRecovery()
		require.NoError(v.t, err)
		assert.Equal(v.t, r.Index+recoveryGap, after.Index, "index")
		for name, want := range map[string]fs.FileMode{".": 0o700, keysFile: 0o600} {
			info, err := os.Stat(filepath.Join(backup, name))
			require.NoError(v.t, err)
			assert.Equal(v.t, want, info.Mode().Perm(), "mode of "+name)
		}
	})
}
