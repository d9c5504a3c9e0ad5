package switchover

import (
	"time"

	"earshot/coordinator/health"
	"earshot/coordinator/internal/active"
	"earshot/internal/cause"
	"earshot/internal/warning"
)

// The active node watches the server that its hook has started, and gives the role away if another node may do
// better (rule R7).

// A serverCase is what is known of that server.
type serverCase struct {
	check   health.Verdict
	listens bool // at the service's port
	passed  bool // since its start
	late    bool // its time to start is over
	// standbys can take over. untried are those whose own last server has not failed.
	standbys, untried int
}

type serverAction int

const (
	awaitServer serverAction = iota
	keepServer
	warnOfServer
	giveUpServer
)

func (c serverCase) action() serverAction {
	switch {
	case c.check.State == health.Passing:
		return keepServer
	case c.check.State == health.Unknown, !c.passed && !c.late:
		return awaitServer
	case c.check.Alive && c.standbys == 0:
		return warnOfServer
	case c.listens && !c.passed && c.untried == 0: // all have this fault, so it may be the check's
		return warnOfServer
	}
	return giveUpServer
}

// watch judges a server that should run.
func (t *roleTeller) watch(p post) {
	t.setChecks(p.holds) // a check may need the virtual IP
	if !p.holds {
		return
	}
	c := serverCase{passed: t.passed[t.service], late: t.hook == nil || time.Since(t.started) >= t.hook.Limit(t.service)}
	c.check, _ = t.Readiness.Server(t.service)
	c.listens = t.Readiness.Listens(t.service, c.check)
	c.standbys, c.untried = t.countStandbys()
	fails := ""
	switch c.action() {
	case awaitServer:
		return
	case giveUpServer:
		t.giveUp(cause.ServerText + c.check.Reason)
		return
	case warnOfServer:
		fails = c.check.Reason
	case keepServer:
		t.passed[t.service] = true
		t.Readiness.SetRoleFailed(t.service, false)
		t.Readiness.SetStartFailed(t.service, false)
	}
	t.edit(func(p *post) { p.up, p.fails = true, fails })
	t.watchFollowers(c.standbys)
}

// watchFollowers judges the further addresses. One that has never passed here only warns: the next node would have
// the same fault.
func (t *roleTeller) watchFollowers(standbys int) {
	for _, name := range t.Applier.Served().Group(t.service)[1:] {
		v, checked := t.Readiness.Follower(name)
		t.passed[name] = checked && (t.passed[name] || v.State == health.Passing)
		if v.State == health.Failing && t.passed[name] && standbys > 0 {
			t.giveUp(cause.ServerText + v.Reason)
			return
		}
	}
}

func (t *roleTeller) setChecks(on bool) {
	if on != t.checks {
		t.checks = on
		t.Readiness.SetStarted(t.service, on)
	}
}

func (t *roleTeller) countStandbys() (standbys, untried int) {
	st, ps := t.Store.State(), &t.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, n := range st.Nodes {
		if name == t.Node || t.post.claimed || !n.Serves(t.service) {
			continue
		}
		standbys++
		if !t.post.failedOn[name] {
			untried++
		}
	}
	return standbys, untried
}

// noteFailures keeps which nodes have given the role up. The log has that only during their hold-down. The caller holds
// the lock.
func (p *post) noteFailures(service string, t turn) {
	delete(p.failedOn, active.Node(t.state, service))
	for name, n := range t.state.Nodes {
		if n.Cause(service) == cause.Role {
			p.failedOn[name] = true
		}
	}
}

// giveUp has the node wait, so that another one tries (rule R5).
func (t *roleTeller) giveUp(why string) {
	t.Readiness.SetStartFailed(t.service, !t.passed[t.service])
	t.started, t.unbar = time.Time{}, time.After(t.Readiness.HoldDown(t.service, cause.Role, why, false))
	t.Applier.Reapply()
}

// Warnings name the servers that stay active although they fail, and those that run beside the active one.
func (n *Controller) Warnings() (all []warning.Warning) {
	st := n.Store.State()
	for name, p := range n.posts.snapshot() {
		var own health.Verdict
		if p.follows { // this reads all verdicts, at each renewal
			own, _ = n.Readiness.Follower(name)
		}
		if own.State == health.Failing {
			p.fails = own.Reason
		}
		if p.fails != "" {
			all = append(all, warning.FallbackOnly.Of(name, "its server for %s fails its check, and stays active: %s", name, p.fails))
		}
		hasServer := p.watched && !p.follows
		mayRun := p.told.active || p.stopFails
		stops := hasServer && mayRun && !p.role.active
		if next := active.Node(st, name); stops && next != "" && next != n.Node {
			all = append(all, warning.StopPending.Of(name, "its server for %s has not stopped, and %s has the role", name, next))
		}
	}
	warning.Sort(all)
	return all
}
