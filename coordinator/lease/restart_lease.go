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

// TakeRestartLease gets a restart lease and puts it into the kernel, which then serves while no agent runs. Ordinary
// leases go on until then, because the leader has to commit the restart lease first, which a busy disk may delay.
// Afterwards the Holder takes no further lease, which would shorten the restart lease.
func (h *Holder) TakeRestartLease(ctx context.Context) error {
	h.mu.Lock()
	has := time.Now().Before(h.held.restartUntil())
	h.mu.Unlock()
	if has { // the quorum may be gone, and a new restart lease is not worth a long wait
		short, cancel := context.WithTimeout(ctx, h.timing.Tick)
		defer cancel()
		renewedOrKept := h.restartLease(short, true) == nil || h.keepRestartLease()
		if renewedOrKept {
			return nil
		}
		// The quorum has just come back, and an ordinary lease has replaced the node's restart lease.
	}
	err := h.restartLease(ctx, true)
	hasNone := err != nil && !h.keepRestartLease()
	if hasNone {
		h.endRestart(ctx)
		return err
	}
	return nil
}

// endRestart reports to the leader that the node has no restart lease. The leader may have granted one, and would wait
// for its end.
func (h *Holder) endRestart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.timing.Lease)
	defer cancel()
	if _, err := h.ask(ctx, h.request(time.Now())); err != nil {
		h.log.Debug("cannot end the restart", "error", err)
	}
}

// keepRestartLease has the agent end under the restart lease that the node has. It returns false if there is none.
func (h *Holder) keepRestartLease() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !time.Now().Before(h.held.restartUntil()) {
		return false
	}
	h.held.source = restart // an inherited lease counts as this process's own
	h.stopping = true
	return true
}

// restartLease asks for a restart lease and installs it. ends says that the agent ends under it. Otherwise the agent
// goes on as if it had restarted at once, and ends the restart as a new process would.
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

// installRestartLease puts a restart lease into the kernel. The caller has the lock.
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

// errClaims refuses a restart lease, which must neither replace a claim nor run beside a peer's.
var errClaims = errors.New("this node or another one answers for all")

// errRestartOver says that the log has ended the restart lease before this node had its map. The leader has stopped
// waiting for that lease.
var errRestartOver = errors.New("the restart lease is over already")

// askForRestartLease asks until a leader grants a restart lease, and returns when that request was sent. If a leader
// fails after its commit, the next leader waits for the lease all the same. So the node must get the lease from that
// leader.
func (h *Holder) askForRestartLease(ctx context.Context) (protocol.Grant, time.Time, error) {
	for wait := h.timing.Tick; ; wait = min(2*wait, h.timing.RestartLease) { // slow disks need longer
		sent := time.Now()
		r := h.request(sent)
		// The leader must not refuse the request for lack of an ordinary lease.
		r.RestartLease, r.NoLease = h.timing.RestartLease, false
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
