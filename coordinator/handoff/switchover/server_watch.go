package switchover

import (
	"cmp"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
)

// The active node watches the server that its hook has started, and gives up the role if another node may do better
// (R7).

// serverFacts are what the node knows of its server and of the standbys.
type serverFacts struct {
	check   health.Verdict
	listens bool // the server listens at the service's port
	rejects bool // it only turns the check away
	passed  bool // it has passed the check since its start
	late    bool // its time to start is over
	// standbys counts the nodes that can take over, and untried the standbys whose last server has not failed.
	standbys, untried int
}

type serverAction int

const (
	awaitServer serverAction = iota
	keepServer
	warnOfServer
	giveUpServer
)

func (c serverFacts) action() serverAction {
	switch {
	case c.check.State == health.Passing:
		return keepServer
	case c.rejects && c.untried == 0 && !c.passed && !c.late: // it is up, and no other node would do better
		return warnOfServer
	case c.check.State == health.Unknown, !c.passed && !c.late:
		return awaitServer
	case c.check.Alive && c.standbys == 0:
		return warnOfServer
	case c.listens && !c.passed && c.untried == 0: // all nodes have this fault, so the check may be wrong
		return warnOfServer
	}
	return giveUpServer
}

// watch judges a server that should run.
func (h *hookRunner) watch(r serviceRole) {
	h.setChecks(r.hasVIP) // a check may need the virtual IP
	if !r.hasVIP {
		return
	}
	c := serverFacts{passed: h.passed[h.service], late: h.Hook == nil || time.Since(h.started) >= h.Hook.Limit(h.service)}
	c.check, _ = h.Readiness.Server(h.service)
	c.listens = h.Readiness.Listens(h.service, c.check)
	c.rejects = h.Readiness.Measure()[h.service].Suspect
	c.standbys, c.untried = h.countStandbys()
	failure := ""
	switch c.action() {
	case awaitServer:
		if !c.passed && !c.late && !r.alreadyRuns { // it may have answered clients for a while
			h.edit(func(r *serviceRole) { r.up, r.checkFailure = false, "" })
		}
		return
	case giveUpServer:
		h.giveUp(cause.ServerText + c.check.Reason)
		return
	case warnOfServer:
		failure = cmp.Or(c.check.Reason, cause.UncheckedText)
		if c.rejects {
			failure += "; it turns the check away, so that may be wrong"
		}
	case keepServer:
		h.passed[h.service] = true
		h.Readiness.SetRoleFailed(h.service, false)
		h.Readiness.SetStartFailed(h.service, false)
	}
	h.edit(func(r *serviceRole) { r.up, r.checkFailure = true, failure })
	h.watchFollowers(c.standbys)
}

// watchFollowers judges the checks of the services that follow this role. A check that has never passed here only
// warns, because the next node would have the same fault (O10).
func (h *hookRunner) watchFollowers(standbys int) {
	for _, name := range h.Applier.Served().Group(h.service)[1:] {
		v, checked := h.Readiness.Follower(name)
		h.passed[name] = checked && (h.passed[name] || v.State == health.Passing)
		if v.State == health.Failing && h.passed[name] && standbys > 0 {
			h.giveUp(cause.ServerText + v.Reason)
			return
		}
	}
}

func (h *hookRunner) setChecks(on bool) {
	if on != h.checks {
		h.checks = on
		h.Readiness.SetStarted(h.service, on)
	}
}

func (h *hookRunner) countStandbys() (standbys, untried int) {
	st, table := h.Store.State(), &h.table
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, n := range st.Nodes {
		if name == h.Node || h.role.claimed || !n.Serves(h.service) {
			continue
		}
		standbys++
		if !h.role.failedOn[name] {
			untried++
		}
	}
	return standbys, untried
}

// noteFailures remembers which nodes have given up the role. The log shows that only during their hold-down. The caller
// holds the lock.
func (r *serviceRole) noteFailures(service string, in applyInput) {
	delete(r.failedOn, role.ActiveNode(in.state, service))
	for name, n := range in.state.Nodes {
		if n.Cause(service) == cause.Role {
			r.failedOn[name] = true
		}
	}
}

// giveUp reports this node as not ready for a hold-down, so that another node tries (R5).
func (h *hookRunner) giveUp(why string) {
	h.Readiness.SetStartFailed(h.service, !h.passed[h.service])
	h.started = time.Time{}
	holdDown := h.Readiness.HoldDown(h.service, cause.Role, why, false)
	h.holdDownEnds = time.After(holdDown)
	h.Applier.Reapply()
}

// Warnings names the servers that stay active although they fail, and the servers that still run beside the active
// node.
func (c *Controller) Warnings() (all []warning.Warning) {
	st := c.Store.State()
	for name, r := range c.table.snapshot() {
		var own health.Verdict
		if r.follows { // only then, because Follower is costly and each renewal calls Warnings
			own, _ = c.Readiness.Follower(name)
		}
		if own.State == health.Failing {
			r.checkFailure = own.Reason
		}
		if r.checkFailure != "" {
			all = append(all, warning.FallbackOnly.Of(name, "its server for %s fails its check, and stays active: %s", name, r.checkFailure))
		}
		hasServer := r.hookStartsServer && !r.follows
		mayRun := r.reached.active || r.stopFails
		stops := hasServer && mayRun && !r.target.active
		if next := role.ActiveNode(st, name); stops && next != "" && next != c.Node {
			all = append(all, warning.StopPending.Of(name, "its server for %s has not stopped, although %s is active", name, next))
		}
	}
	warning.Sort(all)
	return all
}
