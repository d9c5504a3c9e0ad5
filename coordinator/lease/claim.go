package lease

import (
	"errors"
	"time"

	"earshot/coordinator/protocol"
)

// One of two nodes may answer without a leader. Package survivor decides that. Meanwhile the leases
// of a leader wait.

// mayInstallLease reports whether a leader's lease may go into the kernel. While one runs, another may follow.
// Otherwise the other one of two nodes may answer in this one's place (rule S9). A pause after this
// does no harm, because the lease counts from before.
func (h *Holder) mayInstallLease() bool {
	h.mu.Lock()
	continues := h.held.continues(time.Now())
	h.mu.Unlock()
	return continues || h.node.MayBegin()
}

// Answers reports whether the kernel has a lease, also one that the process before has left.
func (h *Holder) Answers(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held.runs(now)
}

// errClaimEnds: the agent ends, or the claim has not begun.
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

// Claim lets the node answer until then without a leader.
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
	// The log has gone on while the kernel took the map, so all grants that still run may need a newer one. But the first
	// one shows that this map is good, and the next request says so (rule P3).
	applied := h.node.Applied()
	if h.grants.first.hasMap(applied, h.node.Changed()) {
		h.mapConfirmedAt = h.grants.first.sent
	}
	h.install(applied)
	h.RenewNow()
}

// OrdinaryLeaseEnd is the end of the last lease, or zero if that was a claim, or an ordinary lease of the process before.
func (h *Holder) OrdinaryLeaseEnd() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held.source == claimed {
		return time.Time{}
	}
	return protocol.Latest(h.held.ownUntil(), h.held.restartUntil())
}
