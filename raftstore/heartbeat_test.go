package raftstore

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/transport"
)

// lateVotesNetwork is a network with two other nodes that vote for this one. Their votes (not pre-votes)
// arrive when the test lets them.
type lateVotesNetwork struct {
	*raft.InmemTransport
	heartbeat func(raft.RPC)
	asked     chan uint64 // the term of an election
	votes     chan struct{}
}

func (n *lateVotesNetwork) SetHeartbeatHandler(handle func(raft.RPC)) { n.heartbeat = handle }
func (n *lateVotesNetwork) CloseStreams()                             {}

func (n *lateVotesNetwork) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	a.Term, a.Granted = q.Term, true
	return nil
}

func (n *lateVotesNetwork) RequestVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	select {
	case n.asked <- q.Term:
	default:
	}
	<-n.votes
	a.Term, a.Granted = q.Term, true
	return nil
}

func (n *lateVotesNetwork) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	return raft.ErrTransportShutdown
}

// The last vote for a candidate is late. The node that gave it has voted for another one in the
// next term, whose heartbeat arrives first. With hashicorp/raft v1.8.0 alone, the candidate becomes
// a second leader of that term.
func TestALateVoteMakesNoSecondLeaderOfATerm(t *testing.T) {
	t.Parallel()
	n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t))
	n.options.Lease = 4 * time.Second // an election lasts a second
	s, err := Open(n.options)
	require.NoError(t, err)
	defer s.Close()
	_, network := raft.NewInmemTransport("a")
	peers := &lateVotesNetwork{InmemTransport: network, asked: make(chan uint64, 1), votes: make(chan struct{})}
	e := &runningRaft{transport: transport.NewTransport(peers, n.options.Lease)}
	e.transport.Start(nil)
	servers := raft.Configuration{Servers: []raft.Server{
		{ID: raft.ServerID(s.ServerID()), Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"},
	}}
	first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)}
	require.NoError(t, s.logs.StoreLog(first))
	e.raft, err = raft.NewRaft(raftConfig(s.options, s.ServerID()), fsm{s}, s.logs, s.stable, s.disk.snapshots, e.transport)
	require.NoError(t, err)
	defer e.transport.Stop(e.raft)
	e.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		s.observe(e, o.Data)
		return false
	}))
	e.transport.Attach(e.raft)

	term := <-peers.asked
	answer := make(chan raft.RPCResponse, 1)
	peers.heartbeat(raft.RPC{
		Command: &raft.AppendEntriesRequest{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("c"), Addr: []byte("c"),
			Term: term + 1,
		},
		RespChan: answer,
	})
	<-answer
	require.Equal(t, term+1, e.raft.CurrentTerm(), "the term after a heartbeat")
	close(peers.votes)
	for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); time.Sleep(time.Millisecond) {
		require.NotEqual(t, raft.Leader, e.raft.State(), "term %d is c's", e.raft.CurrentTerm())
	}
}

// countingNetwork counts the calls.
type countingNetwork struct {
	transport.Network
	sent int
}

func (n *countingNetwork) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	n.sent++
	return nil
}

func (n *countingNetwork) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	n.sent++
	return nil
}

func (n *countingNetwork) RequestVote(raft.ServerID, raft.ServerAddress, *raft.RequestVoteRequest, *raft.RequestVoteResponse) error {
	n.sent++
	return nil
}

func (n *countingNetwork) RequestPreVote(raft.ServerID, raft.ServerAddress, *raft.RequestPreVoteRequest, *raft.RequestPreVoteResponse) error {
	n.sent++
	return nil
}

func (n *countingNetwork) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	n.sent++
	return nil
}

// After Resign nothing is sent, whatever Raft does (rule P10).
func TestResignedLeaderSendsNothing(t *testing.T) {
	network := &countingNetwork{}
	tr := transport.NewTransport(network, time.Second)
	s := &Store{running: &runningRaft{transport: tr}}
	all := func() (errs []error) {
		errs = append(errs, tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{}, nil))
		errs = append(errs, tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{}))
		errs = append(errs, tr.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{}, nil, nil))
		errs = append(errs, tr.RequestVote("b", "b", &raft.RequestVoteRequest{}, nil), tr.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}))
		return append(errs, tr.TimeoutNow("b", "b", nil, nil))
	}
	if err := errors.Join(all()...); err != nil || network.sent != 6 {
		t.Fatalf("%d of 6 calls are sent: %v", network.sent, err)
	}
	s.Resign()
	for i, err := range all() {
		assert.Error(t, err, "call %d: sent by one that has resigned", i)
	}
	assert.EqualValues(t, 6, network.sent, "a leader that has resigned sends no more calls")
}
