package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/protocol"
)

// TakeRestartLease gets a restart lease and puts it into the kernel, which then answers while no
// agent runs. Ordinary leases go on until it is there, because the leader has to commit it first,
// which a busy disk may delay. Later ones would shorten it, so none is taken any more.
func (h *Holder) TakeRestartLease(ctx context.Context) error {
	if h.claims() {
		return errClaims
	}
	grant, sent, err := h.askForRestartLease(ctx)
	if err != nil {
		return fmt.Errorf("ask for a restart lease: %w", err)
	}
	if !protocol.Await(ctx, h.timing.Gather, func() bool { return h.node.Applied() >= grant.Bound }) {
		return fmt.Errorf("wait for map %d: %w", grant.Bound, ctx.Err())
	}
	if !h.mayHave() {
		return errClaims
	}
	if !h.node.Restarting() {
		return errRestartOver
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	until, install := sent.Add(h.timing.HoldFor(h.timing.RestartLease)), h.kernel.Lease
	if h.node.OfTwo() {
		// If this process is stopped here, the other node may claim. A restart lease is so long that it
		// would still run when the process goes on.
		install = h.kernel.Extend
	}
	if err := install(until); err != nil {
		return fmt.Errorf("install a restart lease: %w", err)
	}
	h.until, h.stopping = until, true
	return nil
}

// errClaims: a restart lease must not replace a claim.
var errClaims = errors.New("this node or another one answers for all")

// errRestartOver: the log has ended the restart lease before this node had its map. The leader no
// longer waits for it.
var errRestartOver = errors.New("the restart lease is over already")

func (h *Holder) claims() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.claiming
}

// askForRestartLease asks until a leader grants it, and returns when that request was sent. If the
// leader fails after its commit, the next one waits for this node, which must therefore get the
// lease from it.
func (h *Holder) askForRestartLease(ctx context.Context) (protocol.Grant, time.Time, error) {
	for wait := h.timing.Tick; ; wait = min(2*wait, h.timing.RestartLease) { // slow disks need longer
		sent := time.Now()
		r := h.node.Renewal()
		r.RestartLease = h.timing.RestartLease
		asking, cancel := context.WithTimeout(ctx, max(wait, h.timing.Tick))
		grant, err := h.leader.Renew(asking, r)
		cancel()
		if err == nil || !protocol.Pause(ctx, h.timing.Renew) {
			return grant, sent, err
		}
	}
}
