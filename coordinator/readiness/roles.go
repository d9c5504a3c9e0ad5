package readiness

import (
	"maps"
	"net"
	"strings"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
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

// connectCheck finds a server without a socket on this node, as in a container. It needs the virtual IP.
func connectCheck(d cluster.Definition) []health.Spec {
	for _, spec := range listenerCheck(d) {
		if port, isTCP := strings.CutPrefix(spec.Target, "tcp/"); isTCP {
			return []health.Spec{{Kind: "tcp", Target: net.JoinHostPort(d.Address.Addr().String(), port)}}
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
	listeners, connects, paused := map[string][]health.Spec{}, map[string][]health.Spec{}, map[string]bool{}
	for name, v := range st.Services {
		if v.Allows(c.node) && v.Follows == "" && (v.RoleBy == cluster.RoleByDatabase || v.RoleBy == cluster.RoleByHook) {
			listeners[name] = listenerCheck(v.Definition)
		}
		if c.socketMissing[name] {
			connects[name] = connectCheck(v.Definition)
		}
		paused[name] = c.startedByHook(v) && !c.started[st.Lead(name).Name]
	}
	for _, h := range append([]Health{c.checks, c.listeners}, c.others...) {
		if m, real := h.(*health.Monitor); real {
			m.Pause(paused)
		}
	}
	_, _ = c.listeners.Set(listeners), c.connects.Set(connects) // the ports have been validated
}

// addHookless is for a node without the hook on_role. If a service with role_by: hook has no check, its socket counts
// as the check. The caller holds the lock.
func (c *clusterChecks) addHookless(st *cluster.State, verdicts map[string]health.Verdict) {
	for name, socket := range c.listeners.Verdicts() {
		_, checked := verdicts[name]
		if v := st.Services[name]; v.RoleBy == cluster.RoleByHook && !c.hasHook && !checked && !v.Checked() {
			verdicts[name] = socket
		}
	}
}

// port is the verdict on the first port of a server that the hook has started. The caller holds the lock.
func (c *clusterChecks) port(st *cluster.State, service string) (_ health.Verdict, known bool) {
	socket, known := c.listeners.Verdicts()[service]
	missing, decided := c.socketMissing[service]
	found := socket.State == health.Passing
	if found && (missing || !decided) || socket.State == health.Failing && !decided {
		c.socketMissing[service] = !found
		c.followRoles(st)
	}
	if connect, runs := c.connects.Verdicts()[service]; runs && connect.State != health.Failing {
		return connect, true
	}
	return socket, known
}

// SetHook says whether this node has the hook on_role.
func (n *Node) SetHook(has bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	n.stored.hasHook = has
	n.stored.followed = nil
}

// SetStarted says whether the hook has started a service's server.
func (n *Node) SetStarted(service string, started bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	n.stored.started[service] = started
	delete(n.stored.socketMissing, service)
	n.stored.followRoles(n.cfg.Store.State())
}

// AwaitsHook reports that the hook on_role starts a service's server, and has not done so on this node.
func (n *Node) AwaitsHook(service string) bool {
	st := n.cfg.Store.State()
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	return n.stored.startedByHook(st.Services[service]) && !n.stored.started[st.Lead(service).Name]
}

// Server is the verdict on a server that the hook has started. Any other server passes. guessed: the service has no check, so
// the verdict is about its first port.
func (n *Node) Server(service string) (v health.Verdict, guessed bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	st, v, checked := n.ofHook(service)
	if checked {
		return v, false
	}
	if n.stored.startedByHook(st.Services[service]) {
		v, guessed = n.stored.port(st, service)
	}
	if !guessed {
		return health.Verdict{State: health.Passing}, false
	}
	return v, true
}

// Follower is the verdict on a service that follows another, if the hook starts their server.
func (n *Node) Follower(service string) (v health.Verdict, checked bool) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	_, v, checked = n.ofHook(service)
	return v, checked
}

// ofHook is the verdict of a service's own check, if the hook starts its server. The caller holds n.stored.mu.
func (n *Node) ofHook(service string) (_ *cluster.State, v health.Verdict, checked bool) {
	st, verdicts := n.allVerdicts()
	if n.stored.startedByHook(st.Services[service]) {
		maps.Copy(verdicts, n.stored.checks.Verdicts()) // an earlier pass is of another server
		v, checked = verdicts[service]
	}
	return st, v, checked
}

// Listens reports whether clients can connect to a server that the hook has started, although it fails its check.
func (n *Node) Listens(service string, check health.Verdict) bool {
	if check.State != health.Failing {
		return false
	}
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	if port, known := n.stored.port(n.cfg.Store.State(), service); known {
		return port.State == health.Passing
	}
	return check.Alive
}

// roleWarnings say why a failover to this node would not work, or its own server does not.
func (n *Node) roleWarnings() (all []warning.Warning) {
	n.stored.mu.Lock()
	hasHook := n.stored.hasHook
	n.stored.mu.Unlock()
	st := n.cfg.Store.State()
	all = n.absenceWarnings(st)
	for name, v := range st.Services {
		if n.cfg.Witness || v.RoleBy == "" || v.Follows != "" || !v.Allows(n.cfg.Node) {
			continue
		}
		all = append(all, n.barWarning(st, v)...)
		if v.RoleBy == cluster.RoleByHook && !hasHook {
			all = append(all, warning.FailoverAtRisk.Of(name, "it has no hook on_role to start %s; if the server runs on all nodes: earshot service set %[1]s role_by=earshot", name))
		}
		if why := n.pastRoleFailure(name); why != "" {
			all = append(all, warning.FailoverAtRisk.Of(name, "it may fail to take %s over: %s. After a repair: earshot in %s", name, why, n.cfg.Node))
		}
	}
	return all
}

// SetStartFailed says whether the server has failed to come up. That outlasts the agent.
func (n *Node) SetStartFailed(service string, failed bool) {
	n.cfg.Memory.Change(service, func(r *role.Record) { r.StartFailed = failed })
}

// Unrepaired has the age of a server's failure, by service, while nothing has shown a repair. The followers of a role
// share its server.
func (n *Node) Unrepaired() map[string]time.Duration {
	st := n.cfg.Store.State()
	ages := map[string]time.Duration{}
	for name, v := range st.Services {
		if !v.OneActive() {
			continue
		}
		if at, failed := n.roleFailedAt(st.Lead(name).Name); failed {
			ages[name] = max(time.Since(at), 0)
		}
	}
	return ages
}

// roleFailedAt is the end of the last hold-down, or the agent's start if the failure is older.
func (n *Node) roleFailedAt(service string) (at time.Time, failed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if all := n.found[service]; all != nil && all.of[cause.Role].text != "" {
		return all.of[cause.Role].until, true
	}
	return n.startedAt, n.cfg.Memory.Of(service).StartFailed
}

// pastRoleFailure describes a failure of the hook whose hold-down is over, while nothing has shown a repair.
func (n *Node) pastRoleFailure(service string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var failure condition
	if all := n.found[service]; all != nil {
		failure = all.of[cause.Role]
	}
	switch {
	case failure.holds():
		return ""
	case failure.text == "" && n.cfg.Memory.Of(service).StartFailed: // under an earlier agent
		return "its server did not come up"
	}
	return failure.text
}
