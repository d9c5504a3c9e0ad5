package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Forget takes a failed node out of the cluster for good. It waits until the node certainly has no lease, or ctx ends.
func (l *Leader) Forget(ctx context.Context, node string) error {
	for {
		err := l.withCommandTimeout(ctx, func(ctx context.Context) error { return l.forgetOnce(ctx, node) })
		later := errors.Is(err, protocol.ErrMayLive) || errors.Is(err, protocol.ErrNotReady) || errors.Is(err, cluster.ErrMapChanged)
		if !later || !protocol.Pause(ctx, l.timing.Renew) {
			return err
		}
	}
}

// forgetOnce declares the node dead once more, so that it is granted nothing while its last buckets are given away
// (P4), and commits.
func (l *Leader) forgetOnce(ctx context.Context, node string) error {
	lead := l.store.Leadership()
	if !lead.Self {
		return protocol.ErrNotLeader
	}
	st := l.store.State()
	n, known := st.Nodes[node]
	if !known {
		return fmt.Errorf("%w %q", cluster.ErrUnknownNode, node)
	}
	again, err := l.leases.declareDeadAgain(time.Now(), lead.Term, st, n)
	if err != nil {
		return fmt.Errorf("forget %s: %w", node, err)
	}
	_, err = l.submit(ctx, cluster.Command{Forget: &cluster.Forget{
		Node: node, Term: lead.Term, Epoch: st.Epoch, Moves: plan.AfterDeath(st, node),
	}})
	l.leases.endDeath(lead.Term, death{node, again}, st.Epoch, err)
	if err != nil {
		return err
	}
	l.log.Debug("node is forgotten", "node", node)
	if n.ServerID == "" {
		return nil // `earshot recover` has removed its Raft server already
	}
	if err := l.store.Expel(ctx, n.ServerID); err != nil {
		l.log.Debug("the forgotten node's server is removed later", "node", node, "error", err)
	}
	return nil
}

// stoppedError is the error for a node whose agent has stopped a moment ago: it may come back.
type stoppedError struct{}

func (stoppedError) Error() string {
	return "its agent has stopped, and the cluster still waits for it"
}

func (stoppedError) Is(target error) bool { return target == cluster.ErrRestarting }

// declareDeadAgain declares a failed node dead once more, before it is forgotten. again reports that an earlier attempt
// has an unknown outcome. It is safe to repeat that: all attempts name the same epoch, so at most one is carried out.
func (t *leaseTable) declareDeadAgain(now time.Time, term uint64, st *cluster.State, n cluster.Node) (again bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.leadsReady(term) {
		return false, protocol.ErrNotReady
	}
	e := t.entry(now, n)
	e.clearOutdated(st.Epoch)
	switch {
	case !n.Failed && n.Restarting():
		return false, stoppedError{}
	case !n.Failed:
		return false, cluster.ErrAlive
	case e.declaredDead && e.uncertainEpoch == st.Epoch:
		return true, nil
	case e.declaredDead:
		return false, errDeclaredDead
	case now.Before(e.until), now.Before(t.earliestDeath(n)):
		return false, protocol.ErrMayLive
	}
	e.declaredDead = true
	return false, nil
}
