package raftstore

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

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
		v.want("last command", v.LastCommand(), uint64(3))
		v.want("last change", v.LastChange(), uint64(2))
		v.want("failures that end the agent", len(v.logs.failures), 1)
	})
	asVoter(t, "a truncation", func(v *loneVoter) {
		v.write(joinEntry("c"))
		v.medium.endError = errMedium
		v.wantError(v.raftLog.DeleteRange(3, 3), errMedium)
		v.medium.endError, v.medium.writeError = nil, syscall.EIO
		v.wantError(v.raftLog.DeleteRange(3, 3), syscall.EIO)
		v.want("last command", v.LastCommand(), uint64(3))
		v.want("failures that end the agent", len(v.logs.failures), 1)
	})
	asVoter(t, "a candidate", func(v *loneVoter) {
		d, _ := v.revert(0, "")
		stable := &stableStore{StableStore: &dyingDisk{d, 2}, failures: make(diskFailures, 1)}
		v.wantError(stable.Set([]byte(keyVoteCandidate), []byte("a")), nil)
		v.wantError(stable.Set([]byte(keyVoteCandidate), []byte("b")), errMedium)
		stored, _ := d.Get([]byte(keyVoteCandidate))
		v.want("on the disk", string(stored), "a")
		v.want("failures that end the agent", len(stable.failures), 1)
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
		v.want("Raft gets the error at its start", answers(syscall.EIO), true)
		stable.running.Store(true)
		v.want("Raft goes on after a write", answers(nil), true)
		v.want("Raft goes on after an error", answers(syscall.EIO), false)
	})
}

func TestAFailedWriteIsRepeatedInFullI5(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	empty := func() error { return d.Set([]byte("key"), nil) }
	if writes(t, d, empty) != 1 {
		t.Error("an empty value is taken for a missing one")
	}
	vote := func() error { return d.Set([]byte(keyVoteCandidate), []byte("b")) }
	if err := errors.Join(d.SetUint64([]byte(keyVoteTerm), 7), d.Close()); err != nil {
		t.Fatal(err)
	}
	if vote() == nil {
		t.Fatal("a vote is acknowledged without a disk")
	}
	reopened := testDatabase(t, path)
	d.bolt, d.reserve.file = reopened.bolt, reopened.reserve.file
	if writes(t, d, empty) != 1 {
		t.Error("after a failed write, a value counts as synced because it can be read")
	}
	writes(t, d, vote)
	if writes(t, d, vote) != 0 {
		t.Error("a vote that is on the disk is written again")
	}
	writes(t, d, func() error { return d.SetUint64(keyCurrentTerm, 8) })
	term, err := reopened.GetUint64([]byte(keyVoteTerm))
	if term != 7 {
		t.Errorf("the vote on the disk has term %d: %v", term, err)
	}
}
