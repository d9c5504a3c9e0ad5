package coordinator

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A node that was brought in without a quorum has the next leader commit that `earshot in` (S24). It sends the
// operator's ordinary command.

var errInSettled = errors.New("the log has a later command for this node")

// commitPendingIn proposes a saved `earshot in` whenever there is one, until ctx ends.
func (n *thisNode) commitPendingIn(ctx context.Context) error {
	changed, cancel := n.store.Changed()
	defer cancel()
	for wasPending := false; ; {
		var retry <-chan time.Time
		pending := n.store.PendingIn()
		if pending {
			n.proposeIn(ctx)
			retry = time.After(n.cfg.Timing.Renew)
		}
		if wasPending && !pending {
			n.logSettledIn()
		}
		wasPending = pending
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

func (n *thisNode) proposeIn(ctx context.Context) {
	lead := n.store.Leadership()
	if !lead.Self && lead.Addr == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	in := cluster.Command{SetOut: &cluster.SetOut{Node: n.cfg.Node}}
	err := n.client.ExecuteIf(ctx, protocol.FencedCommand{Command: in}, n.stillPending)
	if err != nil {
		n.log.Debug("`earshot in` not committed", "error", err)
	}
}

// stillPending makes sure that no leader has taken this node out meanwhile.
func (n *thisNode) stillPending(ctx context.Context) error {
	err := n.store.AwaitLeadersLog(ctx)
	if err == nil && !n.store.PendingIn() {
		return errInSettled
	}
	return err
}

func (n *thisNode) logSettledIn() {
	if n.store.Newest().Nodes[n.cfg.Node].Out {
		n.log.Warn(n.cfg.Node + " is out again, because it may have missed an `earshot out`: run `earshot in` if it is to serve")
		return
	}
	n.log.Info("the cluster has recorded that " + n.cfg.Node + " is in")
}

// withPendingIn returns a state in which this node is in, if it has saved an `earshot in` that the log lacks.
func (n *thisNode) withPendingIn(st *cluster.State) *cluster.State {
	if n.survivor.CountsAsIn() {
		return st.WithIn(n.cfg.Node)
	}
	return st
}
