package status

import (
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/leader/role"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// activeNode is the node that serves a service with one active node, or empty.
func activeNode(st *cluster.State, v cluster.Service, m mode) string {
	if m.fences(st, v) {
		return ""
	}
	return role.ActiveNode(st, v.Name)
}

// withRoles gives the nodes of such a service their roles.
func (f facts) withRoles(v cluster.Service, s api.ServiceStatus) api.ServiceStatus {
	s.Active = v.Active
	s.ActiveNode = activeNode(f.state, v, f.mode)
	slot := v.Map.At(0)
	lead := f.state.Lead(v.Name).Name
	starts := s.ActiveNode != "" && f.nodes[s.ActiveNode].Roles[lead].Pending
	s.RoleBy, s.Follows = v.RoleBy, v.Follows
	if starts {
		s.ActiveNode = ""
	}
	for i := range s.Nodes {
		share := &s.Nodes[i]
		switch n := f.state.Nodes[share.Name]; {
		case n.Name == s.ActiveNode:
			share.Role = api.RoleActive
		case role.IsStopping(v, n.Name):
			share.Role = api.RoleStopping
			share.StopFails = f.nodes[n.Name].Roles[lead].StopFails
		case n.Out && v.RoleBy != "" && n.Name != slot.Owner:
		case n.Failed || n.Witness || !v.Allows(n.Name):
		case n.Name == slot.Owner && (starts || len(slot.FormerOwners) > 0) && role.MayBeActive(f.state, n.Name, v.Name):
			share.Role = api.RoleStarting
			share.Waiting = share.Own
			share.Inherit = ""
		default:
			share.Role = api.RoleStandby
		}
		if slices.Contains(f.state.Lead(v.Name).Barred, share.Name) && share.Unfit == "" && share.Role != "" {
			share.Unfit = cluster.ErrSecondPrimary.Error()
			share.Why = cluster.ErrSecondPrimary.Error()
		}
		if share.Role != api.RoleActive && share.Why == "" { // an owner that may not serve
			share.Why = whyNone(f.state.Nodes[share.Name], v.Name, share.HeldUntil != "")
		}
	}
	return s
}

// noActiveNode is the warning of a service whose role has no living owner. It says if a grace keeps the role there.
func noActiveNode(st *cluster.State, v cluster.Service, m mode) warning.Warning {
	w := warning.NoOwner.Of(v.Name, "%s is down: no node is active", v.Name)
	lead := st.Lead(v.Name)
	if !role.Awaited(st, lead) {
		return w
	}
	owner := lead.Map.At(0).Owner
	w.Text += fmt.Sprintf(" until %s returns, or its grace of %v is over", owner, lead.Grace)
	const runs = "The grace runs while the gateway replies or a client asks for the virtual IP, and otherwise begins after a minute."
	w.Remedy = fmt.Sprintf("Wait, or end the grace with `earshot out %s`. %s", owner, runs)
	if m != byLeader { // no command works without a quorum
		w.Remedy = "Wait, or try the service from a client on the nodes' network. " + runs
	}
	return w
}

// switchoverWarnings say what a service waits for that is between two active nodes. A hook may take minutes, and only a
// warning pages.
func switchoverWarnings(s api.Status, known []warning.Warning) (all []warning.Warning) {
	for _, v := range s.Services {
		explains := func(w warning.Warning) bool { return w.Severity == warning.Critical && w.Service() == v.Name }
		if v.Active == "" || v.ActiveNode != "" || slices.ContainsFunc(known, explains) {
			continue
		}
		with := func(role string) int {
			return slices.IndexFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Role == role })
		}
		if i := with(api.RoleStopping); i >= 0 {
			w := warning.NoOwner.Of(v.Name, "%s is down: no node is active until its server has stopped on %s", v.Name, v.Nodes[i].Name)
			w.Remedy = "Wait, or see that node's log for the hook `on_role`. `earshot move --force` does not wait for it."
			all = append(all, w)
		} else if i := with(api.RoleStarting); i >= 0 {
			w := warning.NoOwner.Of(v.Name, "%s is down: no node is active until its server has started on %s", v.Name, v.Nodes[i].Name)
			w.Remedy = "Wait, or choose another node with `earshot move`. The next node tries when `hook_timeout` is over."
			all = append(all, w)
		}
	}
	return all
}

// standbyWarning says why no standby would take over, unless each warns of that itself.
func standbyWarning(st *cluster.State, v cluster.Service) []warning.Warning {
	if !v.OneActive() || v.RoleBy == "" || v.Follows != "" || len(st.Nodes) < 2 {
		return nil
	}
	able := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return !st.Nodes[name].In() || !v.Allows(name) })
	switch {
	case len(able) == 1 && role.Awaited(st, v): // that node is about to take over
	case len(able) < 2:
		return []warning.Warning{warning.FailoverAtRisk.Of(v.Name, "service %s has no standby: no other of its nodes is in", v.Name)}
	}
	return nil
}
