package importer

import (
	"slices"

	"earshot/raftstore/cluster"
)

var roleNotes = map[string]string{
	cluster.RoleByEarshot: "TODO: any node that passes the check can be active. Beside replicas, write a check that only the primary passes, and role_by: database. " +
		"If on_role starts the server, write role_by: hook",
	cluster.RoleByHook:     "the hook on_role starts the server, so the check counts on the active node alone. If the server runs on all nodes, write role_by: earshot",
	cluster.RoleByDatabase: "only the primary may pass the check. A second one gets no clients",
}

// assignRoles says who decides each active node, and keeps together the addresses that moved together. It needs the
// services' names.
func (d *draft) assignRoles() {
	leads := map[string]*service{}
	for _, s := range d.services {
		lead := leads[s.group]
		if s.value("active") != "" && s.group != "" && s.doubt == "" && (lead == nil || lead.roleBy() == cluster.RoleByEarshot && s.roleBy() != lead.roleBy()) {
			leads[s.group] = s
		}
	}
	for _, s := range d.services {
		switch lead := leads[s.group]; {
		case s.value("active") == "":
		case lead == nil || lead == s:
			s.set(s.from, "role_by", s.roleBy())
			s.note(s.from, "", roleNotes[s.roleBy()]+". Two nodes need a witness (docs/active-one.md)")
		default:
			s.keys = slices.DeleteFunc(s.keys, func(k [2]string) bool { return cluster.KeyOf(k[0]).OfRole })
			s.set(s.from, "follows", quoted(lead.name))
			s.note(s.from, "", "it moves together with "+lead.name+", and on_role runs for that service alone")
		}
	}
}

func (s *service) roleBy() string {
	switch {
	case s.promoted || slices.ContainsFunc(s.checks, asksForPrimary):
		return cluster.RoleByDatabase
	case s.started:
		return cluster.RoleByHook
	}
	return cluster.RoleByEarshot
}
