package lease

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
)

// When restarts take the quorum away, nobody renews the leases of the nodes that keep running. So these nodes take a
// restart lease, too, and the last agent that leaves waits for that (P33).

// readyForRestarts reports whether the node needs no further restart lease. Either it never takes one, or it has most
// of one left and knows that it must keep it. The caller has the lock.
func (h *Holder) readyForRestarts(now time.Time) bool {
	takesNone := h.timing.RestartLease <= h.timing.Lease || h.stopping
	hasMostOfOne := h.held.restartUntil().Sub(now) > h.timing.RestartLease*3/4
	return takesNone || hasMostOfOne && h.grants.newest.quorumEnds
}

// restartLeaseWait is how long an agent that leaves waits for the restart leases of the other nodes.
func (h *Holder) restartLeaseWait() time.Duration { return max(4*h.timing.Lease, time.Second) }

// takeWantedRestartLeases takes a restart lease whenever the leader asks for that, until ctx ends.
func (h *Holder) takeWantedRestartLeases(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.restartLeaseWanted:
			h.takeWantedRestartLease(ctx)
		}
	}
}

func (h *Holder) takeWantedRestartLease(ctx context.Context) {
	h.mu.Lock()
	needless := h.readyForRestarts(time.Now()) || h.leaving
	h.mu.Unlock()
	takes := !needless && h.mayInstallLease()
	if !takes { // the next grant asks again
		return
	}
	ctx, cancel := context.WithTimeout(ctx, h.restartLeaseWait())
	defer cancel()
	if err := h.restartLease(ctx, false); err != nil {
		h.log.Warn("too many agents restart for a quorum: this node may stop serving until they are back", "error", err)
		return
	}
	h.log.Info("too many agents restart for a quorum: this node keeps serving", "for", h.timing.RestartLease)
	h.RenewNow()
}

// Depart reports to the leader that this agent ends. If the quorum ends with it, Depart waits until the other nodes
// have restart leases. It gives up soon if no leader replies.
func (h *Holder) Depart(ctx context.Context) {
	h.mu.Lock()
	h.leaving = true
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, h.restartLeaseWait())
	defer cancel()
	answered := time.Now()
	protocol.Await(ctx, h.timing.Renew/2, func() bool {
		asking, cancel := context.WithTimeout(ctx, h.timing.Lease)
		defer cancel()
		grant, err := h.ask(asking, h.request(time.Now()))
		if err != nil {
			return time.Since(answered) > h.timing.Tick
		}
		answered = time.Now()
		return !grant.Uncovered // no running node lacks a restart lease that it needs
	})
}
