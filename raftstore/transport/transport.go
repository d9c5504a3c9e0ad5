package transport

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// idlePerNode is how many idle connections to a node are kept: a heartbeat, new entries and a
	// vote may be under way at once.
	idlePerNode = 3
	// snapshotRate is how many bytes of a snapshot a node must take within one CallTimeout. It is
	// low, because the time for a slow disk is included.
	snapshotRate = 4096
)

// ElectionTimeout is how long a candidate waits for votes before it tries again.
func ElectionTimeout(lease time.Duration) time.Duration { return lease / 3 }

// HeartbeatTimeout is the silence of a leader after which Raft looks for another, when it looks at the
// time: see pace.
func HeartbeatTimeout(lease time.Duration) time.Duration { return lease / 3 }

// Network carries Raft's calls. A call names its target as "server id@ip:port", and only the node with that server id
// may reply to it (P9).
type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	CloseStreams()
}

// Transport is the raft.Transport of a node. It repairs what hashicorp/raft v1.8.0 gets wrong:
//
//   - A call names the server id that it is meant for. Raft only uses the address, so a node with
//     an empty data directory would vote in place of the node that it was (rule P9).
//   - A heartbeat skips the queue to Raft's main goroutine only if it cannot change the term or
//     the role. Raft changes both while that goroutine waits in a select. If a late vote arrives
//     there next, the node becomes a second leader of the new term. If a proposal arrives, a
//     former leader writes an entry of the new term that the new leader does not have.
//   - New entries are sent again soon after a failure: see insist.
//   - Followers learn at once what is committed: see commitNotifier.
//   - A node votes for a candidate whose vote is news to it: see withKnownVoter.
//   - Two nodes do not disturb each other's election: see preVoteGuard and electionBackoff.
//   - An election has the time that slow disks need: see slowElection.
type Transport struct {
	Network
	retryPause time.Duration // before new entries are sent again
	queueLimit time.Duration // how long a call waits for Raft
	queue      chan raft.RPC // to Raft's main goroutine
	closed     chan struct{}
	forwarding sync.WaitGroup
	raft       atomic.Pointer[raft.Raft] // nil until Attach
	muted      atomic.Bool
	heartbeats Heartbeats // nil for a store alone
	approve    func(id, address string) error
	contacts   Contacts      // may be nil
	restored   func() uint64 // may be nil
	pace       pace

	moved     movedAddresses
	commits   commitNotifier
	preVotes  preVoteGuard
	elections electionBackoff
	slow      slowElection

	// gate is held while a heartbeat skips the queue. It is no mutex, because a heartbeat in the
	// middle of a change of role writes the term to the disk, and testing/synctest lets time pass
	// only while goroutines wait for channels.
	gate      chan struct{}
	heartbeat func(raft.RPC) // Raft's own handler
}

// NewTransport returns the transport for a Raft that is about to start. It takes over Raft's
// connections from the one before.
func (p *Port) NewTransport(log hclog.Logger) *Transport {
	stream := &raftStream{protocolListener: p.openRaft(), port: p}
	timeout := CallTimeout(p.options.Lease)
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:          log,
		Stream:          stream,
		MaxRPCsInFlight: 1, // no pipeline: its calls would bypass Mute, by which a leader resigns (P10)
		Timeout:         timeout,
	})
	network.TimeoutScale = snapshotRate
	return NewTransport(newRPCClient(network, stream, timeout), p.options.Lease)
}

// NewTransport returns the transport over a network.
func NewTransport(network Network, lease time.Duration) *Transport {
	t := &Transport{
		Network:    network,
		retryPause: lease / 12,
		queueLimit: CallTimeout(lease) / 2,
		queue:      make(chan raft.RPC),
		closed:     make(chan struct{}),
		preVotes:   newPreVoteGuard(lease),
		gate:       make(chan struct{}, 1),
		pace:       pace{lease: lease, election: ElectionTimeout(lease)},
	}
	t.commits.sender = t
	t.SetApproval(func(string, string) error { return nil })
	t.slow.lease = lease
	t.slow.timer = &t.pace
	t.SetWriteTime(func() time.Duration { return 0 })
	t.elections.first = ElectionTimeout(lease)
	t.elections.timer = t
	return t
}

