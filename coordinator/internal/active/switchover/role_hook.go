package switchover

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// With role_by, a role is a state that the node must reach, and not one run of the hook (rules R6 to R8).

// server is what a post knows of the server behind it. The lock of the posts guards it.
type server struct {
	lapsed    time.Time // the node has had no lease since then, and nobody is known to have taken over
	repeats   bool      // the server runs already, so the next run of the hook only confirms that
	up        bool      // the hook has ended, and the server has passed its check
	fails     string    // why it fails that check while it stays active
	stopFails bool
	waived    bool // the next node need not wait for the stop
}

// patienceFor outlasts an election, a claim and a restart of the agent.
func patienceFor(st *cluster.State, v cluster.Service, lease time.Duration) time.Duration {
	recovery := 3*lease + time.Second
	switch {
	case v.RoleBy == "":
		return 0
	case len(st.Nodes) > 2: // a majority starts the next server after the grace
		return max(v.Grace, recovery)
	}
	return v.Grace + recovery
}

// lapse says that the node cannot serve for lack of a lease. The caller holds the lock.
func (p *post) lapse() {
	switch {
	case p.patience == 0 || p.role.turn > 0 && !p.role.active:
		p.set(false)
	case p.lapsed.IsZero():
		p.lapsed = time.Now()
		protocol.Signal(p.hook)
	}
}

// ServerPoll is the time between two looks at the verdict on a server.
const ServerPoll = 100 * time.Millisecond

// A roleTeller runs the hook of one post.
type roleTeller struct {
	*Controller
	service string
	post    *post

	started  time.Time       // when the run began that has started the server; zero while none should run
	passed   map[string]bool // the checks of the role's services, since then
	checks   bool            // they run
	hooked   bool            // the hook has last been told that the node is active
	failures int             // of the stop
	retry    time.Time       // of the stop
	unbar    <-chan time.Time
}

// tellRoles runs the hook until the node has reached its present role (rule R1).
func (k *Controller) tellRoles(ctx context.Context, service string, p *post) {
	t := &roleTeller{Controller: k, service: service, post: p}
	for {
		var due <-chan time.Time
		if again := t.step(ctx); again {
			due = time.After(ServerPoll)
		}
		select {
		case <-ctx.Done():
			return
		case <-p.hook:
		case <-due:
		case <-t.unbar:
			k.Readiness.EndHoldDown(service, cause.Role, false)
			k.Applier.Reapply()
		}
	}
}

// edit changes the post, and returns a copy. It tells the leader what is new.
func (t *roleTeller) edit(change func(*post)) post {
	ps := &t.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	before := t.post.server
	change(t.post)
	if t.post.patience > 0 && t.post.server != before {
		t.Lease.RenewNow()
	}
	return *t.post
}

// step reports whether the next one must come without any news.
func (t *roleTeller) step(ctx context.Context) (again bool) {
	p := t.edit(func(p *post) {
		if !p.lapsed.IsZero() && time.Since(p.lapsed) >= p.patience {
			p.set(false)
		}
	})
	switch {
	case p.role != p.told && p.role.active:
		t.start(ctx, p)
	case p.role != p.told && !time.Now().Before(t.retry):
		t.stop(ctx, p)
	case p.role.active && !t.started.IsZero() && p.patience > 0 && !p.follows:
		t.watch(p)
		return p.watched || !p.lapsed.IsZero()
	default:
		return p.role != p.told || !p.lapsed.IsZero()
	}
	protocol.Signal(p.work)
	protocol.Signal(p.hook)
	return false
}

// run tells the hook. An address that follows another one has no runs of its own, but for a last stop.
func (t *roleTeller) run(ctx context.Context, p post) (ok bool) {
	concerned := (p.allowed || p.role.active || p.told.active) && (!p.follows || t.hooked && !p.role.active)
	if t.hook == nil || !concerned {
		return true
	}
	ok = t.hook.Role(ctx, t.service, p.role.active) && ctx.Err() == nil
	t.hooked = p.role.active || t.hooked && !ok
	return ok
}

func (t *roleTeller) noteTold(told duty) {
	t.edit(func(p *post) {
		p.told = told
		if p.role.turn == 0 { // the service has changed to active: all meanwhile
			p.told = duty{}
		}
	})
}

func (t *roleTeller) start(ctx context.Context, p post) {
	repeats := p.repeats && p.patience > 0
	t.started, t.failures, t.retry = time.Now(), 0, time.Time{}
	t.edit(func(p *post) { p.up, p.stopFails, p.waived = repeats, false, false })
	ok := t.run(ctx, p)
	if ctx.Err() != nil {
		return
	}
	t.noteTold(p.role)
	t.passed = map[string]bool{t.service: !ok && repeats} // after a failed repetition, only the check counts, and at once
	if !ok && !repeats {
		t.giveUp(cause.RoleText)
		return
	}
	t.setChecks(true)
	if p.patience == 0 {
		t.Readiness.SetRoleFailed(t.service, false)
	}
}

func (t *roleTeller) stop(ctx context.Context, p post) {
	t.started = time.Time{}
	t.setChecks(false)
	t.edit(func(p *post) { p.up, p.fails = false, "" })
	failover := t.Readiness.Has(t.service, cause.Role) || t.Store.State().Nodes[t.Node].Cause(t.service).Row().Fault
	switch ok := t.run(ctx, p); {
	case ctx.Err() != nil:
	case ok || p.patience == 0:
		t.edit(func(p *post) { p.stopFails = false })
		t.noteTold(p.role)
	default: // only a planned move waits for the next try
		t.retry, t.failures = time.Now().Add(cause.Role.Row().HoldDown.After(t.failures)), t.failures+1
		t.edit(func(p *post) { p.stopFails, p.waived = true, p.waived || failover })
	}
}

// Roles has this node's part in the services with role_by.
func (n *Controller) Roles() map[string]protocol.Role {
	all := map[string]protocol.Role{}
	for name, p := range n.posts.snapshot() {
		if p.patience > 0 && !p.follows {
			all[name] = protocol.Role{
				Pending: !p.repeats && !(p.up && p.role.active), StopFails: p.stopFails,
				StartFailed: n.memory().Of(name).StartFailed, ServedByClaim: p.servedByClaim,
			}
		}
	}
	for _, name := range n.ClaimedRoles() { // a starting agent has no post yet
		r := all[name]
		r.Claimed = true
		all[name] = r
	}
	return all
}

// WaiveStop lets the next node start although the former one has not stopped its server. Its address goes first all the
// same. Both nodes are told.
func (n *Controller) WaiveStop(service string) {
	st, ps := n.Store.State(), &n.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, name := range st.Group(service) {
		if p := ps.all[name]; p != nil && !p.role.active {
			p.waived, p.succeeded = true, p.predecessor
			protocol.Signal(p.work)
		}
	}
	n.Applier.Reapply()
}
