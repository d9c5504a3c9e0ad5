package raftstore

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeVoters elect and follow any node, and never take the lead that it offers.
type fakeVoters struct {
	raft.Transport
	lag    atomic.Bool   // only b takes entries
	term   atomic.Uint64 // a higher one deposes the leader
	offers atomic.Int32
}

func (*fakeVoters) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (*fakeVoters) RequestVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	a.Term, a.Granted = q.Term, true
	return nil
}

func (v *fakeVoters) AppendEntries(id raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if v.lag.Load() && id != "b" && len(q.Entries) > 0 {
		return errSilent
	}
	a.Term, a.Success = max(q.Term, v.term.Load()), true
	return nil
}

func (v *fakeVoters) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	v.offers.Add(1)
	return nil
}

// leadQuickly starts a Raft as the first of the voters. Its elections and transfers take a small part of a lease.
func (v *loneVoter) leadQuickly(voters string) *fakeVoters {
	const timeout = testLease / 20
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = raft.ServerID(voters[:1]), io.Discard
	config.HeartbeatTimeout, config.ElectionTimeout = timeout, timeout
	config.LeaderLeaseTimeout, config.CommitTimeout = timeout, timeout
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, wire := raft.NewInmemTransport(raft.ServerAddress(config.LocalID))
	peers := &fakeVoters{Transport: wire}
	require.NoError(v.t, raft.BootstrapCluster(config, log, log, snapshots, peers, configuration(voters)))
	r, err := raft.NewRaft(config, &raft.MockFSM{}, log, log, snapshots, peers)
	require.NoError(v.t, err)
	v.t.Cleanup(func() { require.NoError(v.t, r.Shutdown().Error()) })
	<-r.LeaderCh()
	synctest.Wait()
	v.running, v.options.Lease = &runningRaft{raft: r}, testLease
	return peers
}

func TestATransferIsRepeatedOnlyWithAllCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		lag    bool
		offers []int32 // in all, after each call
	}{"all is committed": {offers: []int32{1, 2}}, "voters lag": {lag: true, offers: []int32{1, 1}}} {
		asVoter(t, name, func(v *loneVoter) {
			peers := v.leadQuickly("abcd")
			peers.lag.Store(c.lag)
			v.raft().Apply(nil, 0)
			synctest.Wait()
			for _, want := range c.offers {
				time.AfterFunc(testLease/2, v.signal) // a change is no reason to ask again
				require.ErrorIs(v.t, v.Transfer(v.t.Context()), errNotHandedOver)
				assert.Equal(v.t, want, peers.offers.Load(), "offers")
			}
		})
	}
}

func TestATransferEndsWithTheLead(t *testing.T) {
	for name, end := range map[string]func(*loneVoter, *fakeVoters){
		"Raft is about to stop": func(v *loneVoter, _ *fakeVoters) { v.running = nil },
		"it leads no more":      func(v *loneVoter, _ *fakeVoters) { require.NoError(v.t, v.raft().Shutdown().Error()) },
		"it leads a later term": func(v *loneVoter, peers *fakeVoters) {
			peers.term.Store(v.Term() + 1)
			for leads := false; !leads; {
				leads = <-v.raft().LeaderCh()
			}
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			peers := v.leadQuickly("ab")
			result := make(chan error, 1)
			go func() { result <- v.Transfer(v.t.Context()) }()
			synctest.Wait()
			end(v, peers)
			v.signal()
			require.NoError(v.t, <-result)
			assert.Equal(v.t, 0, len(v.listeners), "listeners that are left")
		})
	}
	asVoter(t, "it never had the lead", func(v *loneVoter) {
		require.NoError(v.t, v.Transfer(v.t.Context()))
		assert.False(v.t, v.transferTerm.Load() == v.Term(), "counts as the first of its term")
		v.running = nil
		require.NoError(v.t, v.Transfer(v.t.Context()))
	})
}
