package leader

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// noopParts are the parts of node a beside its leader. They do nothing.
type noopParts struct{}

func (noopParts) FollowLeader(cluster.Leadership, bool, int) {}

func (noopParts) Load() (protocol.LoadAnswer, error) { return protocol.LoadAnswer{}, nil }

func (noopParts) HasLease() bool { return true }

func (noopParts) MayBegin() bool { return true }
func (noopParts) Alone() bool    { return false }

func (noopParts) Claimant() string { return "" }

func (noopParts) Owed() *cluster.State { return nil }

func (noopParts) CutRole(string) {}

func (noopParts) CutOff(string) time.Time { return time.Time{} }

type testStore interface {
	Store
	lease.VoterStore
}

// newLeader returns node a's leader, which has no other node to ask.
func newLeader(t *testing.T, length time.Duration, store testStore) *Leader {
	return newLeaderAmong(t, length, store, nil)
}

func newLeaderAmong(t *testing.T, length time.Duration, store testStore, peers protocol.Peers) *Leader {
	timing, err := protocol.NewTiming(length, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	return New(Config{
		Name: "a", Timing: timing, Store: store, Peers: peers, Node: noopParts{}, Voter: lease.NewVoter("a", store, time.Now()),
		Progress: protocol.NewProgressBoard(), Log: slog.New(slog.DiscardHandler),
	})
}
