package raftstore

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// P3: the newest command is known after everything that can happen to a log.
func TestP3TheLogKnowsItsNewestCommand(t *testing.T) {
	disk := raft.NewInmemStore()
	failed := make(diskFailures, 1)
	l, err := newLogStore(disk, failed)
	require.NoError(t, err)
	entry := func(index uint64, kind raft.LogType) *raft.Log { return &raft.Log{Index: index, Term: 1, Type: kind} }
	tick := func(index uint64) *raft.Log {
		data, err := cluster.Command{NoOp: &cluster.NoOp{}}.Encode()
		require.NoError(t, err)
		return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: data}
	}
	var all []*raft.Log
	for i, kind := range []raft.LogType{raft.LogConfiguration, raft.LogNoop, raft.LogCommand, raft.LogCommand, raft.LogNoop, raft.LogCommand, raft.LogBarrier} {
		all = append(all, entry(uint64(i+1), kind))
	}
	for _, step := range []struct {
		name string
		do   func() error
		want uint64
		// nonTick is the newest command that is no Tick, if that is another.
		nonTick uint64
	}{
		{name: "an empty log", do: func() error { return nil }, want: 0},
		{name: "entries of Raft's", do: func() error { return l.StoreLogs(all[:2]) }, want: 0},
		{name: "commands, and what comes after", do: func() error { return l.StoreLogs(all[2:]) }, want: 6},
		{name: "the end is another leader's", do: func() error { return l.DeleteRange(6, 7) }, want: 4},
		{name: "and so is more of it", do: func() error { return l.DeleteRange(4, 5) }, want: 3},
		{name: "an entry of Raft's again", do: func() error { return l.StoreLog(entry(4, raft.LogNoop)) }, want: 3},
		{name: "a restart", do: func() (err error) { l, err = newLogStore(disk, failed); return err }, want: 3},
		{name: "the beginning goes, after a snapshot", do: func() error { return l.DeleteRange(1, 3) }, want: 3},
		{name: "an entry of Raft's comes and goes", do: func() error {
			return errors.Join(l.StoreLog(entry(5, raft.LogNoop)), l.DeleteRange(5, 5))
		}, want: 3},
		{name: "a restart without the command, and the snapshot", do: func() (err error) {
			l, err = newLogStore(disk, failed)
			l.restored(3)
			return err
		}, want: 3},
		{name: "a command after it", do: func() error { return l.StoreLog(entry(5, raft.LogCommand)) }, want: 5},
		{name: "the end goes, down to the snapshot", do: func() error { return l.DeleteRange(4, 5) }, want: 3},
		{name: "a snapshot of the leader's", do: func() error { l.restored(20); return nil }, want: 20},
		{name: "what follows it", do: func() error { return l.StoreLog(entry(21, raft.LogCommand)) }, want: 21},
		{name: "Ticks", do: func() error { return l.StoreLogs([]*raft.Log{tick(22), tick(23)}) }, want: 23, nonTick: 21},
		{name: "the last one goes", do: func() error { return l.DeleteRange(23, 23) }, want: 22, nonTick: 21},
		{name: "a restart with a Tick at the end", do: func() (err error) {
			l, err = newLogStore(disk, failed)
			return err
		}, want: 22, nonTick: 21},
		{name: "a snapshot up to a Tick", do: func() error { l.restored(22); return nil }, want: 22},
		{name: "an older snapshot", do: func() error { l.restored(3); return nil }, want: 22},
		{name: "the log goes", do: func() error { return l.DeleteRange(21, 22) }, want: 22},
	} {
		require.NoError(t, step.do(), step.name)
		assert.Equal(t, step.want, l.newest.Load(), "%s: the newest command", step.name)
		if len(failed) > 0 {
			t.Fatalf("%s: failed: %v", step.name, <-failed)
		}
		if step.nonTick == 0 {
			step.nonTick = step.want
		}
		assert.Equal(t, step.nonTick, l.change.Load(), "%s: the newest change", step.name)
	}
}

// Another goroutine of Raft's restores snapshots.
func TestASnapshotDuringAWriteStaysTheNewestP3(t *testing.T) {
	for name, write := range map[string]func(v *loneVoter, meanwhile func()){
		"a new entry": func(v *loneVoter, meanwhile func()) {
			v.medium.onWrite = meanwhile
			v.write(joinEntry("d"))
		},
		"a truncation": func(v *loneVoter, meanwhile func()) {
			v.medium.onRead = func(uint64) { meanwhile() }
			require.NoError(v.t, v.logs.DeleteRange(3, 3))
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.write(joinEntry("c"))
			write(v, sync.OnceFunc(func() {
				go v.logs.restored(9)
				synctest.Wait()
			}))
			synctest.Wait()
			assert.Equal(v.t, uint64(9), v.LastCommand(), "last command")
		})
	}
}

func TestASnapshotMakesAnEmptyLogAMembersP41(t *testing.T) {
	l, err := newLogStore(raft.NewInmemStore(), nil)
	require.NoError(t, err)
	for _, index := range []uint64{9, 3} {
		l.restored(index)
		assert.True(t, l.used.Load(), "the log counts as used after snapshot %d", index)
		assert.Equal(t, index, l.base.Load(), "the last entry that the transport leaves out")
	}
}
