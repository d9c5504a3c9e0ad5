package lease

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
)

// A lease is a grant of the leader. It counts from when its request was sent (P1).
type lease struct {
	until    time.Time
	mapIndex uint64 // the kernel needs a map of at least this index (P3)
	sent     time.Time
	// quorumEnds: restarts are about to take the quorum away. wantsRestartLease: some running node still lacks the
	// restart lease that it needs for that (P33).
	quorumEnds, wantsRestartLease bool
}

// hasMap reports whether the kernel's map, with the index applied, is good for the lease. changed is the index of the
// node's last death or return. A grant may be older than that death, which has given the node's buckets away.
func (l lease) hasMap(applied, changed uint64) bool { return max(l.mapIndex, changed) <= applied }

// leaseOf returns the lease of a grant whose request was sent at the given time.
func (h *Holder) leaseOf(sent time.Time, g protocol.Grant) lease {
	return lease{
		until: sent.Add(h.timing.HoldFor(h.timing.Lease)), mapIndex: g.Bound, sent: sent,
		quorumEnds: g.QuorumEnds, wantsRestartLease: g.Uncovered,
	}
}

// grants are what the leader has granted. They may come in any order.
type grants struct {
	// newest is the grant that ends last.
	newest lease
	// first is the first grant since the last claim began.
	first lease
	// waiting are not in the kernel yet, mostly because it lacks their map.
	waiting []lease
}

func (g *grants) add(l lease) {
	if g.first.until.IsZero() {
		g.first = l
	}
	if l.until.After(g.newest.until) {
		g.newest = l
	}
	g.waiting = append(g.waiting, l)
}

// dropUpTo forgets the waiting grants that do not last beyond a time.
func (g *grants) dropUpTo(end time.Time) {
	g.waiting = slices.DeleteFunc(g.waiting, func(l lease) bool { return !l.until.After(end) })
}

// take accepts a grant. It goes into the kernel at once if its map is there.
func (h *Holder) take(l lease) {
	may := h.mayInstallLease()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopping {
		return
	}
	now := time.Now()
	h.grants.add(l)
	h.grants.dropUpTo(now)
	if l.wantsRestartLease && !h.readyForRestarts(now) {
		protocol.Signal(h.restartLeaseWanted)
	}
	if h.predatesRollback(l) {
		h.RenewNow() // beside a clone, the number may jump again before the next heartbeat
	}
	if may && !h.claiming {
		h.install(h.node.Applied())
	}
}

// MapApplied says that the kernel has a newer map: a grant may have waited for it.
func (h *Holder) MapApplied(index uint64) {
	may := h.mayInstallLease()
	h.mu.Lock()
	defer h.mu.Unlock()
	if may && !h.claiming && !h.stopping {
		h.install(index)
	}
}

// install puts into the kernel the longest waiting lease whose map is there (P3). The newest grant may need a map that
// is still to come: then an older grant has to do. The caller has the lock.
func (h *Holder) install(applied uint64) {
	var longest lease
	changed := h.node.Changed()
	for _, l := range h.grants.waiting {
		if l.hasMap(applied, changed) && l.until.After(longest.until) && h.replaces(l) && !h.predatesRollback(l) {
			longest = l
		}
	}
	if longest.until.IsZero() {
		return
	}
	before := h.held.ownUntil()
	err := h.setLease(heldLease{source: granted, until: longest.until})
	h.trouble.Note(err)
	if err != nil {
		return
	}
	h.mapConfirmedAt = longest.sent
	h.margins.renewed(before, time.Now(), h.timing.HoldFor(h.timing.Lease))
	h.grants.dropUpTo(longest.until)
	if !time.Now().Before(before) {
		h.log.Info("lease gained: this node may serve clients")
		h.node.Announce()
		h.RenewNow() // the leader waits to hear that this node has a lease
	}
}

// predatesRollback reports whether a grant would start a lease, although the node has learnt since the request that it
// runs from a snapshot. Such a grant may rest on the snapshot's own Raft state (V2). A running lease is still renewed,
// because a clone makes the number of a healthy node jump, too (V3). The caller has the lock.
func (h *Holder) predatesRollback(l lease) bool {
	return !h.held.continues(time.Now()) && h.Process.PassedSince(l.sent)
}

// replaces reports whether a grant is to take the place of the lease in the kernel. The caller has the lock.
func (h *Holder) replaces(l lease) bool {
	if l.until.Before(h.held.restartUntil()) {
		// A short grant ends a restart lease only when that is safe. The first map of a process may take long, and the
		// next grant may need it. Without a quorum, no next grant comes at all (P33).
		quorumEnds := l.quorumEnds || h.grants.newest.quorumEnds
		requestedBefore := l.sent.Before(h.held.installedAt)
		return h.node.HasMap() && !quorumEnds && !requestedBefore
	}
	// Services that need a quorum are closed under a promised lease, so a shorter grant is better.
	endsPromises := h.held.source == promised && time.Until(l.until) > h.timing.Lease/2
	return l.until.After(h.held.ownUntil()) || endsPromises
}
