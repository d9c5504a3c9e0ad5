// Package active says which node answers for a service with `active: one`.
package active

import (
	"slices"

	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

// May reports whether the state lets a node answer if it has the bucket (rule O4). One that is only about to
// leave goes on until it has a successor.
func May(st *cluster.State, node, service string) bool {
	n := st.Nodes[node]
	why := n.Cause(service)
	switch lead := st.Lead(service); {
	case lead.EarshotDecides(): // rule O7
		return n.Name != "" && !n.Failed && n.Cause(lead.Name) != cause.Role
	case lead.Name != service && lead.Name != "" && !May(st, node, lead.Name):
		return false
	}
	passes, checked := n.FallbackReady[service]
	leaves := why == cause.NotInNodes || why.Row().Planned && (passes || !checked)
	return n.Name != "" && !n.Failed && (why == cause.None || leaves) && !st.RejectsFlows(service)
}

// Node is the active node. It is empty during a move, while no node can serve, and for any other kind of service.
func Node(st *cluster.State, service string) string {
	v := st.Services[service]
	if !v.OneActive() {
		return ""
	}
	if slot := v.Map.At(0); len(slot.FormerOwners) == 0 && May(st, slot.Owner, service) {
		return slot.Owner
	}
	return ""
}

// Stops reports whether the next active node waits for this one.
func Stops(v cluster.Service, node string) bool {
	return v.OneActive() && slices.Contains(v.Map.At(0).FormerOwners, node)
}

// Waits reports whether any address of the service's role has a node that has yet to stop (rule O10).
func Waits(st *cluster.State, service string) bool {
	return slices.ContainsFunc(st.Group(service), func(name string) bool {
		return st.Services[name].Map.Any(func(slot cluster.Slot) bool { return len(slot.FormerOwners) > 0 })
	})
}
