package raftstore

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

func TestACommandThatMayBeInALogHasAnUnknownOutcomeI5(t *testing.T) {
	for ofRaft, want := range map[error]error{
		nil:                                  nil,
		errUnconfirmed:                       errUnconfirmed,
		raft.ErrNotLeader:                    cluster.ErrNotLeader,
		raft.ErrLeadershipTransferInProgress: cluster.ErrNotLeader,
		raft.ErrEnqueueTimeout:               context.DeadlineExceeded,
		raft.ErrLeadershipLost:               cluster.ErrOutcomeUnknown,
		syscall.EIO:                          cluster.ErrOutcomeUnknown,
	} {
		got := outcome(ofRaft)
		unknown := errors.Is(got, cluster.ErrOutcomeUnknown)
		if !errors.Is(got, want) || unknown != errors.Is(want, cluster.ErrOutcomeUnknown) {
			t.Errorf("%v becomes %v, want %v", ofRaft, got, want)
		}
	}
}

func TestAFailedWriteIsNotAcknowledgedI5(t *testing.T) {
	asVoter(t, "an entry", func(v *loneVoter) {
		v.write(commandEntry(cluster.Command{NoOp: &cluster.NoOp{}}))
		v.medium.writeError = syscall.EIO
		v.write(joinEntry("c"))
		assert.Equal(v.t, uint64(3), v.LastCommand(), "last command")
		assert.Equal(v.t, uint64(2), v.LastChange(), "last change")
		assert.Equal(v.t, 1, len(v.logs.failures), "failures that end the agent")
	})
	asVoter(t, "a truncation", func(v *loneVoter) {
		v.write(joinEntry("c"))
		v.medium.endError = errMedium
		require.ErrorIs(v.t, v.raftLog.DeleteRange(3, 3), errMedium)
		v.medium.endError, v.medium.writeError = nil, syscall.EIO
		require.ErrorIs(v.t, v.raftLog.DeleteRange(3, 3), syscall.EIO)
		assert.Equal(v.t, uint64(3), v.LastCommand(), "last command")
		assert.Equal(v.t, 1, len(v.logs.failures), "failures that end the agent")
	})
	asVoter(t, "a candidate", func(v *loneVoter) {
		d, _ := v.revert(0, "")
		stable := &stableStore{StableStore: &writeLosingDisk{revertedDisk: d, failsIn: 2}, failures: make(diskFailures, 1)}
		require.NoError(v.t, stable.Set([]byte(keyVoteCandidate), []byte("a")))
		require.ErrorIs(v.t, stable.Set([]byte(keyVoteCandidate), []byte("b")), errMedium)
		stored, _ := d.Get([]byte(keyVoteCandidate))
		assert.Equal(v.t, "a", string(stored), "on the disk")
		assert.Equal(v.t, 1, len(stable.failures), "failures that end the agent")
	})
	asVoter(t, "a vote", func(v *loneVoter) {
		stable := &stableStore{}
		answers := func(written error) bool {
			returned := make(chan bool, 1)
			go func() {
				defer close(returned)
				returned <- errors.Is(stable.check(written), written)
			}()
			return <-returned
		}
		assert.True(v.t, answers(syscall.EIO), "Raft gets the error at its start")
		stable.running.Store(true)
		assert.True(v.t, answers(nil), "Raft goes on after a write")
		assert.False(v.t, answers(syscall.EIO), "Raft goes on after an error")
	})
}

func TestAFailedWriteIsRepeatedInFullI5(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	empty := func() error { return d.Set([]byte("key"), nil) }
	assert.Equal(t, 1, writes(t, d, empty), "an empty value is taken for a missing one")
	vote := func() error { return d.Set([]byte(keyVoteCandidate), []byte("b")) }
	require.NoError(t, errors.Join(d.SetUint64([]byte(keyVoteTerm), 7), d.Close()))
	require.Error(t, vote(), "a vote is acknowledged without a disk")
	reopened := testDatabase(t, path)
	d.bolt, d.reserve.file = reopened.bolt, reopened.reserve.file
	assert.Equal(t, 1, writes(t, d, empty), "after a failed write, a value counts as synced because it can be read")
	writes(t, d, vote)
	assert.Zero(t, writes(t, d, vote), "a vote that is on the disk is written again")
	writes(t, d, func() error { return d.SetUint64(keyCurrentTerm, 8) })
	term, err := reopened.GetUint64([]byte(keyVoteTerm))
	assert.EqualValues(t, 7, term, "the term of the vote on the disk: %v", err)
}
