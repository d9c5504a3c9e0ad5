package leader

import (
	"context"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// CheckMinNodes refuses `earshot out --min-nodes` if too few nodes would be left.
func CheckMinNodes(st *cluster.State, c protocol.FencedCommand) error {
	if c.Command.SetOut == nil || c.MinNodes == 0 {
		return nil
	}
	return plan.CheckMinNodes(st, c.Command.SetOut.Node, c.MinNodes)
}

// checkMinNodes judges by the whole log: an earlier `out` that has timed out may still be committed. The caller has
// passed the gate, so no other one comes in between.
func (l *Leader) checkMinNodes(ctx context.Context, c protocol.FencedCommand) error {
	if c.MinNodes == 0 {
		return nil
	}
	last := l.store.LastChange()
	if !protocol.Await(ctx, l.timing.Gather, func() bool { return l.store.State().Index >= last }) {
		return protocol.ErrNotLeader // the client asks again
	}
	return CheckMinNodes(l.store.State(), c)
}
