package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// roleTracker is what the leader's loop remembers of the services with `active: one` and `role_by`. Such a service has
// one bucket, whose owner is the active node.
type roleTracker struct {
	// deaths has when this node learned of each death, by its index in the log. Followers keep it up, too, because an
	// election must not restart a grace.
	deaths map[uint64]time.Time
	// stopped has the nodes whose agents have ended with a restart lease, and have not come back. The log forgets that at
	// their death.
	stopped   map[string]bool
	nodeRoles map[nodeRoleKey]nodeRole
	absences  map[string]absenceOf // by service
}

// absenceOf is how much of its grace the last active node of a service has used.
type absenceOf struct {
	node string
	role.Absence
}

type nodeRoleKey struct{ service, node string }

// A nodeRole is one node's part in one service, as the last step has found it.
type nodeRole struct {
	streak   role.Streak
	standing role.Standing
	mustWait bool // see standbyMustWait
}

func (r *roleTracker) noteDeaths(now time.Time, st *cluster.State) {
	before, stopped := r.deaths, r.stopped
	r.deaths, r.stopped = map[uint64]time.Time{}, map[string]bool{}
	for _, n := range st.Nodes {
		r.stopped[n.Name] = n.Restarting() || n.Failed && stopped[n.Name]
		if n.Failed {
			r.deaths[n.Changed] = cmp.Or(before[n.Changed], now)
		}
	}
}

// graceOver reports whether a dead active node has kept its role for the service's grace. That time starts again
// whenever this node has been cut off from the clients. An agent that was stopped has had its restart lease instead.
func (l *Leader) graceOver(now time.Time, st *cluster.State, v cluster.Service) bool {
	if !role.Awaited(st, v) {
		return false
	}
	owner := st.Nodes[v.Map.At(0).Owner]
	if l.roles.stopped[owner.Name] {
		return true
	}
	died, cutOff := l.roles.deaths[owner.Changed], l.node.CutOff(v.Name)
	used := l.roles.absences[v.Name]
	if used.node != owner.Name {
		used = absenceOf{node: owner.Name}
	}
	used.Note(died, now, min(now.Sub(protocol.Latest(died, cutOff)), v.Grace))
	if l.roles.absences == nil {
		l.roles.absences = map[string]absenceOf{}
	}
	l.roles.absences[v.Name] = used
	inReach := cutOff.Before(died) || now.Sub(cutOff) >= v.Grace // after a switch's boot, the grace is whole
	return inReach && used.Outlasts(v.Grace)
}

// commitRoles commits what [role.Decide] demands. It bars the nodes whose database may lack writes from becoming
// active, and clears outdated bars (O8). It also moves the role of a dead node whose grace is over (O9).
func (l *Leader) commitRoles(ctx context.Context, now time.Time) {
	before := l.roles.nodeRoles
	l.roles.nodeRoles = map[nodeRoleKey]nodeRole{}
	l.roles.noteDeaths(now, l.store.State())
	var over []string
	for name := range l.store.State().Services {
		st := l.store.State() // each command needs the newest epoch
		v := st.Services[name]
		if !v.HasOwnRole() {
			continue
		}
		if l.graceOver(now, st, v) {
			over = append(over, name)
		}
		l.commitBars(ctx, l.decideBars(now, st, v, before))
	}
	l.endGraces(ctx, over)
}

// decideBars records each node's standing in the service, and returns the command that sets and clears the bars
// accordingly. before has the last step's results.
func (l *Leader) decideBars(now time.Time, st *cluster.State, v cluster.Service, before map[nodeRoleKey]nodeRole) cluster.SetRole {
	c := cluster.SetRole{Service: v.Name, Epoch: st.Epoch}
	reports := l.leases.rolesIn(now, v.Name)
	passes := reports[v.Map.At(0).Owner].Passes
	graceOver := l.graceOver(now, st, v)
	for _, node := range st.NodeNames() {
		if st.Nodes[node].Witness {
			continue
		}
		id := nodeRoleKey{v.Name, node}
		facts := reports.Facts(st, v, node, graceOver)
		sample := role.Sample{At: now, Answer: facts.Answer, Tenure: role.Tenure(v), Passes: passes}
		var s nodeRole
		s.streak, facts.Lasting = before[id].streak.Next(sample, l.timing.Lease)
		s.standing = role.Decide(facts)
		s.mustWait = standbyMustWait(st, v, l.leases.readyFor(now, node, v.Name))
		l.roles.nodeRoles[id] = s
		switch {
		case s.standing.Barred() == facts.Barred:
		case facts.Barred:
			c.Clear = append(c.Clear, node)
		default:
			c.Bar = append(c.Bar, node)
		}
	}
	return c
}

