package readiness

import (
	"fmt"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Each move of a role resets all connections. So the active node reports a fault of its network only after the
// service's grace. A node that is silent altogether gets the same time (O9).

// isAbsence reports whether a cause is a fault of the node's network. The default route counts, because it goes with
// its link.
func isAbsence(c cause.Cause) bool {
	return c == cause.Link || c == cause.CutOff || c == cause.Route || c == cause.Firewall
}

// inGrace reports whether the node still keeps such a fault from the leader. The caller holds the lock.
func (n *Node) inGrace(st *cluster.State, service string) bool {
	lead := st.Lead(service)
	if !lead.OneActive() || isAbsence(st.Nodes[n.cfg.Node].Cause(service)) { // an earlier agent has reported it
		return false
	}
	active := lead.Map.At(0).Owner == n.cfg.Node || n.cfg.Memory.Of(lead.Name).Holds(lead)
	found, now := n.found[service], time.Now()
	if !active || found.absent.IsZero() {
		return false
	}
	spent := n.absences[service]
	spent.Note(found.absent, now, min(now.Sub(found.absent), lead.Grace))
	n.absences[service] = spent
	return !spent.Outlasts(lead.Grace)
}

// absenceWarnings keep the status from saying that clients are served meanwhile.
func (n *Node) absenceWarnings(st *cluster.State) (all []warning.Warning) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for service, found := range n.found {
		if n.inGrace(st, service) {
			why := fmt.Sprintf("%s; it stays active for the grace of %v, unless you run `earshot move`", found.first(isAbsence).Text, st.Lead(service).Grace)
			all = append(all, warning.NotReady(service, why))
		}
	}
	return all
}
