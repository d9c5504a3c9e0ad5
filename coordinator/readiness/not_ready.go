package readiness

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// flowsLostAfter is how long a service without a grace must be unreachable before its flows are lost.
// A link goes down for a second or so when its settings change, or when a switch looks for loops. That costs
// no TCP connection anything.
const flowsLostAfter = 2 * time.Second

// NotReady is Faults with the sentences alone, as a renewal carries them.
func (n *Node) NotReady() (reasons map[string]string, fallback map[string]bool) {
	faults, fallback := n.Faults()
	return faults.Texts(), fallback
}

// NotReadyToClaim is NotReady for a takeover without a leader. A check that fails on all nodes must not prevent that,
// if this node's server is alive.
func (n *Node) NotReadyToClaim() map[string]string {
	faults, fallback := n.Faults()
	st := n.cfg.Store.State()
	maps.DeleteFunc(faults, func(service string, fault cause.Fault) bool {
		v := st.Lead(service)
		standsIn := fault.Cause == cause.Check && fallback[service] && (!v.OneActive() || v.EarshotDecides())
		passes := func(name string) bool { return st.Nodes[name].Serves(service) }
		return standsIn && !slices.ContainsFunc(st.NodeNames(), passes)
	})
	return faults.Texts()
}

// Faults says, by service, why this node cannot serve it. fallback has the services among these that the node can
// still serve if no other node does. Its value is true if the node passes the check for that case.
//
// A check that has no result yet changes nothing if the kernel is serving clients: a node whose
// agent restarts keeps its buckets. Otherwise the check has to pass first.
func (n *Node) Faults() (faults cause.Faults, fallback map[string]bool) {
	// The verdicts are read before the fields: a reload calls SetAnswering, and then replaces the checks.
	st, verdicts, fallbacks, excluded := n.verdicts()
	self := n.logged(st)
	n.mu.Lock()
	defer n.mu.Unlock()
	faults, fallback = cause.Faults{}, map[string]bool{}
	maps.Copy(faults, excluded)
	addFound := func(before cause.Cause) {
		for service, all := range n.found {
			inGrace := n.inGrace(st, service)
			reported := func(c cause.Cause) bool { return c < before && !(inGrace && isAbsence(c)) }
			addFault(faults, service, all.first(reported))
		}
	}
	addFound(cause.Check)
	for service, v := range verdicts {
		logged := loggedFault(self, service)
		fault := cause.Fault{Cause: cause.Check, Text: v.Reason}
		switch {
		case faults.Cause(service) != cause.None, v.State == health.Passing:
			continue
		case st.Services[service].FollowsPrimary() && n.answerOf(st.Services[service], v) == role.Replica:
			fault.Text = cause.ReplicaText
		case v.State == health.Failing:
		case logged.Cause == cause.AwaitsCheck, logged.Cause.Row().Planned: // the wait for the first result is no failure
			faults[service] = logged
			if passes, known := self.FallbackReady[service]; known {
				fallback[service] = passes
			}
			continue
		case n.started && !n.answering:
			fault = cause.Fault{Cause: cause.Unchecked, Text: cause.UncheckedText}
			v.Alive = keepsRoleUnchecked(st.Lead(service), n.cfg.Node, v)
		case logged.Cause == cause.None:
			continue
		default: // a restart of the agent must not change the node's rank either
			faults[service], fallback[service] = logged, self.FallbackReady[service]
			continue
		}
		faults[service] = fault
		fallback[service] = isPreferredFallback(st, service, v, fallbacks)
	}
	if n.leaving.Text != "" {
		markLeaving(st, n.leaving, faults, fallback)
	}
	addFound(cause.None)
	n.keepLogged(self, faults)
	return faults, fallback
}

// addFault gives a service a fault, unless the service has one already.
func addFault(faults cause.Faults, service string, fault cause.Fault) {
	if fault.Text != "" && faults.Cause(service) == cause.None {
		faults[service] = fault
	}
}

// loggedFault is the fault that the log has for a node and a service.
func loggedFault(self cluster.Node, service string) cause.Fault {
	return cause.Fault{Cause: self.Cause(service), Text: self.NotReady[service]}
}

// logged is what the log says of this node. The faults in a replayed state may be long over.
func (n *Node) logged(st *cluster.State) cluster.Node {
	if n.cfg.Replays != nil && n.cfg.Replays(st) {
		return cluster.Node{}
	}
	return st.Nodes[n.cfg.Node]
}

// firstVerdictTime is how long a restarted agent may take to judge its firewall and its routes.
const firstVerdictTime = 3 * time.Second

// keepLogged repeats a fault of the firewall or the route that the log has, until a restarted agent has had time to
// find that fault again. The caller holds the lock.
func (n *Node) keepLogged(self cluster.Node, faults cause.Faults) {
	if n.started && (!n.answering || time.Since(n.startedAt) > firstVerdictTime) {
		return
	}
	for service := range self.NotReady {
		logged := loggedFault(self, service)
		if logged.Cause == cause.Firewall || logged.Cause == cause.Route {
			addFault(faults, service, logged)
		}
	}
}

