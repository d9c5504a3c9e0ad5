package switchover

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The log drops a former owner that is declared dead, although its server may still be stopping. So the next active
// node asks it directly, and waits out the grace if it is silent (O9).

// A predecessor is the node that has to stop its server in one move. The zero value is none.
type predecessor struct {
	node    string
	movedAt uint64
}

// predecessor returns the node whose server must stop before this node opens a service. was is the result for the last
// ruleset.
func (in applyInput) predecessor(service string, was predecessor) predecessor {
	lead := in.state.Lead(service)
	slot := lead.Map.At(0)
	switch {
	case lead.RoleBy != cluster.RoleByHook, lead.Grace <= 0, slot.Owner != in.node:
		return predecessor{}
	case len(slot.FormerOwners) > 0:
		return predecessor{slot.FormerOwners[0], slot.MovedAt}
	case in.state.Nodes[was.node].Changed > slot.MovedAt: // the predecessor has died since the move
		return was
	}
	return predecessor{}
}

// awaitPredecessor asks the predecessor until its server has stopped, it has been silent for the grace and a lease, or
// the role no longer waits for it.
func (c *Controller) awaitPredecessor(ctx context.Context, service string, r *serviceRole, awaited predecessor) {
	table := &c.table
	heard := time.Now()
	for protocol.Pause(ctx, c.Timing.Renew) {
		lead := c.Applier.Served().Lead(service)
		stopped, err := c.askStopped(ctx, awaited.node, lead.Name)
		if err == nil {
			heard = time.Now()
		}
		over := stopped || time.Since(heard) >= lead.Grace+c.Timing.Lease
		table.mu.Lock()
		if over {
			r.waitedOut = awaited
		}
		waits := r.waitsFor(r.kernelState) && r.predecessor == awaited
		table.mu.Unlock()
		if !waits {
			c.Applier.Reapply()
			return
		}
	}
}

func (c *Controller) askStopped(ctx context.Context, node, service string) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timing.Lease/2)
	defer cancel()
	err = c.Peers.Call(ctx, c.Applier.Served().Nodes[node].Listen, protocol.PathServerStopped, service, &stopped)
	return stopped, err
}

// waitsFor reports whether a state has a predecessor that keeps the bucket closed. The caller holds the lock.
func (r *serviceRole) waitsFor(at kernelState) bool {
	return at.predecessor != predecessor{} && at.predecessor != r.waitedOut
}

// ServerStopped handles protocol.PathServerStopped: it reports whether the next active node may start.
func (c *Controller) ServerStopped(_ context.Context, service string) (bool, error) {
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	r := table.all[service]
	if r == nil || r.target.generation == 0 || r.target.active {
		return false, errNotStopping
	}
	return r.reached == r.target || r.stopWaived, nil
}

// errNotStopping counts as silence. A node that does not follow the map must not hold up the next active node for ever.
var errNotStopping = errors.New("this node has not begun to stop its server")
