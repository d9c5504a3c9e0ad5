package leader

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// roles is what the leader's loop remembers of the services with one active node.
type roles struct {
	deaths map[uint64]time.Time // when this node learned of each, by its index. An election must not restart a grace
	rivals map[[2]string]rival  // by service and node
}

// A rival is a primary beside the active one. In a switchover both seem so for a moment.
type rival struct {
	since  time.Time
	passes uint64 // of the active node, a lease later
}

func (r *roles) noteDeaths(now time.Time, st *cluster.State) {
	before := r.deaths
	r.deaths = map[uint64]time.Time{}
	for _, n := range st.Nodes {
		if n.Failed {
			r.deaths[n.Changed] = cmp.Or(before[n.Changed], now)
		}
	}
}

// commitRoles ends graces (rule O9), and keeps the list of second primaries (rule O8).
func (l *Leader) commitRoles(ctx context.Context, now time.Time) {
	st, before := l.store.State(), l.roles.rivals
	l.roles.noteDeaths(now, st)
	l.roles.rivals = map[[2]string]rival{}
	var over []string
	for name, v := range st.Services {
		if plan.InGrace(st, v) && now.Sub(l.roles.deaths[st.Nodes[v.Map.At(0).Owner].Changed]) >= v.Grace {
			over = append(over, name)
		}
		if !v.FollowsPrimary() {
			continue
		}
		if c := l.roles.judge(now, l.timing.Lease, v, l.leases.rolesIn(now, name), before); len(c.Bar)+len(c.Clear) > 0 {
			c.Epoch = l.store.State().Epoch
			l.log.Info("roles of a database have changed", "service", name, "second_primaries", c.Bar, "replicas", c.Clear)
			l.try(ctx, cluster.Command{SetRole: &c})
		}
	}
	if len(over) == 0 {
		return
	}
	if moves := plan.AfterGrace(st, over); len(moves) > 0 {
		l.log.Warn("the active node's grace is over", "moves", moves)
		l.try(ctx, cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
	}
}

// judge bars a rival once the active node has passed a check that began after it.
func (r *roles) judge(now time.Time, lease time.Duration, v cluster.Service, told map[string]protocol.Role, before map[[2]string]rival) cluster.SetRole {
	c, owner := cluster.SetRole{Service: v.Name}, v.Map.At(0).Owner
	for _, node := range slices.Sorted(maps.Keys(told)) {
		switch barred, passes := slices.Contains(v.Barred, node), told[owner].Passes; {
		case barred && told[node].Replica:
			c.Clear = append(c.Clear, node)
		case !barred && node != owner && told[node].Passes > 0 && passes > 0:
			one := before[[2]string{v.Name, node}]
			if one.since = cmp.Or(one.since, now); now.Sub(one.since) < lease || passes < one.passes {
				one.passes = passes
			}
			if r.rivals[[2]string{v.Name, node}] = one; passes >= one.passes+2 {
				c.Bar = append(c.Bar, node)
			}
		}
	}
	return c
}

// rolesIn is what the nodes that were just heard say of a service.
func (t *leaseTable) rolesIn(now time.Time, service string) map[string]protocol.Role {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]protocol.Role{}
	for name, e := range t.nodes {
		if now.Sub(e.heard) < max(e.lease, t.timing.Lease) {
			all[name] = e.roles[service]
		}
	}
	return all
}

// claimEntered reports whether the log has all that a claimant has taken. It takes no further role once it has applied
// its peer's death, so only a request from after that names them all.
func (l *Leader) claimEntered(r protocol.Renewal) bool {
	st, taken := l.store.State(), protocol.Claimed(r.Roles)
	l.taken.Store(&taken)
	_, needed := plan.EnterRoles(st, r.Node, taken)
	return st.ClaimEntered(r.Node) && !needed && (len(r.Roles) == 0 || r.Knows >= st.Other(r.Node).Changed)
}
