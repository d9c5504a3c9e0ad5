package switchover

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The log drops a former owner when that is declared dead, although its server may still be stopping. So the next
// active node asks it directly, and waits out the grace if it is silent (rule O9).

// A predecessor is the node that has to stop its server in one move. The zero value is none.
type predecessor struct {
	node    string
	movedAt uint64
}

// predecessor returns the one of a service's role. was is that of the last turn.
func (t turn) predecessor(service string, was predecessor) predecessor {
	lead := t.state.Lead(service)
	slot := lead.Map.At(0)
	switch {
	case lead.RoleBy != cluster.RoleByHook, lead.Grace <= 0, slot.Owner != t.node:
		return predecessor{}
	case len(slot.FormerOwners) > 0:
		return predecessor{slot.FormerOwners[0], slot.MovedAt}
	case t.state.Nodes[was.node].Changed > slot.MovedAt: // it has died since
		return was
	}
	return predecessor{}
}

// awaitPredecessor asks until the post waits for another one or none, the server has stopped, or the grace is over.
func (k *Controller) awaitPredecessor(ctx context.Context, service string, p *post, awaited predecessor) {
	ps := &k.posts
	heard := time.Now()
	for protocol.Pause(ctx, k.Timing.Renew) {
		lead := k.Applier.Served().Lead(service)
		stopped, err := k.askStopped(ctx, awaited.node, lead.Name)
		if err == nil {
			heard = time.Now()
		}
		over := stopped || time.Since(heard) >= lead.Grace+k.Timing.Lease
		ps.mu.Lock()
		if over {
			p.succeeded = awaited
		}
		waits := p.waitsFor(p.place) && p.predecessor == awaited
		ps.mu.Unlock()
		if !waits {
			k.Applier.Reapply()
			return
		}
	}
}

func (k *Controller) askStopped(ctx context.Context, node, service string) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, k.Timing.Lease/2)
	defer cancel()
	err = k.Peers.Call(ctx, k.Applier.Served().Nodes[node].Listen, protocol.PathServerStopped, service, &stopped)
	if errors.Is(err, protocol.ErrOldVersion) {
		return true, nil // only the log can tell
	}
	return stopped, err
}

// waitsFor reports whether the post must not open in that place. The caller holds the lock.
func (p *post) waitsFor(at place) bool {
	return at.predecessor != predecessor{} && at.predecessor != p.succeeded
}

// ServerStopped answers protocol.PathServerStopped.
func (n *Controller) ServerStopped(_ context.Context, service string) (bool, error) {
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.all[service]
	if p == nil || p.role.turn == 0 || p.role.active {
		return false, errNotStopping
	}
	return p.told == p.role || p.waived, nil
}

// errNotStopping counts as silence. A node that does not follow the map must not hold its successor up for ever.
var errNotStopping = errors.New("this node has not begun to stop its server")
