package lease

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"earshot/coordinator/protocol"
)

// renewalsAtOnce is how many requests to one leader may be open. A late reply is still worth something, but more
// requests would make a slow leader slower.
const renewalsAtOnce = 2

// Run renews the lease until ctx ends. It sends requests of its own only while heartbeats bring no grants.
func (h *Holder) Run(ctx context.Context) error {
	err := h.inherit()
	if err != nil {
		return err
	}
	open := make(chan struct{}, renewalsAtOnce)
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() { h.sendNews(ctx) })
	asking.Go(func() { h.takeGrants(ctx) })
	asking.Go(func() { h.takeWantedRestartLeases(ctx) })
	wait := h.timing.Renew
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.postponed:
			wait = 2 * h.timing.Renew
			continue
		// A new timer each time: the process would wake up for a timer that was only put off.
		case <-time.After(wait):
			h.logLoss(time.Now())
			h.noteOverdue()
		case <-h.newLeader:
			// Requests that the former leader has not answered do not count.
			open = make(chan struct{}, renewalsAtOnce)
		}
		wait = h.timing.Renew
		turn := open
		select {
		case turn <- struct{}{}:
			asking.Go(func() {
				defer func() { <-turn }()
				h.renew(ctx)
			})
		default:
		}
	}
}

// sendNews sends a request whenever there is news, until ctx ends. Only one such request is open at a time. News that
// arrives meanwhile goes into the next request, so that a busy leader does not get a request per node and log entry.
func (h *Holder) sendNews(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.news:
			h.renew(ctx)
		}
	}
}

// RenewNow sends a request before its time, because there is news for the leader.
func (h *Holder) RenewNow() { protocol.Signal(h.news) }

// Suspend stops or resumes the renewals. A node that leaves the cluster lets its lease expire.
func (h *Holder) Suspend(suspend bool) { h.suspended.Store(suspend) }

// asksForNone reports that the node is to ask for no ordinary lease at present.
func (h *Holder) asksForNone() bool { return h.suspended.Load() || h.Abstains != nil && h.Abstains() }

// awaitsFirstLease reports that the node has no lease to lose, so that it can wait while it is Unprepared. The caller
// holds the lock.
func (h *Holder) awaitsFirstLease(now time.Time) bool {
	return h.Unprepared != nil && h.held.ownUntil().IsZero() && !h.held.runs(now)
}

// renew sends one request. It waits for the grant only as long as that would still last until the next renewal.
func (h *Holder) renew(ctx context.Context) {
	h.mu.Lock()
	isFirst := h.awaitsFirstLease(time.Now())
	h.mu.Unlock()
	if h.asksForNone() || isFirst && h.Unprepared() {
		return
	}
	lasts := h.timing.HoldFor(h.timing.Lease)
	ctx, cancel := context.WithTimeout(ctx, lasts-h.timing.Renew)
	defer cancel()
	sent := time.Now() // the lease counts from here (P1)
	grant, err := h.ask(ctx, h.request(sent))
	if err != nil {
		isNew := h.trouble.Note(err)
		if isNew {
			h.log.Debug("lease not renewed", "error", err)
		}
		return
	}
	h.progress.Learn(grant.Progress)
	h.take(h.leaseOf(sent, grant))
}

// LogLost is what an agent logs when its node's lease ran out. Test tools search the logs for it.
const LogLost = "lease lost: this node stops answering"

// logLoss writes once to the log that the lease has run out, and why.
func (h *Holder) logLoss(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ranOut := !h.held.ownUntil().IsZero() && !h.held.runs(now)
	intended := h.stopping || h.suspended.Load()
	if !ranOut || intended || h.lossLogged {
		return
	}
	h.lossLogged = true
	log := h.log
	if h.held.source == promised {
		log = log.With("served_by", "promises")
	}
	if applied := h.node.Applied(); applied < h.grants.newest.mapIndex {
		log.Warn(LogLost, "error", "its nftables rules were not updated in time")
		return
	}
	log.Warn(LogLost, "error", cmp.Or(h.trouble.Err(), errors.New("no renewal came in time")))
}
