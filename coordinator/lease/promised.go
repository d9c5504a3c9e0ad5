package lease

import (
	"time"

	"earshot/coordinator/protocol"
)

// Without a leader, the promises of a majority of the voters renew the lease (Q1). Package promise collects them.

// Ends returns the end of the newest grant, and the end of the lease in the kernel.
func (h *Holder) Ends() (grant, kernel time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.grants.newest.until, h.held.until
}

// Suspended reports whether the node lets its lease expire.
func (h *Holder) Suspended() bool { return h.suspended.Load() }

// GoesOn reports whether an earlier lease has confirmed the kernel's map. The node may then go on under that map,
// unless it has died since (P3).
func (h *Holder) GoesOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mapConfirmed()
}

// TakePromised puts a promised lease into the kernel. The lease counts from asked, the time of its request.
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

// PromisedFrom reports whether the last lease came by promises. from is the end of the last lease from another source.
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
