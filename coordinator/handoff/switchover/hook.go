package switchover

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// With role_by, a role is a state that the node must reach. So one run of the hook may not be enough: a failed stop is
// repeated (R8), and a started server is watched (R7).

// serverState is what the node knows of a service's server. The mutex of the roleTable guards it.
type serverState struct {
	leaseLostAt  time.Time // the node has had no lease since then, and nobody is known to have taken over
	alreadyRuns  bool      // the server runs already, so the next run of the hook only confirms that
	up           bool      // the hook has ended, and the server has passed its check or is kept despite it
	checkFailure string    // why the server fails its check although the node stays active
	stopFails    bool      // the hook's last run with "standby" has failed
	stopWaived   bool      // the next node need not wait for the stop
}

// stopDelayFor returns how long a server runs on without a lease. The time outlasts an election, a claim and a restart
// of the agent (R6).
func stopDelayFor(st *cluster.State, v cluster.Service, lease time.Duration) time.Duration {
	recovery := 3*lease + time.Second
	switch {
	case v.RoleBy == "":
		return 0
	case len(st.Nodes) > 2: // a majority starts the next server after the grace
		return max(v.Grace, recovery)
	}
	return v.Grace + recovery
}

// loseLease notes that the node cannot serve for lack of a lease. It starts the stop delay if a server may run, and
// otherwise makes the node a standby. The caller holds the lock.
func (r *serviceRole) loseLease() {
	switch {
	case r.stopDelay == 0 || r.target.generation > 0 && !r.target.active:
		r.setActive(false)
	case r.leaseLostAt.IsZero():
		r.leaseLostAt = time.Now()
		protocol.Signal(r.wakeHook)
	}
}

// ServerPoll is how often a server's check is read, and how often a running delay is checked.
const ServerPoll = 100 * time.Millisecond

// A hookRunner runs the hook for one service. Its own fields belong to the goroutine of runHook.
type hookRunner struct {
	*Controller
	service string
	role    *serviceRole

	started      time.Time       // when the hook began to start the server; zero while no server should run
	passed       map[string]bool // the services of the role whose check has passed since then
	checks       bool            // the checks of the server are running
	toldActive   bool            // the hook was told "active", and no stop has succeeded since
	failures     int             // failed stops in a row
	retry        time.Time       // when a failed stop is repeated
	holdDownEnds <-chan time.Time
}

// runHook runs the hook whenever the node has not reached its target role, one run at a time (R1).
func (c *Controller) runHook(ctx context.Context, service string, r *serviceRole) {
	h := &hookRunner{Controller: c, service: service, role: r}
	for {
		var due <-chan time.Time
		again := h.step(ctx)
		if again {
			due = time.After(ServerPoll)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wakeHook:
		case <-due:
		case <-h.holdDownEnds:
			c.Readiness.EndHoldDown(service, cause.Role, false)
			c.Applier.Reapply()
		}
	}
}

// edit changes the service's entry under the lock, and returns a copy. If the server's state has changed, it asks for a
// renewal of the lease, which reports the change to the leader.
func (h *hookRunner) edit(change func(*serviceRole)) serviceRole {
	table := &h.table
	table.mu.Lock()
	defer table.mu.Unlock()
	before := h.role.serverState
	change(h.role)
	if h.role.stopDelay > 0 && h.role.serverState != before {
		h.Lease.RenewNow()
	}
	return *h.role
}

// step starts, stops or watches the server. It reports whether to call it again after ServerPoll, even without a
// wake-up.
func (h *hookRunner) step(ctx context.Context) (again bool) {
	r := h.edit(func(r *serviceRole) {
		if !r.leaseLostAt.IsZero() && time.Since(r.leaseLostAt) >= r.stopDelay {
			r.setActive(false)
		}
	})
	switch {
	case r.target != r.reached && r.target.active && !h.mayStart(r):
		return true
	case r.target != r.reached && r.target.active:
		h.start(ctx, r)
	case r.target != r.reached && !time.Now().Before(h.retry):
		h.stop(ctx, r)
	case r.target.active && !h.started.IsZero() && r.stopDelay > 0 && !r.follows:
		h.watch(r)
		return r.hookStartsServer || !r.leaseLostAt.IsZero()
	default:
		return r.target != r.reached || !r.leaseLostAt.IsZero()
	}
	protocol.Signal(r.wakeCut)
	protocol.Signal(r.wakeHook)
	return false
}

