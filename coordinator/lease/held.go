package lease

import (
	"fmt"
	"time"
)

// A source says where a lease has come from.
type source int

const (
	none      source = iota
	inherited        // the previous process has left it in the kernel
	granted          // by the leader
	restart          // a long lease, which the leader has committed, so that the kernel serves without an agent
	promised         // by a majority of the voters, while there is no leader
	claimed          // by this node itself, because its peers are silent
)

// heldLease is the lease in the kernel, or the last one. Its methods read no clock.
type heldLease struct {
	source source
	// until is the end of the lease. It is zero if the lease was revoked.
	until time.Time
	// restartOpen says that the leader may still count a restart lease of this node. Requests repeat that, until the
	// lease expires, or a granted or promised one takes its place. A claim leaves it as it is.
	restartOpen bool
	// installedAt is when a restart lease went into the kernel. A grant that was requested earlier does not replace it.
	installedAt time.Time
	// promisedFrom is, for a promised lease, the end of the last lease from another source.
	promisedFrom time.Time
}

// runs reports whether the kernel serves clients.
func (l heldLease) runs(now time.Time) bool { return now.Before(l.until) }

// ownUntil is the end of the lease if this process has put it into the kernel, and zero otherwise.
func (l heldLease) ownUntil() time.Time {
	if l.source == inherited {
		return time.Time{}
	}
	return l.until
}

// restartUntil is the end of a restart lease, also of an inherited one. It is zero for any other lease.
func (l heldLease) restartUntil() time.Time {
	if !l.restartOpen || l.source == claimed {
		return time.Time{}
	}
	return l.until
}

// reportsRestart says whether requests tell of a restart lease. After its end they must not: a leader that grants nothing
// would wait for that lease again, from its election on (L6).
func (l heldLease) reportsRestart(now time.Time) bool {
	return l.restartOpen && (l.source == claimed || l.runs(now))
}

// continues reports whether a further lease would only prolong the running lease. The rest of an ordinary lease of the
// previous process does not count: that process has crashed, so the peer may be about to take over (S9).
func (l heldLease) continues(now time.Time) bool {
	return now.Before(l.ownUntil()) || now.Before(l.restartUntil())
}

// revoked returns the lease after its early end. The source stays, because services that were closed for a promised
// lease stay closed until another lease comes.
func (l heldLease) revoked() heldLease {
	return heldLease{source: l.source, promisedFrom: l.promisedFrom}
}

// setLease is the only function that changes the lease in the kernel. The caller has the lock.
func (h *Holder) setLease(next heldLease) (err error) {
	switch {
	case next.until.IsZero():
		err = h.kernel.EndLease()
	case next.source == restart && h.node.OfTwo():
		// If this process is suspended here, a peer may claim. A restart lease is so long that it would still be valid
		// when the process goes on. Extend fails then, because the old lease has ended (S2).
		err = h.kernel.Extend(next.until)
	default:
		err = h.kernel.Lease(next.until)
	}
	if err != nil {
		return err
	}
	h.held = next
	h.lossLogged = false
	return nil
}

// inherit reads the lease that the previous process has left. Only its length shows whether it is a restart lease.
func (h *Holder) inherit() error {
	left, err := h.kernel.LeaseLeft()
	if err != nil {
		return fmt.Errorf("read the kernel's lease: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held.ownUntil().IsZero() { // other parts of the agent start at the same time
		h.held = heldLease{source: inherited, until: time.Now().Add(left), restartOpen: left > h.timing.HoldFor(h.timing.Lease)}
	}
	return nil
}
