package lease

import (
	"time"

	"earshot/coordinator/status/metrics"
)

// margins measures how much time the renewals have to spare. The lock of the Holder guards it.
type margins struct {
	left         *metrics.Histogram // of the lease at each renewal, from 0 to 1
	losses       uint64
	withoutLease time.Duration
}

// renewed notes the renewal of a lease that ran until the given time.
func (m *margins) renewed(until, now time.Time, lease time.Duration) {
	if until.IsZero() {
		return // the first lease renews nothing
	}
	left := until.Sub(now)
	m.left.Add(min(max(left.Seconds()/lease.Seconds(), 0), 1))
	if left < 0 {
		m.losses++
		m.withoutLease -= left
	}
}

// Margins are what a node measures of its lease.
type Margins struct {
	// Left has the part of the lease that was left at each renewal, from 0 to 1.
	Left *metrics.Histogram
	// Losses is how often the lease ran out, and Silent how long the node was without one.
	Losses       uint64
	WithoutLease time.Duration
}

// Margins returns the measurements since the first lease of this process.
func (h *Holder) Margins(now time.Time) Margins {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := Margins{Left: h.margins.left, Losses: h.margins.losses, WithoutLease: h.margins.withoutLease}
	if !h.held.ownUntil().IsZero() && now.After(h.held.ownUntil()) && !h.stopping {
		all.Losses++
		all.WithoutLease += now.Sub(h.held.ownUntil())
	}
	return all
}