// mayStart looks again at what has made the node active. The agent may have stood still since then (R3).
func (h *hookRunner) mayStart(r serviceRole) bool { return r.hasVIP && h.Applier.LeaseLeft() > 0 }

// run runs the hook with the target role. A service that follows another service has no runs of its own, except to stop
// a server that it started before it became a follower.
func (h *hookRunner) run(ctx context.Context, r serviceRole) (ok bool) {
	takesPart := r.allowed || r.target.active || r.reached.active
	lastStop := h.toldActive && !r.target.active
	concerned := takesPart && (!r.follows || lastStop)
	if h.Hook == nil || !concerned {
		return true
	}
	ok = h.Hook.Role(ctx, h.service, r.target.active) && ctx.Err() == nil
	h.toldActive = r.target.active || h.toldActive && !ok
	return ok
}

func (h *hookRunner) noteReached(reached hookRole) {
	h.edit(func(r *serviceRole) {
		r.reached = reached
		if r.target.generation == 0 { // the service has changed to active: all meanwhile
			r.reached = hookRole{}
		}
	})
}

// start runs the hook with "active". A failure costs the role (R5), unless the server was running already (R6).
func (h *hookRunner) start(ctx context.Context, r serviceRole) {
	alreadyRuns := r.alreadyRuns && r.stopDelay > 0
	h.started = time.Now()
	h.failures, h.retry = 0, time.Time{}
	h.edit(func(r *serviceRole) { r.up, r.stopFails, r.stopWaived = alreadyRuns, false, false })
	ok := h.run(ctx, r)
	if ctx.Err() != nil {
		return
	}
	h.noteReached(r.target)
	h.passed = map[string]bool{h.service: !ok && alreadyRuns} // if a running server's hook fails, the check decides at once
	if !ok && !alreadyRuns {
		h.giveUp(cause.RoleText)
		return
	}
	h.setChecks(true)
	if r.stopDelay == 0 {
		h.Readiness.SetRoleFailed(h.service, false)
	}
}

// stop runs the hook with "standby". With role_by, it schedules another run after a failure (R8).
func (h *hookRunner) stop(ctx context.Context, r serviceRole) {
	h.started = time.Time{}
	h.setChecks(false)
	h.edit(func(r *serviceRole) { r.up, r.checkFailure = false, "" })
	failover := h.Readiness.Has(h.service, cause.Role) || h.Store.State().Nodes[h.Node].Cause(h.service).Row().Fault
	ok := h.run(ctx, r)
	switch {
	case ctx.Err() != nil:
	case ok || r.stopDelay == 0:
		h.edit(func(r *serviceRole) { r.stopFails = false })
		h.noteReached(r.target)
	default: // only a planned move waits for the next try
		h.retry = time.Now().Add(cause.Role.Row().HoldDown.After(h.failures))
		h.failures++
		h.edit(func(r *serviceRole) { r.stopFails, r.stopWaived = true, r.stopWaived || failover })
	}
}

// Roles returns what this node reports to the leader about its services with role_by.
func (c *Controller) Roles() map[string]protocol.Role {
	all := map[string]protocol.Role{}
	for name, r := range c.table.snapshot() {
		if r.stopDelay > 0 && !r.follows {
			all[name] = protocol.Role{
				Pending: !r.alreadyRuns && !(r.up && r.target.active), StopFails: r.stopFails,
				StartFailed: c.memory().Of(name).StartFailed, ServedByClaim: r.servedByClaim,
			}
		}
	}
	for _, name := range c.ClaimedRoles() { // a starting agent has no entries yet
		report := all[name]
		report.Claimed = true
		all[name] = report
	}
	return all
}

// WaiveStop lets the next active node start although the previous active node has not stopped its server (R8). The
// virtual IP still leaves the previous node first. A forced move calls WaiveStop on both nodes.
func (c *Controller) WaiveStop(service string) {
	st, table := c.Store.State(), &c.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for _, name := range st.Group(service) {
		if r := table.all[name]; r != nil && !r.target.active {
			r.stopWaived, r.waitedOut = true, r.predecessor
			protocol.Signal(r.wakeCut)
		}
	}
	c.Applier.Reapply()
}
