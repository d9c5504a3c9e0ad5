package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/protocol"
)

// A restartRequest is the node's last request for a restart lease.
type restartRequest struct {
	open    bool  // it has no result yet
	process int64 // the process number in it
}

// TakeRestartLease gets a restart lease and puts it into the kernel, which then answers while no
// agent runs. Ordinary leases go on until it is there, because the leader has to commit it first,
// which a busy disk may delay. Later ones would shorten it, so none is taken any more.
func (h *Holder) TakeRestartLease(ctx context.Context) error {
	h.mu.Lock()
	has := time.Now().Before(h.held.restartUntil())
	h.mu.Unlock()
	if has { // the quorum may be gone, and a new one is not worth a long wait
		short, cancel := context.WithTimeout(ctx, h.timing.Tick)
		defer cancel()
		renewedOrKept := h.restartLease(short, true) == nil || h.keepRestartLease()
		if renewedOrKept {
			return nil
		}
		// The quorum has just come back, and an ordinary lease has replaced the one that the node had.
	}
	err := h.restartLease(ctx, true)
	hasNone := err != nil && !h.keepRestartLease()
	if hasNone {
		h.endRestart(ctx)
		return err
	}
	return nil
}

// endRestart tells the leader that the node has no restart lease. It may have granted one, and would wait for its end.
func (h *Holder) endRestart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.timing.Lease)
	defer cancel()
	if _, err := h.ask(ctx, h.request(time.Now())); err != nil {
		h.log.Debug("cannot end the restart", "error", err)
	}
}

// keepRestartLease has the agent end under the restart lease that the node has, if there is one.
func (h *Holder) keepRestartLease() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !time.Now().Before(h.held.restartUntil()) {
		return false
	}
	h.held.source = restart // an inherited one counts as this process' own
	h.stopping = true
	return true
}

// restartLease asks for a restart lease and installs it. ends: the agent ends under it. Otherwise the
// agent goes on as if it had restarted at once, and ends the restart as a new process would.
func (h *Holder) restartLease(ctx context.Context, ends bool) error {
	select {
	case h.askingForRestart <- struct{}{}:
		defer func() { <-h.askingForRestart }()
	case <-ctx.Done():
		return fmt.Errorf("ask for a restart lease: %w", ctx.Err())
	}
	h.mu.Lock()
	refused := h.claiming || h.stopping
	h.restart.open = !refused
	h.mu.Unlock()
	if refused {
		return errClaims
	}
	until, err := h.awaitRestartLease(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restart.open = false
	if h.stopping { // it has quit meanwhile
		return errClaims
	}
	if err == nil {
		err = h.installRestartLease(until)
	}
	h.stopping = ends && err == nil
	if !h.stopping {
		h.Process.Increment() // also after a failure: the log may have the lease all the same
	}
	return err
}

// awaitRestartLease returns the end of a restart lease that may go into the kernel.
func (h *Holder) awaitRestartLease(ctx context.Context) (until time.Time, err error) {
	grant, sent, err := h.askForRestartLease(ctx)
	if err != nil {
		return until, fmt.Errorf("ask for a restart lease: %w", err)
	}
	hasMap := protocol.Await(ctx, h.timing.Gather, func() bool { return h.node.Applied() >= grant.Bound })
	if !hasMap {
		return until, fmt.Errorf("wait for map %d: %w", grant.Bound, ctx.Err())
	}
	may := h.mayInstallLease()
	if !may {
		return until, errClaims
	}
	if !h.node.Restarting() {
		return until, errRestartOver
	}
	return sent.Add(h.timing.HoldFor(h.timing.RestartLease)), nil
}

// installRestartLease puts it into the kernel. The caller has the lock.
func (h *Holder) installRestartLease(until time.Time) error {
	if h.claiming {
		return errClaims
	}
	err := h.setLease(heldLease{source: restart, until: until, restartOpen: true})
	if err != nil {
		return fmt.Errorf("install a restart lease: %w", err)
	}
	h.held.installedAt = time.Now()
	return nil
}

// errClaims: a restart lease must not replace a claim.
var errClaims = errors.New("this node or another one answers for all")

// errRestartOver: the log has ended the restart lease before this node had its map. The leader no
// longer waits for it.
var errRestartOver = errors.New("the restart lease is over already")

// askForRestartLease asks until a leader grants it, and returns when that request was sent. If the
// leader fails after its commit, the next one waits for this node, which must therefore get the
// lease from it.
func (h *Holder) askForRestartLease(ctx context.Context) (protocol.Grant, time.Time, error) {
	for wait := h.timing.Tick; ; wait = min(2*wait, h.timing.RestartLease) { // slow disks need longer
		sent := time.Now()
		r := h.request(sent)
		r.RestartLease, r.NoLease = h.timing.RestartLease, false // it is not refused for lack of an ordinary one
		h.mu.Lock()
		h.restart.process = r.Process
		h.mu.Unlock()
		asking, cancel := context.WithTimeout(ctx, max(wait, h.timing.Tick))
		grant, err := h.ask(asking, r)
		cancel()
		done := err == nil || !protocol.Pause(ctx, h.timing.Renew)
		if done {
			return grant, sent, err
		}
	}
}
