package readiness

import (
	"maps"
	"slices"
	"strings"

	"earshot/coordinator/health"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// What a health check means depends on who decides the service's role.

// listenerCheck finds out whether a server runs at all. A service without a single port has none.
func listenerCheck(d cluster.Definition) []health.Spec {
	for _, port := range d.Ports {
		if strings.Contains(port, "/") && !strings.Contains(port, "-") {
			return []health.Spec{{Kind: "socket", Target: port}}
		}
	}
	return nil
}

// startedByHook reports whether the service's server runs only on the active node. The caller holds the lock.
func (c *clusterChecks) startedByHook(v cluster.Service) bool {
	return c.hasHook && v.RoleBy == cluster.RoleByHook
}

// followRoles lets checks run only where a server should. The caller holds the lock.
func (c *clusterChecks) followRoles(st *cluster.State) {
	listeners, paused := map[string][]health.Spec{}, map[string]bool{}
	for name, v := range st.Services {
		if v.Allows(c.node) && v.Follows == "" && (v.RoleBy == cluster.RoleByDatabase || c.startedByHook(v) && !v.Checked()) {
			listeners[name] = listenerCheck(v.Definition)
		}
		paused[name] = c.startedByHook(v) && !c.started[st.Lead(name).Name]
	}
	for _, h := range append([]Health{c.checks, c.listeners}, c.others...) {
		if m, real := h.(*health.Monitor); real {
			m.Pause(paused)
		}
	}
	_ = c.listeners.Set(listeners) // the ports have been validated
}

// SetHook says whether this node has the hook on_role.
func (n *Node) SetHook(has bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	n.stored.hasHook, n.stored.followed = has, nil
}

// SetStarted says whether the hook has started a service's server.
func (n *Node) SetStarted(service string, started bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	n.stored.started[service] = started
	n.stored.followRoles(n.cfg.Store.State())
}

// Server is the verdict on a server that the hook has started. Any other passes. guessed: the service has no check, so
// the verdict is about a socket at its first port.
func (n *Node) Server(service string) (v health.Verdict, guessed bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	st, verdicts := n.allVerdicts()
	if v.State = health.Passing; !n.stored.startedByHook(st.Services[service]) {
		return v, false
	}
	maps.Copy(verdicts, n.stored.checks.Verdicts()) // an earlier pass is of another server
	if socket, has := n.stored.listeners.Verdicts()[service]; has {
		v, guessed = socket, true
	}
	for _, name := range st.Group(service) {
		if one, has := verdicts[name]; has && one.State != health.Passing && v.State != health.Failing {
			v, guessed = one, false
		}
	}
	return v, guessed
}

// listens is true unless the server of a database is known to be gone.
func (n *Node) listens(service string) bool {
	v := n.stored.listeners.Verdicts()[service]
	return v.State != health.Failing || v.Alive
}

// Excused reports that this node fails a check only because its database has another role (rule O4). byCheck is the second
// result of NotReady.
func (n *Node) Excused(st *cluster.State, service string, byCheck map[string]bool) bool {
	v := st.Services[service]
	if _, fails := byCheck[service]; !fails || st.RejectsFlows(service) || v.RoleBy != cluster.RoleByDatabase {
		return fails && v.OneActive() && v.RoleBy == "" && !st.RejectsFlows(service)
	}
	_, verdicts, _, _ := n.verdicts()
	return (verdicts[service].Alive || verdicts[service].State == health.Unknown) && n.listens(service)
}

// WithDatabases adds to this node's roles whether each database is a primary or a replica.
func (n *Node) WithDatabases(roles map[string]protocol.Role) map[string]protocol.Role {
	if len(roles) == 0 {
		return nil
	}
	st, verdicts, _, _ := n.verdicts()
	measured := n.Measure()
	for name, r := range roles {
		if v := verdicts[name]; st.Services[name].FollowsPrimary() && v.State == health.Passing {
			r.Passes = measured[name].Passes
		} else if st.Services[name].FollowsPrimary() { // a program fails alike for a replica and for no server
			r.Replica = v.Alive && (!st.Services[name].LocalCheck || n.listens(name))
		}
		roles[name] = r
	}
	return roles
}

// roleWarnings say why a failover to this node would not work, or its own server does not.
func (n *Node) roleWarnings() (all []warning.Warning) {
	n.stored.mu.Lock()
	hasHook := n.stored.hasHook
	n.stored.mu.Unlock()
	for name, v := range n.cfg.Store.State().Services {
		if n.cfg.Witness || v.RoleBy == "" || v.Follows != "" || !v.Allows(n.cfg.Node) {
			continue
		}
		if slices.Contains(v.Barred, n.cfg.Node) && n.WithDatabases(map[string]protocol.Role{name: {}})[name].Passes > 0 {
			all = append(all, warning.SecondPrimary.Of(name, "its database is a second primary of %s, and gets no clients", name))
		}
		if v.RoleBy == cluster.RoleByHook && !hasHook {
			all = append(all, warning.FailoverAtRisk.Of(name, "it has no hook on_role to start %s; if the server runs on all nodes: earshot service set %[1]s role_by=earshot", name))
		}
		if why := n.pastRoleFailure(name); why != "" {
			all = append(all, warning.FailoverAtRisk.Of(name, "it may fail to take %s over: %s. After a repair: earshot in %s", name, why, n.cfg.Node))
		}
	}
	return all
}

// pastRoleFailure is one whose hold-down is over, while nothing has shown a repair.
func (n *Node) pastRoleFailure(service string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if all := n.found[service]; all != nil && !all.of[cause.Role].holds() {
		return all.of[cause.Role].text
	}
	return ""
}
