package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/internal/role"
	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// roleTracker is what the leader's loop remembers of the services with role_by.
type roleTracker struct {
	deaths    map[uint64]time.Time // when this node learned of each, by its index. An election must not restart a grace
	nodeRoles map[nodeRoleKey]nodeRole
}

type nodeRoleKey struct{ service, node string }

// A nodeRole is one node's part in one service, by the last step.
type nodeRole struct {
	streak   role.Streak
	standing role.Standing
	mustWait bool // see standbyMustWait
}

func (r *roleTracker) noteDeaths(now time.Time, st *cluster.State) {
	before := r.deaths
	r.deaths = map[uint64]time.Time{}
	for _, n := range st.Nodes {
		if n.Failed {
			r.deaths[n.Changed] = cmp.Or(before[n.Changed], now)
		}
	}
}

// graceOver reports whether a silent active node has had its time. That starts again when this node has been cut off.
func (l *Leader) graceOver(now time.Time, st *cluster.State, v cluster.Service) bool {
	if !role.Awaited(st, v) {
		return false
	}
	died := l.roles.deaths[st.Nodes[v.Map.At(0).Owner].Changed]
	return now.Sub(protocol.Latest(died, l.node.CutOff(v.Name))) >= v.Grace
}

// commitRoles has the log follow the role table: its bars (rule O8), and the end of a grace (rule O9).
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

// decideBars gives each node its standing, and returns the bars that the log has otherwise.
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

// standbyMustWait reports whether a standby that has been ready for so long must still wait for an active node without a link.
// The links of all nodes may have failed, and the grace counts only the time in which clients could reach another one.
func standbyMustWait(st *cluster.State, v cluster.Service, ready time.Duration) bool {
	owner := st.Nodes[v.Map.At(0).Owner]
	unreachable := owner.In() && owner.Cause(v.Name).Row().Flows == cause.Lost
	return v.EarshotDecides() && unreachable && ready < v.Grace
}

// readyFor is for how long a node has been heard without a break, and has said that it can serve a service. The log is no
// evidence: it has a node as ready that lost its link while it could not reach the leader.
func (t *leaseTable) readyFor(now time.Time, node, service string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.nodes[node]
	if e == nil || e.lastHeard.IsZero() {
		return 0
	}
	return now.Sub(e.probation.reliableSince(service))
}

func (l *Leader) commitBars(ctx context.Context, c cluster.SetRole) {
	if len(c.Bar)+len(c.Clear) == 0 {
		return
	}
	l.log.Info("roles of a database have changed", "service", c.Service, "barred", c.Bar, "cleared", c.Clear)
	l.tryCommit(ctx, cluster.Command{SetRole: &c})
}

func (l *Leader) endGraces(ctx context.Context, services []string) {
	if len(services) == 0 {
		return
	}
	st := l.store.State()
	moves, _ := l.permitted(st, plan.AfterGrace(st, services))
	if len(moves) > 0 {
		l.log.Warn("the active node's grace is over", "moves", moves)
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

// checkStandbys refuses to take out an active node if no other one's server has come up. The log does not have that.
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

// rolesIn is what the nodes have last said of a service.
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

// claimEntered reports whether the log has all that a claimant has taken. It takes no further role once it has applied
// its peer's death, so only a request from after that names them all.
func (l *Leader) claimEntered(r protocol.Renewal) bool {
	st := l.store.State()
	_, needed := plan.EnterRoles(st, r.Node, protocol.Claimed(r.Roles))
	return st.ClaimEntered(r.Node) && !needed && (len(r.Roles) == 0 || r.Knows >= st.Other(r.Node).Changed)
}

// cutServedRoles is rule O11 for a claimant that has served by an old map. It has taken nothing, so no move tells this
// node that its connections are outdated.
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