// standbyMustWait reports whether a standby may not yet replace an active node that has lost its link. ready is for how
// long the standby has been ready. The links of all nodes may have failed, so the grace counts only the time in which
// clients could reach the standby.
func standbyMustWait(st *cluster.State, v cluster.Service, ready time.Duration) bool {
	owner := st.Nodes[v.Map.At(0).Owner]
	unreachable := owner.In() && owner.Cause(v.Name).Row().Flows == cause.Lost
	return v.EarshotDecides() && unreachable && ready < v.Grace
}

// readyFor is for how long a node has been heard without a break, and has reported that it can serve a service. The log
// is no evidence: it has a node as ready that lost its link while it could not reach the leader.
func (t *leaseTable) readyFor(now time.Time, node, service string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.nodes[node]
	if e == nil || now.Sub(e.lastHeard) >= max(e.lease, t.timing.Lease) {
		return 0
	}
	return now.Sub(e.probation.reliableSince(service))
}

func (l *Leader) commitBars(ctx context.Context, c cluster.SetRole) {
	if len(c.Bar)+len(c.Clear) == 0 {
		return
	}
	l.log.Debug("roles of a database have changed", "service", c.Service, "barred", c.Bar, "cleared", c.Clear)
	l.tryCommit(ctx, cluster.Command{SetRole: &c})
}

func (l *Leader) endGraces(ctx context.Context, services []string) {
	if len(services) == 0 {
		return
	}
	st := l.store.State()
	moves, _ := l.permitted(st, plan.AfterGrace(st, services))
	if len(moves) > 0 {
		l.log.Debug("the active node's grace is over", "moves", moves)
		l.tryCommit(ctx, cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
	}
}

// permitted leaves out the moves to nodes that may not take a role. The plan knows only the log.
func (r *roleTracker) permitted(moves []cluster.Move) (_ []cluster.Move, all bool) {
	planned := len(moves)
	moves = slices.DeleteFunc(moves, func(m cluster.Move) bool {
		s, judged := r.nodeRoles[nodeRoleKey{m.Service, m.To}]
		return judged && (s.mustWait || !s.standing.MayServe())
	})
	return moves, len(moves) == planned
}

// checkStandbys refuses to take out an active node if the server of every standby has failed to start. Only renewals
// report that.
func (l *Leader) checkStandbys(st *cluster.State, node string) error {
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		active := v.HasOwnRole() && v.Map.At(0).Owner == node && st.Nodes[node].Serves(name)
		if !active {
			continue
		}
		reports := l.leases.rolesIn(time.Now(), name)
		replaces := func(other string) bool {
			return other != node && st.Nodes[other].Serves(name) && !reports[other].StartFailed
		}
		if !slices.ContainsFunc(st.NodeNames(), replaces) {
			return fmt.Errorf("take out %s: service %s: %w", node, name, plan.ErrOnlyServer)
		}
	}
	return nil
}

// rolesIn returns what the nodes have last reported of a service. A check's result expires after one lease.
func (t *leaseTable) rolesIn(now time.Time, service string) role.Reports {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := role.Reports{}
	for name, e := range t.nodes {
		r := e.roles[service]
		if now.Sub(e.lastHeard) >= max(e.lease, t.timing.Lease) {
			r.Passes, r.Replica = 0, false
		}
		all[name] = r
	}
	return all
}

// claimEntered reports whether the log has all buckets and roles that a claimant has taken. The claimant takes no
// further role once it has applied its peer's death, so only a request from after that names them all.
func (l *Leader) claimEntered(r protocol.Renewal) bool {
	st := l.store.State()
	_, needed := plan.EnterRoles(st, r.Node, protocol.Claimed(r.Roles))
	return st.ClaimEntered(r.Node) && !needed && (len(r.Roles) == 0 || r.Knows >= st.Other(r.Node).Changed)
}

// cutServedRoles resets this node's connections of each service whose active node a claimant has been meanwhile (O11).
// A claimant that went by an old map has taken the role from nobody, so no move would show this node that its
// connections are outdated.
func (l *Leader) cutServedRoles(r protocol.Renewal) {
	if r.Node == l.quorum.node || !l.store.State().Nodes[l.quorum.node].Failed {
		return
	}
	for service, reported := range r.Roles {
		if reported.ServedByClaim {
			l.node.CutRole(service)
		}
	}
}
