package plan

import (
	"errors"
	"fmt"
	"slices"

	"earshot/coordinator/leader/role"
	"earshot/raftstore/cluster"
)

// ErrOnlyServer refuses to take out a node that no other node can replace.
var ErrOnlyServer = errors.New("no other node can serve it, so its clients would fail")

// InGrace reports whether the service's active node is dead, and keeps its role until the grace is over (O9).
func InGrace(st *cluster.State, v cluster.Service) bool { return role.Awaited(st, v) }

// AfterGrace returns the moves that are due when these services have waited long enough.
func AfterGrace(st *cluster.State, services []string) []cluster.Move {
	return slices.DeleteFunc(Plan(st, nil, MoveBudget{graceOver: services}), func(m cluster.Move) bool { return !slices.Contains(services, m.Service) })
}

// EnterRoles returns the next command that makes a claimant the active node of a service whose role it has taken.
func EnterRoles(st *cluster.State, claimant string, taken []string) (c cluster.Command, needed bool) {
	for _, name := range taken {
		if st.Services[name].RoleBy == "" {
			continue // the claimant has missed the key's removal, and the stored format may not have SetRole
		}
		if v := st.Services[name]; v.OneActive() && v.Follows == "" && st.Nodes[v.Map.At(0).Owner].Failed && st.ClaimEntered(claimant) {
			return cluster.Command{SetRole: &cluster.SetRole{Service: name, Epoch: st.Epoch, Active: claimant}}, true
		}
	}
	return c, false
}

func checkRolesWithout(st *cluster.State, node string) error {
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		if !v.OneActive() || v.RoleBy == "" || v.Map.At(0).Owner != node || !st.Nodes[node].Serves(name) {
			continue
		}
		replaced := false
		for other := range st.WithFailed(node).Eligible(name) {
			replaced = replaced || st.Nodes[other].Serves(name)
		}
		if !replaced || v.FollowsPrimary() {
			return fmt.Errorf("take out %s: service %s: %w", node, name, ErrOnlyServer)
		}
	}
	return nil
}
