package server

import (
	"context"
	"maps"
	"slices"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// For a moment after an agent's start, the state still has its node as restarting, failed or unchecked. A command
// waits if nothing else is in its way. Any other refusal comes at once.

// awaitStarts waits while a command is refused only because of agents that have just started. It reports whether
// the state accepts the command.
func (s *Server) awaitStarts(ctx context.Context, accepts func(*cluster.State) bool) bool {
	for {
		st := s.Store.State()
		if accepts(st) {
			return true
		}
		pending := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
			return started(st, st.Nodes[name]).Equal(st.Nodes[name])
		})
		if !accepts(withStarted(st, pending)) {
			return false
		}
		running := slices.Collect(maps.Keys(s.runningAgents(ctx, st, pending)))
		if !accepts(withStarted(st, running)) {
			return false
		}
		changed := protocol.Await(ctx, pollPause, func() bool { return s.Store.State().Epoch != st.Epoch })
		if !changed {
			return false
		}
	}
}

// withStarted returns the state after the named nodes have started well.
func withStarted(st *cluster.State, names []string) *cluster.State {
	next := *st
	next.Nodes = maps.Clone(st.Nodes)
	for _, name := range names {
		next.Nodes[name] = started(st, st.Nodes[name])
	}
	return &next
}

// someMAC stands for a MAC that a node has yet to report.
const someMAC = "02:00:00:00:00:00"

// started returns a node as it is when its agent has reported everything, and its first checks have passed.
func started(st *cluster.State, n cluster.Node) cluster.Node {
	n.Failed = false
	n.RestartLease = 0
	n.NotReady = maps.Clone(n.NotReady)
	for name, v := range st.Services {
		why := n.Cause(name)
		if why == cause.AwaitsCheck || why == cause.Unchecked || why.Row().Planned {
			delete(n.NotReady, name)
		}
		if v.LacksMAC(n) {
			macs := map[string]string{v.Address.Addr().String(): someMAC}
			maps.Copy(macs, n.MACs)
			n.MACs = macs
		}
	}
	return n
}
