package role

import (
	"slices"

	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// This file reads from the cluster's state which node serves a service with `active: one`. Its functions are pure.
// Package switchover carries out the moves, and has the rules.

// MayBeActive reports whether the state lets a node serve if it owns the service's bucket. An owner that cannot serve must
// close at once (O4). An owner that is only about to leave goes on until the role has moved.
func MayBeActive(st *cluster.State, node, service string) bool {
	n := st.Nodes[node]
	why := n.Cause(service)
	switch lead := st.Lead(service); {
	case lead.EarshotDecides(): // a failing owner stays until another node passes (O7)
		return n.Name != "" && !n.Failed && n.Cause(lead.Name) != cause.Role
	case lead.Name != service && lead.Name != "" && !MayBeActive(st, node, lead.Name):
		return false
	}
	passes, checked := n.FallbackReady[service]
	leaves := why == cause.NotInNodes || why.Row().Planned && (passes || !checked)
	return n.Name != "" && !n.Failed && (why == cause.None || leaves) && !st.RejectsFlows(service)
}

// ActiveNode returns the active node. It is empty during a move, while no node can serve, and for any other kind of service.
func ActiveNode(st *cluster.State, service string) string {
	v := st.Services[service]
	if !v.OneActive() {
		return ""
	}
	if slot := v.Map.At(0); len(slot.FormerOwners) == 0 && MayBeActive(st, slot.Owner, service) {
		return slot.Owner
	}
	return ""
}

// IsStopping reports whether a node is a former owner, for whose stop the next active node waits.
func IsStopping(v cluster.Service, node string) bool {
	return v.OneActive() && slices.Contains(v.Map.At(0).FormerOwners, node)
}

// AwaitsStop reports whether any service that shares this service's role has a node that has yet to stop (O10).
func AwaitsStop(st *cluster.State, service string) bool {
	return slices.ContainsFunc(st.Group(service), func(name string) bool {
		return st.Services[name].Map.Any(func(slot cluster.Slot) bool { return len(slot.FormerOwners) > 0 })
	})
}
