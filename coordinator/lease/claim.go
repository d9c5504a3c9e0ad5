package lease

import (
	"errors"
	"time"

	"earshot/coordinator/protocol"
)

// A node whose peers are gone may claim: it gives itself a lease, without a leader. Package survivor decides that.
// Meanwhile the grants of a leader wait, because the kernel has the claim's rules and no map.

// mayInstallLease reports whether a granted or promised lease may go into the kernel. Renewing a running lease is
// always safe. After a gap a peer may have taken over, so package survivor must agree (S9, L5). A stall after this call
// does no harm, because the lease counts from its request.
func (h *Holder) mayInstallLease() bool {
	h.mu.Lock()
	continues := h.held.continues(time.Now())
	h.mu.Unlock()
	return continues || h.node.MayBegin()
}

// HasLease reports whether the kernel has a lease, also one that the previous process has left.
func (h *Holder) HasLease(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held.runs(now)
}

// errClaimEnds refuses a claimed lease: the agent ends, or BeginClaim has not been called.
var errClaimEnds = errors.New("this node may not answer without a leader now")

// BeginClaim keeps a leader's leases out of the kernel until EndClaim. It does nothing, and returns
// false, if the node has a lease or its agent ends.
func (h *Holder) BeginClaim() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.stopping && !h.held.continues(time.Now()) {
		h.claiming = true
		h.mapConfirmedAt = time.Time{}
		h.grants.first = lease{}
	}
	return h.claiming
}

// Claim lets the node serve until then without a leader.
func (h *Holder) Claim(until time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.claiming || h.stopping {
		return errClaimEnds
	}
	before := h.held.ownUntil()
	err := h.setLease(heldLease{source: claimed, until: until, restartOpen: h.held.restartOpen})
	if err != nil {
		return err
	}
	if !time.Now().Before(before) {
		h.node.Announce()
	}
	return nil
}

// Revoke ends the lease at once.
func (h *Holder) Revoke() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := h.setLease(h.held.revoked())
	if err != nil {
		return err
	}
	h.grants.waiting = nil
	return nil
}

// Quit ends the lease at once, and takes no further one.
func (h *Holder) Quit() error {
	h.mu.Lock()
	h.stopping = true
	h.mu.Unlock()
	h.Suspend(true)
	return h.Revoke()
}

// GrantWaits reports whether a leader has granted a lease for a map up to the index.
func (h *Holder) GrantWaits(index uint64) bool { return h.GrantedUntil(index).After(time.Now()) }

// GrantedUntil returns the end of the longest of those leases, or zero.
func (h *Holder) GrantedUntil(index uint64) (until time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.grants.waiting {
		if l.mapIndex <= index {
			until = protocol.Latest(until, l.until)
		}
	}
	return until
}

// EndClaim lets a leader's leases into the kernel again. One that waits follows the claim at once.
func (h *Holder) EndClaim() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.claiming = false
	if h.stopping || !h.held.continues(time.Now()) {
		return
	}
	// The log has gone on while the kernel took the map, so all grants that still run may need a newer map. But the
	// first grant shows that the kernel's map is good, and the next request says so (P3).
	applied := h.node.Applied()
	if h.grants.first.hasMap(applied, h.node.Changed()) {
		h.mapConfirmedAt = h.grants.first.sent
	}
	h.install(applied)
	h.RenewNow()
}

// OrdinaryLeaseEnd returns the end of the last lease. It is zero if that lease was a claim, or an ordinary lease of the
// previous process.
func (h *Holder) OrdinaryLeaseEnd() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held.source == claimed {
		return time.Time{}
	}
	return protocol.Latest(h.held.ownUntil(), h.held.restartUntil())
}
