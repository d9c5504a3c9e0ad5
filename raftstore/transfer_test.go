package raftstore

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// idleVoters elect and follow any node, and never take the lead that it offers.
type idleVoters struct {
	raft.Transport
	lag    atomic.Bool   // only b takes entries
	term   atomic.Uint64 // a higher one deposes the leader
	offers atomic.Int32
}

func (*idleVoters) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (*idleVoters) RequestVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	a.Term, a.Granted = q.Term, true
	return nil
}

func (p *idleVoters) AppendEntries(id raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if p.lag.Load() && id != "b" && len(q.Entries) > 0 {
		return errSilent
	}
	a.Term, a.Success = max(q.Term, p.term.Load()), true
	return nil
}

func (p *idleVoters) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	p.offers.Add(1)
	return nil
}

// leadQuickly starts a Raft as the first of the voters. Its elections and transfers take a small part of a lease.
func (v *loneVoter) leadQuickly(voters string) *idleVoters {
	const timeout = testLease / 20
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = raft.ServerID(voters[:1]), io.Discard
	config.HeartbeatTimeout, config.ElectionTimeout = timeout, timeout
	config.LeaderLeaseTimeout, config.CommitTimeout = timeout, timeout
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, wire := raft.NewInmemTransport(raft.ServerAddress(config.LocalID))
	peers := &idleVoters{Transport: wire}
	v.wantError(raft.BootstrapCluster(config, log, log, snapshots, peers, configuration(voters)), nil)
	r, err := raft.NewRaft(config, &raft.MockFSM{}, log, log, snapshots, peers)
	v.wantError(err, nil)
	v.t.Cleanup(func() { v.wantError(r.Shutdown().Error(), nil) })
	<-r.LeaderCh()
	synctest.Wait()
	v.running, v.options.Lease = &runningRaft{raft: r}, testLease
	return peers
}

func TestATransferIsRepeatedOnlyWithAllCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		lag    bool
		offers []int32 // in all, after each call
	}{"all is committed": {false, []int32{1, 2}}, "voters lag": {true, []int32{1, 1}}} {
		asVoter(t, name, func(v *loneVoter) {
			peers := v.leadQuickly("abcd")
			peers.lag.Store(c.lag)
			v.raft().Apply(nil, 0)
			synctest.Wait()
			for _, want := range c.offers {
				time.AfterFunc(testLease/2, v.signal) // a change is no reason to ask again
				v.wantError(v.Transfer(v.t.Context()), errNotHandedOver)
				v.want("offers", peers.offers.Load(), want)
			}
		})
	}
}

func TestATransferEndsWithTheLead(t *testing.T) {
	for name, end := range map[string]func(*loneVoter, *idleVoters){
		"Raft is about to stop": func(v *loneVoter, _ *idleVoters) { v.running = nil },
		"it leads no more":      func(v *loneVoter, _ *idleVoters) { v.wantError(v.raft().Shutdown().Error(), nil) },
		"it leads a later term": func(v *loneVoter, peers *idleVoters) {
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
			v.wantError(<-result, nil)
			v.want("listeners that are left", len(v.listeners), 0)
		})
	}
	asVoter(t, "it never had the lead", func(v *loneVoter) {
		v.wantError(v.Transfer(v.t.Context()), nil)
		v.want("counts as the first of its term", v.transferTerm.Load() == v.Term(), false)
		v.running = nil
		v.wantError(v.Transfer(v.t.Context()), nil)
	})
}
