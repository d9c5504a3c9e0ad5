package switchover

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// With role_by, a role is a state that the node must reach, and not one run of the hook (rules R6 to R8).

// serverState is what a post knows of the server behind it. The lock of the posts guards it.
type serverState struct {
	leaseLostAt  time.Time // the node has had no lease since then, and nobody is known to have taken over
	alreadyRuns  bool      // the server runs already, so the next run of the hook only confirms that
	up           bool      // the hook has ended, and the server has passed its check
	checkFailure string    // why it fails that check while it stays active
	stopFails    bool
	stopWaived   bool // the next node need not wait for the stop
}

// stopDelayFor outlasts an election, a claim and a restart of the agent.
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

// loseLease says that the node cannot serve for lack of a lease. The caller holds the lock.
func (r *serviceRole) loseLease() {
	switch {
	case r.stopDelay == 0 || r.target.generation > 0 && !r.target.active:
		r.setActive(false)
	case r.leaseLostAt.IsZero():
		r.leaseLostAt = time.Now()
		protocol.Signal(r.wakeHook)
	}
}

// ServerPoll is the time between two looks at the verdict on a server.
const ServerPoll = 100 * time.Millisecond

// A hookRunner runs the hook of one post.
type hookRunner struct {
	*Controller
	service string
	role    *serviceRole

	started      time.Time       // when the run began that has started the server; zero while none should run
	passed       map[string]bool // the checks of the role's services, since then
	checks       bool            // they run
	toldActive   bool            // the hook has last been told that the node is active
	failures     int             // of the stop
	retry        time.Time       // of the stop
	holdDownEnds <-chan time.Time
}

// runHook runs the hook until the node has reached its present role (rule R1).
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

// edit changes the post, and returns a copy. It tells the leader what is new.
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

// step reports whether the next one must come without any news.
func (h *hookRunner) step(ctx context.Context) (again bool) {
	r := h.edit(func(r *serviceRole) {
		if !r.leaseLostAt.IsZero() && time.Since(r.leaseLostAt) >= r.stopDelay {
			r.setActive(false)
		}
	})
	switch {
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

// run tells the hook. An address that follows another one has no runs of its own, but for a last stop.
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
	h.passed = map[string]bool{h.service: !ok && alreadyRuns} // after a failed repetition, only the check counts, and at once
	if !ok && !alreadyRuns {
		h.giveUp(cause.RoleText)
		return
	}
	h.setChecks(true)
	if r.stopDelay == 0 {
		h.Readiness.SetRoleFailed(h.service, false)
	}
}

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

// Roles has this node's part in the services with role_by.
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
	for _, name := range c.ClaimedRoles() { // a starting agent has no post yet
		report := all[name]
		report.Claimed = true
		all[name] = report
	}
	return all
}

// WaiveStop lets the next node start although the former one has not stopped its server. Its address goes first all the
// same. Both nodes are told.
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
