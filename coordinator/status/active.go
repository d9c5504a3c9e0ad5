package status

import (
	"earshot/coordinator/api"
	"earshot/coordinator/internal/active"
	"earshot/raftstore/cluster"
)

// activeNode is the one that serves a service with one active node, or empty.
func activeNode(st *cluster.State, v cluster.Service, m mode) string {
	if m.fences(st, v) {
		return ""
	}
	return active.Node(st, v.Name)
}

// withRoles gives the nodes of such a service their roles.
func (f facts) withRoles(v cluster.Service, s api.ServiceStatus) api.ServiceStatus {
	s.Active, s.ActiveNode = v.Active, activeNode(f.state, v, f.mode)
	slot := v.Map.At(0)
	for i := range s.Nodes {
		share := &s.Nodes[i]
		switch n := f.state.Nodes[share.Name]; {
		case n.Name == s.ActiveNode:
			share.Role = api.RoleActive
		case active.Stops(v, n.Name):
			share.Role = api.RoleStopping
		case n.Failed || n.Witness || !v.Allows(n.Name):
		case n.Name == slot.Owner && len(slot.FormerOwners) > 0 && active.May(f.state, n.Name, v.Name):
			share.Role, share.Waiting, share.Inherit = api.RoleStarting, share.Own, ""
		default:
			share.Role = api.RoleStandby
		}
		if share.Role != api.RoleActive && share.Why == "" { // an owner that may not serve
			share.Why = whyNone(f.state.Nodes[share.Name], v.Name, share.HeldUntil != "")
		}
	}
	return s
}
