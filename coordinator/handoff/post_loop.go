package handoff

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A RoleHook tells an operator's program the role of this node.
type RoleHook interface {
	// Role returns when the program has ended, and says whether it has succeeded. Without a program it has.
	Role(ctx context.Context, service string, active bool) (ok bool)
	HasRole() bool
	// Limit is how long a server may take to start.
	Limit(service string) time.Duration
}

// postKeeper does for the posts what takes time.
type postKeeper struct {
	*shared
	applier *applier
	drains  *drainer
	hook    RoleHook
}

// run gives each post its goroutines until ctx ends. It also has the applier look when the lease runs out.
func (k *postKeeper) run(ctx context.Context) error {
	ps := &k.applier.posts
	var running sync.WaitGroup
	defer running.Wait()
	started := map[*post]bool{}
	for had, known, woken := false, false, false; ; {
		left := k.leaseLeft()
		if left == 0 && !known {
			known = true
			k.standByUnmapped()
		}
		ps.mu.Lock()
		for name, p := range ps.all {
			if (left == 0 || k.fence.closes(k.Store.State().Services[name])) && p.role.active { // the applier may be stuck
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
			protocol.Signal(k.applier.moved)
		}
		var due <-chan time.Time
		had = left > 0
		if had && (len(started) > 0 || !known && k.applier.published.Load() == nil) {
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

// leaseLeft includes the lease of the process before (rule R2).
func (s *shared) leaseLeft() time.Duration {
	if s.Lease.Granted() {
		return s.Lease.Left(time.Now())
	}
	left, _ := s.Kernel.LeaseLeft() // after an error the node counts as fenced
	return left
}

// standByUnmapped is for an agent that has neither a lease nor a map. It may be cut off for long, while a server
// that the last process started still runs.
func (k *postKeeper) standByUnmapped() {
	if k.hook == nil || !k.hook.HasRole() || k.applier.published.Load() != nil {
		return
	}
	st, ps := k.applier.newest(), &k.applier.posts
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
func (k *postKeeper) work(ctx context.Context, service string, p *post) {
	ps := &k.applier.posts
	for told := uint64(0); ; {
		ps.mu.Lock()
		at, stopped, waits := p.place, p.stopped(), p.waitsFor(p.place)
		ps.mu.Unlock()
		done := true
		switch {
		case at.gone:
		case at.stage == closed || at.stage == released:
			done = k.resetAll(service, at.stage)
			if done {
				ps.mu.Lock()
				if p.stage == at.stage {
					p.stage++
				}
				ps.mu.Unlock()
				protocol.Signal(k.applier.moved)
				continue
			}
		case waits && at.stage == idle:
			k.awaitPredecessor(ctx, service, p, at.predecessor)
		case stopped && at.former > told:
			done = k.drains.tellEnd(ctx, service, hashmode.Range(0, 0), at.former)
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

// resetAll ends the connections of a service, and reports whether it could try.
func (k *postKeeper) resetAll(service string, at stage) bool {
	if at == closed {
		if err := k.Kernel.Barrier(); err != nil {
			k.Log.Error("cannot end drains: retrying", "error", err)
			return false
		}
	}
	for _, s := range k.byMap(k.served()).Services {
		s.Absent = at == released
		if s.Name == service && s.Single {
			k.drains.resetIn([]spec.Service{s}, service, hashmode.Range(0, 0))
		}
	}
	return true
}

// OnRole sets the hook. newest is the state with all commands in this node's log. Call it before Run.
func (n *Node) OnRole(hook RoleHook, newest func() *cluster.State) {
	n.posts.hook, n.applier.newest = hook, newest
	n.shared.Readiness.SetHook(hook.HasRole())
}

// TellRoles has the hook run for each service again, because it is another program.
func (n *Node) TellRoles() {
	n.shared.Readiness.SetHook(n.posts.hook.HasRole())
	ps := &n.applier.posts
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
func (n *Node) Resign() {
	ps := &n.applier.posts
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.resigned = n.posts.hook != nil && n.posts.hook.HasRole()
	for _, p := range ps.all {
		if ps.resigned && !p.lapsed.IsZero() {
			p.set(false)
		}
	}
	protocol.Signal(n.applier.moved)
}

// Resigned reports that Resign has taken effect, and the hook has ended.
func (n *Node) Resigned() bool {
	ps := &n.applier.posts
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
func (n *Node) Changing() bool {
	for _, v := range n.shared.Store.State().Services {
		if v.OneActive() && len(v.Map.At(0).FormerOwners) > 0 && hasRole(v.Map.At(0), n.shared.Node) {
			return true
		}
	}
	return false
}
