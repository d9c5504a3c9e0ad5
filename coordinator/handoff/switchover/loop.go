package switchover

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
)

// Run starts the two goroutines of each service, and watches the lease until ctx ends. When the lease begins or ends,
// it has the applier add or remove the virtual IPs.
func (c *Controller) Run(ctx context.Context) error {
	table := &c.table
	var running sync.WaitGroup
	defer running.Wait()
	started := map[*serviceRole]context.CancelFunc{}
	var hadLease, wasUnleased, woken bool
	for {
		left := c.Applier.LeaseLeft()
		if left == 0 && !wasUnleased {
			wasUnleased = true
			c.standByWithoutMap()
		}
		newest := c.Newest()
		table.mu.Lock()
		for name, r := range table.all {
			_, defined := newest.Services[name]
			if stop := started[r]; stop != nil && !defined && r.isOver() {
				stop()
				delete(started, r)
				delete(table.all, name)
				continue
			}
			unleased := left == 0 || c.Applier.Fenced(c.Store.State().Services[name])
			if unleased && r.target.active { // the server must stop even if the applier is stuck
				r.loseLease()
			}
			if started[r] == nil {
				ctx, stop := context.WithCancel(ctx)
				started[r] = stop
				running.Go(func() { c.runCut(ctx, name, r) })
				running.Go(func() { c.runHook(ctx, name, r) })
			}
		}
		table.mu.Unlock()
		if (woken || hadLease != (left > 0)) && len(started) > 0 {
			c.Applier.Reapply()
		}
		var due <-chan time.Time
		hadLease = left > 0
		mayNeedStandBy := !wasUnleased && !c.Applier.HasMap()
		if hadLease && (len(started) > 0 || mayNeedStandBy) {
			due = time.After(min(left, c.Timing.Lease)) // a lease may also be revoked
		}
		select {
		case <-ctx.Done():
			return nil
		case <-table.wake:
			woken = true
		case <-due:
			woken = false
		}
	}
}

// isOver reports that the kernel lacks the service, and that its hook has nothing left to do.
func (r *serviceRole) isOver() bool {
	return r.removed && !r.target.active && r.reached == r.target && r.leaseLostAt.IsZero()
}

// standByWithoutMap starts the stop delay of each service if the agent has neither a lease nor a map. The node may stay
// cut off for long, while a server that the previous agent has started still runs (R2).
func (c *Controller) standByWithoutMap() {
	if c.Hook == nil || !c.Hook.HasRole() || c.Applier.HasMap() {
		return
	}
	st, table := c.Newest(), &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, v := range st.Services {
		if v.OneActive() && v.Allows(c.Node) && table.all[name] == nil {
			r := table.get(name)
			r.allowed, r.follows, r.stopDelay = true, v.Follows != "", stopDelayFor(st, v, c.Timing.Lease)
			r.loseLease()
		}
	}
}

// runCut does the slow steps of one service until ctx ends. It resets the connections of a closed bucket, waits for the
// predecessor, and has the end of the drain committed once the server has stopped.
func (c *Controller) runCut(ctx context.Context, service string, r *serviceRole) {
	table := &c.table
	for committed := uint64(0); ; {
		table.mu.Lock()
		at, stopped, waits := r.kernelState, r.stopped(), r.waitsFor(r.kernelState)
		table.mu.Unlock()
		done := true
		switch {
		case at.removed:
		case at.stage == closed || at.stage == released:
			done = c.Applier.ResetConnections(service, at.stage == released)
			if done {
				table.mu.Lock()
				if r.stage == at.stage {
					r.stage++
				}
				table.mu.Unlock()
				c.Applier.Reapply()
				continue
			}
		case waits && at.stage == idle:
			c.awaitPredecessor(ctx, service, r, at.predecessor)
		case stopped && at.formerOwnerAt > committed:
			done = c.Applier.EndDrain(ctx, service, at.formerOwnerAt)
			if done {
				committed = at.formerOwnerAt
			}
		}
		var again <-chan time.Time
		if !done {
			again = time.After(c.Timing.Renew)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wakeCut:
		case <-again:
		}
	}
}

// TellRoles runs the hook again for each service. Call it when the operator has configured another program.
func (c *Controller) TellRoles() {
	c.Readiness.SetHook(c.Hook.HasRole())
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for _, r := range table.all {
		if r.target.generation > 0 && !r.removed {
			r.alreadyRuns = r.alreadyRuns || r.target.active && r.reached == r.target
			r.target.generation++
			protocol.Signal(r.wakeHook)
		}
	}
}

// Resign ends the active role in all services if there is a hook, because no later process may come to run it.
func (c *Controller) Resign() {
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	table.resigned = c.Hook != nil && c.Hook.HasRole()
	for _, r := range table.all {
		if table.resigned && !r.leaseLostAt.IsZero() {
			r.setActive(false)
		}
	}
	c.Applier.Reapply()
}

// Resigned reports that Resign has taken effect, and the hook has ended.
func (c *Controller) Resigned() bool {
	table := &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for _, r := range table.all {
		stopPending := r.reached != r.target && !r.stopWaived
		worthWaiting := r.formerOwnerAt > 0 || !r.stopFails // a stop that fails matters only to a node that waits for it
		if table.resigned && (r.target.active || stopPending && worthWaiting) {
			return false
		}
	}
	return true
}

// Changing reports that this node takes part in a switchover. Clients wait for its end.
func (c *Controller) Changing() bool {
	for _, v := range c.Store.State().Services {
		moves := v.OneActive() && len(v.Map.At(0).FormerOwners) > 0
		if moves && (v.Map.At(0).Owner == c.Node || role.IsStopping(v, c.Node)) {
			return true
		}
	}
	return false
}
