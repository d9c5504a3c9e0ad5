package lease

import (
	"time"

	"earshot/coordinator/protocol"
)

// Without a leader, the promises of a majority renew the lease (rule Q1). Package promise collects them.

// Ends returns the end of the newest grant, and that of the lease in the kernel.
func (h *Holder) Ends() (grant, kernel time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.grants.newest.until, h.held.until
}

// Suspended reports whether the node lets its lease expire.
func (h *Holder) Suspended() bool { return h.suspended.Load() }

// GoesOn reports whether the kernel's map is known to be good for a lease, unless the node has died since (rule P3).
func (h *Holder) GoesOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mapConfirmed()
}

// TakePromised puts the lease into the kernel for which the node has asked at that time.
func (h *Holder) TakePromised(asked time.Time) error {
	may := h.mayInstallLease()
	until := asked.Add(h.timing.HoldFor(h.timing.Lease))
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.held
	barred := h.claiming || h.stopping || h.suspended.Load()
	if !may || barred || !until.After(before.until) {
		return nil
	}
	next := heldLease{source: promised, until: until, promisedFrom: before.until}
	if before.source == promised {
		next.promisedFrom = before.promisedFrom
	}
	err := h.setLease(next)
	if err != nil {
		return err
	}
	h.mapConfirmedAt = asked
	h.margins.renewed(before.ownUntil(), time.Now(), h.timing.HoldFor(h.timing.Lease))
	if !before.runs(time.Now()) {
		h.node.Announce()
	}
	return nil
}

// PromisedFrom reports whether the last lease came by promises, and when the one before them ends.
func (h *Holder) PromisedFrom() (from time.Time, byPromises bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held.promisedFrom, h.held.source == promised
}

// noteOverdue signals if promises may soon be needed.
func (h *Holder) noteOverdue() {
	if grant, kernel := h.Ends(); min(time.Until(grant), time.Until(kernel)) < h.timing.Lease*3/5 {
		protocol.Signal(h.Overdue)
	}
}
