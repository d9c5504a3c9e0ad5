package raftstore

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// A loneVoter is the store of server a, whose log the test writes. Its Raft only knows that a and b vote.
// Entries 1 and 2 are the joins of nodes a and b, and are applied.
type loneVoter struct {
	*Store
	t       *testing.T
	raftLog promisingLog
	medium  *faultyLog
}

// A faultyLog fails in the calls that the test chooses.
type faultyLog struct {
	raft.LogStore
	writeError error
	endError   error // of LastIndex
	onWrite    func()
	unreadable uint64 // the index of an entry that is read with an error
	onRead     func(index uint64)
}

func (l *faultyLog) StoreLogs(entries []*raft.Log) error {
	if l.writeError != nil {
		return l.writeError
	}
	if l.onWrite != nil {
		l.onWrite()
	}
	return l.LogStore.StoreLogs(entries)
}

func (l *faultyLog) DeleteRange(first, last uint64) error {
	if l.writeError != nil {
		return l.writeError
	}
	return l.LogStore.DeleteRange(first, last)
}

func (l *faultyLog) LastIndex() (uint64, error) {
	last, err := l.LogStore.LastIndex()
	return last, errors.Join(err, l.endError)
}

func (l *faultyLog) GetLog(index uint64, entry *raft.Log) error {
	if l.onRead != nil {
		l.onRead(index)
	}
	err := l.LogStore.GetLog(index, entry)
	if index == l.unreadable {
		return errMedium
	}
	return err
}

// asVoter runs a subtest with a fake clock.
func asVoter(t *testing.T, name string, test func(*loneVoter)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newLoneVoter(t)) })
	})
}

func newLoneVoter(t *testing.T) *loneVoter {
	s := &Store{log: logger("a"), began: time.Now(), promises: promises{until: map[string]time.Time{}}}
	s.disk = &disk{rec: record{ServerID: "a"}, snapshots: raft.NewInmemSnapshotStore()}
	s.state.Store(cluster.NewState())
	v := &loneVoter{Store: s, t: t, medium: &faultyLog{LogStore: raft.NewInmemStore()}}
	var err error
	s.logs, err = newLogStore(v.medium, make(diskFailures, 1))
	require.NoError(v.t, err)
	v.raftLog = promisingLog{s.logs, s}
	v.raftSees("ab")
	v.write(joinEntry("a"))
	v.write(joinEntry("b"))
	s.publish(s.Newest())
	return v
}

// configuration has these voters, of one letter each.
func configuration(voters string) (c raft.Configuration) {
	for _, id := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	return c
}

func (v *loneVoter) raftSees(voters string, others ...raft.Server) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "observer", io.Discard
	servers := configuration(voters)
	servers.Servers = append(servers.Servers, others...)
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, wire := raft.NewInmemTransport("observer")
	require.NoError(v.t, raft.BootstrapCluster(config, log, log, snapshots, wire, servers))
	r, err := raft.NewRaft(config, fsm{v.Store}, log, log, snapshots, wire)
	require.NoError(v.t, err)
	v.t.Cleanup(func() { require.NoError(v.t, r.Shutdown().Error()) })
	v.running = &runningRaft{raft: r}
}

func (v *loneVoter) losesVote() {
	v.raftSees("b", raft.Server{ID: "a", Address: "a", Suffrage: raft.Nonvoter})
}

// write appends an entry of term 1.
func (v *loneVoter) write(entry raft.Log) {
	last, err := v.logs.LastIndex()
	require.NoError(v.t, err)
	entry.Index, entry.Term = last+1, 1
	require.ErrorIs(v.t, v.raftLog.StoreLog(&entry), v.medium.writeError)
}

func commandEntry(c cluster.Command) raft.Log {
	data, _ := c.Encode() // commands always encode
	return raft.Log{Data: data}
}

func joinEntry(name string) raft.Log {
	return commandEntry(cluster.Command{Join: &cluster.Join{Name: name, ServerID: name, Lease: testLease}})
}

func votersEntry(voters string) raft.Log {
	return raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration(voters))}
}

func (v *loneVoter) writeDeathOfB() {
	v.write(commandEntry(cluster.Command{NodeDead: &cluster.NodeDead{Node: "b", Term: 1, Epoch: v.State().Epoch}}))
}
