package raftstore

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

func TestResignedLeaderCanLeadAgainP10(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		for range nodes { // so one must lead twice
			term := leader.Term()
			leader.Resign()
			testenv.Eventually(t, "a later term", func() bool { return leader.Term() > term })
			leader = settle(t, nodes)
		}
	})
}

func TestOnlyALeaderMakesElectionsShortAgainI2(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, n := newCluster(t, 1)
		r, nobody := n.running, raft.ServerAddress(freeAddress(t))
		for failed := range uint64(5) {
			q := &raft.RequestVoteRequest{Term: n.Term() + 1 + failed}
			_ = r.transport.RequestVote("b", nobody, q, &raft.RequestVoteResponse{}) // it fails
		}
		for _, leader := range []raft.ServerID{"", "b"} {
			n.observe(r, raft.LeaderObservation{LeaderID: leader})
			timeout := r.raft.ReloadableConfig().ElectionTimeout
			assert.Equal(t, leader != "", timeout < 2*testLease, "with the leader %q, an election lasts %v", leader, timeout)
		}
	})
}

// A node that forms a cluster starts Raft twice.
func TestABrokenDiskFailsTheSecondStartOfRaftI5(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		defer s.Close()
		require.NoError(t, s.startRaft())
		s.stopRaft()
		broken := &brokenDisk{Disk: s.disk.db, broken: make(chan struct{})}
		close(broken.broken)
		s.stable.StableStore = broken
		result := make(chan error, 1)
		go func() {
			defer close(result)
			result <- s.startRaft()
		}()
		if err := <-result; err == nil || !strings.Contains(err.Error(), errDisk.Error()) {
			t.Errorf("the start ends with %v", err)
		}
	})
}
