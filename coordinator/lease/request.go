package lease

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/protocol"
)

// requestState is the Holder's part of a request. It is read under one lock, because a later process number without
// Restarting ends a restart lease.
type requestState struct {
	process, askedAs                                       int64
	restarting, noLease, goesOn, leaving, readyForRestarts bool
}

// requestState returns the Holder's part of a request that is sent at the given time. The caller has the lock.
func (h *Holder) requestState(now time.Time) requestState {
	return requestState{
		process:          h.Process.Load(),
		askedAs:          h.restart.process,
		restarting:       h.held.reportsRestart(now) || h.restart.open || h.stopping,
		noLease:          !now.Before(h.held.ownUntil()),
		goesOn:           h.mapConfirmed(),
		leaving:          h.leaving,
		readyForRestarts: h.readyForRestarts(now),
	}
}

// mapConfirmed is GoesOn for callers that have the lock. A confirmation is void once the node learns that it runs from
// an old snapshot or image, because it may have released buckets since that was taken (V2).
func (h *Holder) mapConfirmed() bool {
	return !h.mapConfirmedAt.IsZero() && !h.Process.PassedSince(h.mapConfirmedAt)
}

// complete adds the holder's part to a request.
func (h *Holder) complete(r protocol.Renewal, s requestState) protocol.Renewal {
	if len(r.KnownRestarts) > 0 && !s.restarting {
		// The log may have a restart lease of an earlier life of this node. Only a higher number ends it (V4).
		h.Process.Pass(slices.Max(r.KnownRestarts))
	}
	if s.askedAs != 0 {
		r.KnownRestarts = append(r.KnownRestarts, s.askedAs) // a slow disk may keep that request out of the state
	}
	r.Process = s.process
	r.Restarting = s.restarting
	r.NoLease = s.noLease
	r.GoesOn = s.goesOn
	r.Leaving = s.leaving
	r.Covered = s.readyForRestarts
	return r
}

// request returns what the node reports to the leader at the given time.
func (h *Holder) request(now time.Time) protocol.Renewal {
	r := h.node.Renewal()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.complete(r, h.requestState(now))
}

// ask sends a request. If the leader remembers a later process of this node, a second request follows with a higher
// process number (V1).
func (h *Holder) ask(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	grant, err := h.leader.Renew(ctx, r)
	again := h.Process.Answered(r.Process, err)
	if again {
		h.RenewNow()
	}
	return grant, err
}