// Start brings the calls of other nodes to Raft until Stop. For a store alone, h is nil.
func (t *Transport) Start(h Heartbeats) {
	t.heartbeats = h
	t.forwarding.Go(t.forward)
}

// SetApproval has Raft exchange no entries with a server for which the function returns an error. Call it before Start.
func (t *Transport) SetApproval(approve func(id, address string) error) { t.approve = approve }

// Attach must be called when Raft has started and RoleChanged is told of each change.
func (t *Transport) Attach(r *raft.Raft) {
	t.raft.Store(r)
	t.pace.attach(r)
}

// Elect begins an election, unless a leader has been heard.
func (t *Transport) Elect() { t.pace.elect() }

// Stop ends Raft, if there is one, and then the transport. Connections are closed first, because
// Raft waits for its calls until their timeout.
func (t *Transport) Stop(r *raft.Raft) {
	t.pace.stop()
	if r != nil {
		done := r.Shutdown()
		t.CloseStreams()
		_ = done.Error() // always nil; it waits
	}
	_ = t.Close() // always nil
	t.CloseStreams()
	close(t.closed)
	t.commits.stop()
	t.forwarding.Wait()
}

// Mute ends all calls to other nodes, until a leader has given up its role.
func (t *Transport) Mute() {
	t.muted.Store(true)
	if r := t.raft.Load(); r != nil && r.State() != raft.Leader {
		t.muted.Store(false)
	}
}

// Committed tells the followers that an entry is committed which this node proposed in the term.
func (t *Transport) Committed(term, index uint64) { t.commits.committed(term, index) }

// Copied reports whether another server has the log up to the index on its disk. Committed must have
// been called for the index.
func (t *Transport) Copied(index uint64) bool { return t.commits.copied(index) }

// LeaderElected must be called when Raft has found a leader.
func (t *Transport) LeaderElected() {
	t.elections.end()
	t.slow.end()
}

// RoleChanged must be called by Raft's main goroutine within each change of role. It returns when
// no heartbeat is under way that arrived under the old role.
func (t *Transport) RoleChanged(role raft.RaftState) {
	// A heartbeat itself can make a candidate a follower, while it holds the gate.
	if role != raft.Follower {
		t.enterGate()()
	}
	t.muted.Store(false)
	t.pace.changeRole(role)
}

// enterGate waits for the gate and returns what leaves it.
func (t *Transport) enterGate() (leave func()) {
	t.gate <- struct{}{}
	return func() { <-t.gate }
}

func (t *Transport) forward() {
	for {
		select {
		case call := <-t.Network.Consumer():
			switch q := call.Command.(type) {
			case *raft.InstallSnapshotRequest:
				t.forwarding.Go(func() { t.receiveSnapshot(call, q) })
				continue
			case *raft.RequestVoteRequest:
				t.elections.begin(q)
				t.slow.support(q.ID, true)
			case *raft.RequestPreVoteRequest:
				refused := t.elections.refuse(call) || t.slow.refuse(call) || t.preVotes.refuse(call)
				if !refused {
					t.answerPreVote(t.withKnownVoter(call), q.ID)
				}
				continue
			}
			t.enqueue(t.withKnownVoter(call))
		case <-t.closed:
			return
		}
	}
}

// errBusy is the reply to a call that Raft does not take in time.
var errBusy = errors.New("the node waits for its disk")

// enqueue gives a call to Raft's main goroutine. If that waits for the disk, the call fails before its sender
// gives up. Otherwise each retry would leave a connection and a goroutine here.
func (t *Transport) enqueue(call raft.RPC) {
	if q, ok := call.Command.(*raft.AppendEntriesRequest); ok {
		if err := t.approve(string(q.ID), string(q.Addr)); err != nil {
			call.Respond(nil, err)
			return
		}
		if t.restored != nil {
			call.Command = afterSnapshot(q, t.restored())
		}
	}
	limit := time.NewTimer(t.queueLimit)
	defer limit.Stop()
	select {
	case t.queue <- call:
	case <-limit.C:
		call.Respond(nil, errBusy)
	case <-t.closed:
		call.Respond(nil, raft.ErrTransportShutdown)
	}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.queue }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.heartbeat = handle
	t.Network.SetHeartbeatHandler(t.receiveHeartbeat)
}
