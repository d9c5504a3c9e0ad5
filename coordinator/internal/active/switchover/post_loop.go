package switchover

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/internal/active"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Run gives each post its goroutines until ctx ends. It also has the applier look when the lease runs out.
func (k *Controller) Run(ctx context.Context) error {
	ps := &k.posts
	var running sync.WaitGroup
	defer running.Wait()
	started := map[*post]bool{}
	for had, known, woken := false, false, false; ; {
		left := k.Applier.LeaseLeft()
		if left == 0 && !known {
			known = true
			k.standByUnmapped()
		}
		ps.mu.Lock()
		for name, p := range ps.all {
			if (left == 0 || k.Applier.Fenced(k.Store.State().Services[name])) && p.role.active { // the applier may be stuck
				p.lapse()
			}
			if !started[p] {
				started[p] = true
				running.Go(func() { k.work(ctx, name, p) })
				running.Go(func() { k.tellRoles(ctx, name, p) })
			}
		}
		ps.mu.Unlock()
		if (woken || had != (left > 0)) && len(started) > 0 {
			k.Applier.Reapply()
		}
		var due <-chan time.Time
		had = left > 0
		if had && (len(started) > 0 || !known && !k.Applier.HasMap()) {
			due = time.After(min(left, k.Timing.Lease)) // a lease may also be revoked
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ps.wake:
			woken = true
		case <-due:
			woken = false
		}
	}
}

// standByUnmapped is for an agent that has neither a lease nor a map. It may be cut off for long, while a server
// that the last process started still runs.
func (k *Controller) standByUnmapped() {
	if k.hook == nil || !k.hook.HasRole() || k.Applier.HasMap() {
		return
	}
	st, ps := k.newest(), &k.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, v := range st.Services {
		if v.OneActive() && v.Allows(k.Node) && ps.all[name] == nil {
			p := ps.post(name)
			p.allowed, p.follows, p.patience = true, v.Follows != "", patienceFor(st, v, k.Timing.Lease)
			p.lapse()
		}
	}
}

// work resets the connections of a post that has closed, and tells the end of its drain.
func (k *Controller) work(ctx context.Context, service string, p *post) {
	ps := &k.posts
	for told := uint64(0); ; {
		ps.mu.Lock()
		at, stopped, waits := p.place, p.stopped(), p.waitsFor(p.place)
		ps.mu.Unlock()
		done := true
		switch {
		case at.gone:
		case at.stage == closed || at.stage == released:
			done = k.Applier.ResetConnections(service, at.stage == released)
			if done {
				ps.mu.Lock()
				if p.stage == at.stage {
					p.stage++
				}
				ps.mu.Unlock()
				k.Applier.Reapply()
				continue
			}
		case waits && at.stage == idle:
			k.awaitPredecessor(ctx, service, p, at.predecessor)
		case stopped && at.former > told:
			done = k.Applier.EndDrain(ctx, service, at.former)
			if done {
				told = at.former
			}
		}
		var again <-chan time.Time
		if !done {
			again = time.After(k.Timing.Renew)
		}
		select {
		case <-ctx.Done():
			return
		case <-p.work:
		case <-again:
		}
	}
}

// OnRole sets the hook. newest is the state with all commands in this node's log. Call it before Run.
func (n *Controller) OnRole(hook Hook, newest func() *cluster.State) {
	n.hook, n.newest = hook, newest
	n.Readiness.SetHook(hook.HasRole())
}

// TellRoles has the hook run for each service again, because it is another program.
func (n *Controller) TellRoles() {
	n.Readiness.SetHook(n.hook.HasRole())
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		if p.role.turn > 0 && !p.gone {
			p.repeats = p.repeats || p.role.active && p.told == p.role
			p.role.turn++
			protocol.Signal(p.hook)
		}
	}
}

// Resign ends the active role in all services if there is a hook, because no later process may come to run it.
func (n *Controller) Resign() {
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.resigned = n.hook != nil && n.hook.HasRole()
	for _, p := range ps.all {
		if ps.resigned && !p.lapsed.IsZero() {
			p.set(false)
		}
	}
	n.Applier.Reapply()
}

// Resigned reports that Resign has taken effect, and the hook has ended.
func (n *Controller) Resigned() bool {
	ps := &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		if ps.resigned && (p.role.active || p.told != p.role && !p.waived && (p.former > 0 || !p.stopFails)) {
			return false
		}
	}
	return true
}

// Changing reports that this node takes part in a change of the active node. Clients wait for its end.
func (n *Controller) Changing() bool {
	for _, v := range n.Store.State().Services {
		if v.OneActive() && len(v.Map.At(0).FormerOwners) > 0 && (v.Map.At(0).Owner == n.Node || active.Stops(v, n.Node)) {
			return true
		}
	}
	return false
}
