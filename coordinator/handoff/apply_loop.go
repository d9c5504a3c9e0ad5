package handoff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/handoff/switchover"
	"earshot/nft/spec"
)

const (
	// applyRetry is the wait after an attempt that failed. It doubles with each further failure, up to longestRetry, or to
	// ten times as long as an attempt takes.
	applyRetry   = 200 * time.Millisecond
	longestRetry = 2 * time.Second
	// compareEvery is the time between two comparisons of the kernel's tables with the map. The kernel does not report
	// every change by another program.
	compareEvery = 10 * time.Second
	// comparePostponed is how long a comparison may wait while the maps of many services keep coming.
	comparePostponed = time.Minute
	// unsupportedRetry is the time between two attempts at a service that the kernel has refused. The kernel reports
	// changes of links, but not of addresses and settings.
	unsupportedRetry = time.Second
)

// run applies maps until ctx ends. It calls ready after the first success.
func (a *applier) run(ctx context.Context, ready func()) error {
	if err := a.start(); err != nil {
		return err
	}
	changed, cancel := a.Store.Changed()
	defer cancel()
	due := time.NewTimer(0)
	defer due.Stop()
	again := time.NewTicker(unsupportedRetry)
	defer again.Stop()
	compare := time.NewTicker(compareEvery)
	defer compare.Stop()
	drifted, compared := false, time.Now()
	var failedAt time.Time     // when the pause last grew
	var retry <-chan time.Time // nil while every service can be served
	for {
		var asked claim
		progress := a.Board.Changed
		if a.pause > applyRetry { // it comes with each renewal
			progress = nil
		}
		switch {
		case len(a.unsupported) == 0:
			retry = nil
		case retry == nil:
			again.Reset(unsupportedRetry)
			retry = again.C
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-progress:
		case <-a.drains.ends.added:
		case <-a.moved:
		case <-a.guard.changed:
			a.inSync = false
		case <-a.Successor.Changed:
			a.inSync = false
		case <-due.C:
		case <-retry:
			a.resync()
		case <-a.drifted:
			a.inSync = false
			drifted = true
		case <-compare.C:
			// It may take a lease to read the rules of many services, and the next map of a failover would wait.
			if len(a.last.Services) > fewServices && time.Since(a.moveWritten) < compareEvery/2 && time.Since(compared) < comparePostponed {
				continue
			}
			compared = time.Now()
			a.resync()
		case asked = <-a.claims:
			if a.claimed == nil {
				a.claimedAt = time.Now()
			} else {
				a.drains.ends.revoke() // the ends that were decided during the claim
			}
			a.claimed = asked.state
			a.inSync = false
			a.graces.setClaim(asked.state)
		}
		began := time.Now()
		err := a.apply()
		if asked.done != nil {
			asked.done <- err
		}
		a.note(err)
		if err == nil || began.Sub(failedAt) >= a.pause { // an attempt that an event has brought forward doubles nothing
			a.pause, failedAt = nextPause(a.pause, time.Since(began), err), began
		}
		a.Readiness.SetUnreachable(a.unreachable())
		if wait := a.untilNext(began, err); wait > 0 {
			due.Reset(wait)
		}
		if err != nil || !a.inSync {
			continue
		}
		ready()
		if drifted || a.regained {
			drifted, a.regained = false, false
			a.announceAgain()
		}
	}
}

// start reads what an earlier process of this agent left in the kernel.
func (a *applier) start() error {
	index, found, err := a.Kernel.MapIndex()
	if err != nil {
		return fmt.Errorf("read the kernel's map: %w", err)
	}
	left, err := a.Kernel.LeaseLeft()
	if err != nil {
		return fmt.Errorf("read the kernel's lease: %w", err)
	}
	if found && index == 0 { // a claim
		a.graces.accepted()
		a.claimedLog = a.Store.LastCommand()
		if err := a.roles.InheritClaim(); err != nil {
			return fmt.Errorf("read the kernel's claim: %w", err)
		}
	}
	a.progress.applied.Store(index)
	a.opened.index = index
	a.opened.hadLease = left > 0
	a.Readiness.SetAnswering(index > 0 && left > 0)
	return nil
}

// untilNext returns when to apply again even without a wake-up; 0 for never. began is the start of the last attempt.
func (a *applier) untilNext(began time.Time, err error) time.Duration {
	var wait time.Duration
	if next := a.newBuckets.next(began); !next.IsZero() {
		wait = max(time.Until(next), time.Nanosecond)
	}
	if a.claimed != nil && slices.ContainsFunc(a.last.Services, func(s spec.Service) bool { return s.Single }) {
		wait = switchover.ServerPoll // during a claim, no log entry reports a database's promotion
	}
	if a.roles.Doubts() {
		wait = switchover.ServerPoll
	}
	if a.departing.waits {
		wait = departingPoll
	}
	if errors.Is(err, errBehind) && (wait == 0 || wait > applyRetry) {
		wait = applyRetry
	}
	return max(wait, a.pause)
}

// nextPause is the wait after an attempt that has taken some time. last is the wait before that attempt.
func nextPause(last, took time.Duration, err error) time.Duration {
	if err == nil || errors.Is(err, errBehind) {
		return 0
	}
	return min(max(2*last, applyRetry), max(longestRetry, 10*took))
}

// unreachable says, by service, why no packet of its clients can reach this node. A node may well
// be connected to the other nodes, and not to a service's clients.
func (a *applier) unreachable() map[string]string {
	all, byInterface := map[string]string{}, map[string]string{}
	for _, s := range a.last.Services {
		fault, known := byInterface[s.Interface]
		if !known {
			fault = a.faultOf(s.Interface)
			byInterface[s.Interface] = fault
		}
		if why := cmp.Or(a.unsupported[s.Name], fault); why != "" {
			all[s.Name] = why
		}
	}
	return all
}

// faultOf says why no packet can arrive at an interface; empty if it is connected.
func (a *applier) faultOf(ifname string) string {
	connected, err := a.Kernel.Carrier(ifname)
	switch {
	case err != nil:
		return err.Error()
	case !connected:
		return fmt.Sprintf("interface %s has no carrier", ifname)
	}
	return ""
}

// note keeps an error for the status, and logs it once. errBehind is no fault: every restart is behind for a moment.
func (a *applier) note(err error) {
	if errors.Is(err, errBehind) {
		return
	}
	news := a.trouble.Note(err)
	if !news {
		return
	}
	if err == nil {
		a.Log.Info("the nftables rules are up to date again")
		return
	}
	a.Log.Error("cannot update the nftables rules", "error", err)
}
