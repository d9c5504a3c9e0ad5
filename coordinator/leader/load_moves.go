package leader

import (
	"context"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// balanceLoad moves buckets from busy nodes to idle ones: once for each survey, when there is
// nothing else to move.
func (l *Leader) balanceLoad(ctx context.Context, now time.Time) {
	m := &l.moves
	sv := l.loads.last.Load()
	st := l.store.State()
	if sv == nil || sv.term != l.term || sv.number == m.survey || st != m.settled || !st.Formed {
		return
	}
	budget := l.moveBudget(now, st)
	if !budget.Even {
		return
	}
	m.survey = sv.number
	queues := l.leases.runQueues()
	assign := cluster.Assign{Epoch: st.Epoch, Shares: map[string]map[string]cluster.Share{}}
	for _, name := range balancedByLoad(st) {
		if len(sv.load[name]) != st.Services[name].Map.Len() {
			continue
		}
		if moves, shares := plan.LoadMoves(st, name, sv.load[name], queues, budget); len(moves) > 0 {
			assign.Moves = append(assign.Moves, moves...)
			assign.Shares[name] = shares
		}
	}
	if len(assign.Moves) == 0 {
		return
	}
	l.log.Debug("moving buckets because of the load", "epoch", st.Epoch, "moves", assign.Moves)
	l.tryCommit(ctx, cluster.Command{Assign: &assign})
	m.limiter.SpendLoad(time.Now(), st, assign.Moves)
}

// runQueues are the lengths of the nodes' run queues.
func (t *leaseTable) runQueues() map[string]float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]float64{}
	for name, e := range t.nodes {
		all[name] = e.runQueue
	}
	return all
}
