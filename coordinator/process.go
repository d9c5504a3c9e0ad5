package coordinator

import (
	"context"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// saveProcess keeps each jump of the process number on disk, until ctx ends. The number jumps when peers remember a
// later process of this node (V1). Nothing waits for the write: it only spares the next process the same jump.
func (n *thisNode) saveProcess(ctx context.Context) error {
	logged := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.process.Passed:
		}
		if !logged {
			n.log.Warn(n.cfg.Node + " was restored from an image or a snapshot, or a clone of it has run")
			logged = true
		}
		n.confirmHistory(ctx)
		err := n.store.SaveProcess(n.process.Load())
		if err != nil {
			n.log.Debug("cannot save the process number", "error", err)
		}
	}
}

// doubtLeases is how long the only voter waits for its peer after such a jump. The peer's TCP may be blocked.
const doubtLeases = 4

// confirmHistory holds grants back until a peer has the same history. This process may come from a snapshot, and no
// other voter may be there to stop it (rule P40). It need not lead: the peer's newer term makes Raft step down, but
// grants go on in the old term.
func (n *thisNode) confirmHistory(ctx context.Context) {
	voters := cluster.Voters(n.store.Servers())
	alone := len(voters) == 1 && voters[0].ID == n.store.ServerID()
	if !alone || !n.holder.Granted() { // before the first grant, the leader compares anyway
		return
	}
	ctx, cancel := context.WithTimeout(ctx, doubtLeases*n.cfg.Timing.Lease)
	defer cancel()
	n.leader.HoldGrants(true)
	protocol.Await(ctx, n.cfg.Timing.Renew, func() bool { return n.store.SharesHistory(ctx) })
	n.leader.HoldGrants(false)
	n.holder.RenewNow()
}
