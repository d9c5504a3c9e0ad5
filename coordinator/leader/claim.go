package leader

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// errClaims refuses a lease to a node that answers for all until the log gives it all buckets.
var errClaims = errors.New("the node has taken over all buckets without a leader: its claim is being committed")

// enterClaim has the log follow the one of two nodes that answers for all without a leader. Its
// buckets then return by ordinary moves (rule S12). It reports whether there is such a node: nothing
// else is decided meanwhile. If this node answers clients, the other one will yield.
func (l *Leader) enterClaim(ctx context.Context) bool {
	claimant := l.node.Claimant()
	if claimant == "" || claimant != l.quorum.node && l.node.Answers() {
		return false
	}
	for {
		c, needed := plan.EnterClaim(l.store.State(), claimant, l.term)
		if !needed {
			return true
		}
		l.disturbed = time.Now()
		l.log.Warn("committing the claim of a node that has taken over all buckets", "node", claimant)
		if err := l.commit(ctx, c); err != nil {
			l.log.Debug("claim not entered", "error", err)
			return true
		}
	}
}

// giveBack undoes the moves of a death that cost no client anything yet, when the other one of two nodes is back
// (rule S19). It reports whether that is under way: no other move is planned meanwhile.
func (l *Leader) giveBack(ctx context.Context) bool {
	before := l.node.Owed()
	if before == nil {
		return false
	}
	st := l.store.State()
	other := st.Other(l.quorum.node).Name
	if moves := plan.GiveBack(before, st, other); len(moves) > 0 {
		l.log.Info("neither node has reached a client while they were apart: the peer gets its buckets back", "node", other)
		l.try(ctx, cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
	}
	return true
}
