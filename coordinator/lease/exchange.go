package lease

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/protocol"
)

// exchange is the part of a Holder that renews the lease by Raft's heartbeats. Each heartbeat may bring the grant for
// the last request, and its reply may carry the next request. Separate requests are sent only if no grant comes in this
// way for a while.
type exchange struct {
	granted chan lease

	mu   sync.Mutex
	last protocol.Renewal // the last request
	sent time.Time        // when that request was made
}

// Exchange takes in what came with a heartbeat, and returns the next request if one is due. It never waits, because a
// leader that gets no replies steps down.
func (h *Holder) Exchange(g protocol.HeartbeatGrant) (r protocol.Renewal, due bool) {
	e := &h.exchange
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if g.Number > 0 && g.Number == e.last.Number && g.Process == e.last.Process {
		h.progress.Learn(g.Progress)
		select {
		case e.granted <- h.leaseOf(e.sent, g.Grant):
		default: // the kernel is slow; the next grant is newer
		}
	}
	if now.Sub(e.sent) < h.timing.Renew*3/4 || h.asksForNone() {
		return r, false
	}
	locked := h.mu.TryLock()
	if !locked {
		return r, false
	}
	state := h.requestState(now)
	isFirst := h.awaitsFirstLease(now)
	h.mu.Unlock()
	if isFirst && h.Unprepared() {
		return r, false
	}
	r = h.complete(h.node.Renewal(), state)
	e.last, e.sent = r, now
	return r, true
}

// takeGrants puts the leases into the kernel that heartbeats bring, until ctx ends.
func (h *Holder) takeGrants(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-h.exchange.granted:
			h.take(l)
			h.logLoss(time.Now()) // the kernel may lack the map for it
			h.noteOverdue()
			protocol.Signal(h.postponed)
			protocol.Signal(h.Renewed)
		}
	}
}