// FlowsAre reports whether any cause holds that gives the flows of a service this fate.
func (n *Node) FlowsAre(service string, fate cause.Flows) bool {
	_, verdicts, _, _ := n.verdicts()
	gives := func(c cause.Cause) bool { return c.Row().Flows == fate }
	n.mu.Lock()
	defer n.mu.Unlock()
	return verdicts[service].State == health.Failing && gives(cause.Check) || n.found[service].has(gives)
}

// isPreferredFallback reports whether a node whose check fails is among the first to serve while all fail. A fallback check
// decides that. Without such a check, a server that is alive comes before a dead one, unless clients are to be refused.
func isPreferredFallback(st *cluster.State, service string, v health.Verdict, fallbacks map[string]health.Verdict) bool {
	if lighter, has := fallbacks[service]; has {
		return lighter.State == health.Passing
	}
	s := st.Services[service]
	refuses := s.Fallback == cluster.FallbackRefuse && !s.EarshotDecides()
	return v.Alive && !refuses
}

// keepsRoleUnchecked reports whether an active node whose check has no verdict ranks as alive. After a boot, the first
// node on which a wrong check fails would otherwise take the role. A standby gains no rank: its server may be starting.
func keepsRoleUnchecked(lead cluster.Service, node string, v health.Verdict) bool {
	return v.Listens && lead.RoleBy == cluster.RoleByEarshot && lead.Map.At(0).Owner == node
}

// markLeaving gives all services the reason of a planned absence. The kernel of a stopped agent still serves, so that
// node stays a fallback: if all agents stop, none may refuse clients.
func markLeaving(st *cluster.State, leaving cause.Fault, faults cause.Faults, fallback map[string]bool) {
	for service := range st.Services {
		switch other := faults.Cause(service); {
		case other == cause.NotInNodes:
			continue
		case leaving.Cause == cause.Shutdown:
			delete(fallback, service)
		case other == cause.None:
			fallback[service] = true
		}
		faults[service] = leaving
	}
}

// verdicts returns the verdicts of the file's checks and of the cluster's, under one state. excluded says why the node
// cannot serve services whatever a check says.
func (n *Node) verdicts() (st *cluster.State, verdicts, fallbacks map[string]health.Verdict, excluded cause.Faults) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	st, verdicts = n.allVerdicts()
	maps.DeleteFunc(verdicts, func(name string, _ health.Verdict) bool { return n.stored.startedByHook(st.Services[name]) }) // see Server
	n.stored.addHookless(st, verdicts)
	n.failBarred(st, verdicts)
	fallbacks = n.stored.fallbacks.Verdicts()
	if n.cfg.Fallback != nil {
		maps.Copy(fallbacks, n.cfg.Fallback.Verdicts())
	}
	return st, verdicts, fallbacks, n.stored.excluded
}

// allVerdicts returns the verdicts of the main checks, without the fallback checks. The caller holds n.stored.mu.
func (n *Node) allVerdicts() (st *cluster.State, verdicts map[string]health.Verdict) {
	st = n.cfg.Store.State()
	if !n.cfg.Witness {
		n.stored.follow(st)
	}
	verdicts = n.stored.verdicts(st)
	if n.cfg.Health != nil {
		maps.Copy(verdicts, n.cfg.Health.Verdicts())
	}
	return st, verdicts
}

// SetAnswering says whether the kernel was serving clients when this process, or its newest
// health checks, began.
func (n *Node) SetAnswering(answering bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.started, n.answering = true, answering
	n.startedAt = cmp.Or(n.startedAt, time.Now())
}

// changed asks for a renewal, so that the leader learns of a change at once. If it did so a moment ago, the next
// regular renewal reports the change.
func (n *Node) changed(now time.Time) {
	n.mu.Lock()
	soon := now.Sub(n.renewedAt) < n.cfg.Pace
	if !soon {
		n.renewedAt = now
	}
	n.mu.Unlock()
	if !soon {
		n.cfg.Lease.RenewNow()
	}
}

// FlowsLost reports that the node's flows of the service are lost: none of their packets has
// reached it for some time, or will reach it any more.
func (n *Node) FlowsLost(service string) bool {
	grace := n.cfg.Store.State().Services[service].FlowGrace()
	began, limit := n.UnreachableSince(service), max(grace, flowsLostAfter)
	if n.Has(service, cause.CutOff) { // the segment test notices a repair late
		limit = grace + flowsLostAfter
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.flowsLost || !began.IsZero() && time.Since(began) >= limit
}

// GiveUpFlows says that all flows of this node are lost.
func (n *Node) GiveUpFlows() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.flowsLost = true
}

// Retire says that this node serves nothing from now on, because its machine shuts down.
func (n *Node) Retire() { n.leave(cause.Fault{Cause: cause.Shutdown, Text: cause.ShutdownText}) }

// Stop says that this node is to get no new flows, because its agent is stopped.
func (n *Node) Stop() { n.leave(cause.Fault{Cause: cause.Stop, Text: cause.StopText}) }

func (n *Node) leave(why cause.Fault) {
	n.mu.Lock()
	n.leaving = why
	n.mu.Unlock()
	n.cfg.Lease.RenewNow()
}
