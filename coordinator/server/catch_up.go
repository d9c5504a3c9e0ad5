package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The status is the leader's, but a command begins with this node's own state. That state lags after a start, so the
// command waits for it. If the wait ends in vain, the command goes on, and its own error says what is wrong.

const (
	// startTime is how long after its start an agent expects a leader at any moment.
	startTime = 10 * time.Second
	// contactTimeout is how long a command waits for an agent that may be down.
	contactTimeout = time.Second
	// pollPause is the time between two looks at what a command waits for.
	pollPause = 50 * time.Millisecond
)

// errNewLeader means that the leader answers, and may not have applied its whole log yet.
var errNewLeader = errors.New("the leader has granted no lease yet")

// catchUp waits until this node's state has all that the leader's had when it was called.
func (s *Server) catchUp(ctx context.Context) {
	s.catchUpDespite(ctx, func(error) bool { return true })
}

// knownState is the state for a diagnosis, which must be quick on a node that is cut off. So it waits for no election.
// Without a leader it goes by the whole log, as the status does: an agent that starts does not know what is committed.
func (s *Server) knownState(ctx context.Context) *cluster.State {
	answered := s.catchUpDespite(ctx, func(err error) bool { return errors.Is(err, errNewLeader) })
	if !answered {
		return s.Store.Newest()
	}
	return s.Store.State()
}

// catchUpDespite reports whether a leader has answered. An agent that starts asks again after a transient error.
func (s *Server) catchUpDespite(ctx context.Context, transient func(error) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	epoch, err := s.leaderEpoch(ctx)
	for err != nil && transient(err) && s.starting() && protocol.Pause(ctx, pollPause) {
		epoch, err = s.leaderEpoch(ctx)
	}
	if err != nil {
		return false
	}
	protocol.Await(ctx, pollPause, func() bool {
		st := s.Store.State()
		return st.Epoch >= epoch && !s.joining(st)
	})
	return true
}

// leaderEpoch asks for the status, because leaders of all releases answer that.
func (s *Server) leaderEpoch(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*contactTimeout)
	defer cancel()
	var status api.Status
	err := s.Client.Ask(ctx, protocol.PathStatus, protocol.StatusRequest{NoFlows: true}, &status, func() error {
		status = s.reporterFor(true).LeaderStatus(ctx)
		return nil
	})
	// A new leader grants no lease before it has applied its whole log (rule P3).
	hasGranted := slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Alive })
	if err == nil && !hasGranted {
		return 0, errNewLeader
	}
	return status.Cluster.Epoch, err
}

// starting reports whether this agent has just started.
func (s *Server) starting() bool {
	began := s.began.Load()
	return began != nil && time.Since(*began) < startTime
}

// joining reports whether this node, or the first services of a new cluster, are about to enter the state.
func (s *Server) joining(st *cluster.State) bool {
	_, member := st.Nodes[s.Node]
	file := s.File()
	proposes := len(file.Services)+len(file.Initial) > 0 && len(st.Services)+len(st.Removed) == 0
	return s.starting() && (!member || proposes)
}

// awaitVersions waits until the state has the format that each running agent reads. An agent reports that a moment
// after its start. The formats decide which keys are refused.
func (s *Server) awaitVersions(ctx context.Context) {
	st := s.Store.State()
	asked := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		n := st.Nodes[name]
		return n.Failed && max(n.Reads, cluster.BaseFormat) >= cluster.NewestFormat // it holds nothing back, and would cost a timeout
	})
	for name, reads := range s.runningAgents(ctx, st, asked) {
		protocol.Await(ctx, pollPause, func() bool { return s.Store.State().Nodes[name].Reads == reads })
	}
}

// runningAgents returns the named nodes whose agents answer, each with the format that it reads.
func (s *Server) runningAgents(ctx context.Context, st *cluster.State, names []string) map[string]int {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	ask := func(name string) (int, error) { return s.Store.Reads(ctx, st.Nodes[name]) }
	running := map[string]int{}
	for _, reply := range protocol.AskAll(ctx, names, ask) {
		if reply.Err == nil {
			running[reply.Node] = reply.Answer
		}
	}
	return running
}

// runs reports whether a node's agent answers.
func (s *Server) runs(ctx context.Context, st *cluster.State, name string) bool {
	return len(s.runningAgents(ctx, st, []string{name})) > 0
}
