package importer

import (
	"slices"
	"strings"

	"earshot/cmd/earshot/setup/stateful"
	"earshot/raftstore/cluster"
)

var roleNotes = map[string]string{
	cluster.RoleByEarshot: "TODO: any node that passes the check can be active. Beside replicas, write a check that only the primary passes, and role_by: database. " +
		"With that, remove quorum_loss, and give two nodes a witness. If on_role starts the server, write role_by: hook",
	cluster.RoleByHook:     "the hook on_role starts the server, so the check counts on the active node alone. If the server runs on all nodes, write role_by: earshot",
	cluster.RoleByDatabase: "TODO: make sure that only the primary passes the check. A second one gets no clients, even after a failure. If both are meant to pass, write role_by: earshot",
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
			isPlain := s.writer == byOperator && s.roleBy() == cluster.RoleByEarshot && len(s.scripts) == 0
			if !isPlain {
				s.note(s.from, "", roleNotes[s.roleBy()])
			}
			s.keepFailover()
		default:
			s.keys = slices.DeleteFunc(s.keys, func(k [2]string) bool { return cluster.KeyOf(k[0]).OfRole })
			s.set(s.from, "follows", quoted(lead.name))
			s.note(s.from, "", "it moves together with "+lead.name+", and on_role runs for that service alone")
		}
	}
}

func (s *service) roleBy() string {
	switch {
	case s.promoted || slices.ContainsFunc(s.checks, asksForPrimary) && s.isDatabase():
		return cluster.RoleByDatabase
	case s.started:
		return cluster.RoleByHook
	}
	return cluster.RoleByEarshot
}

func (s *service) isDatabase() bool {
	checks := checksText(s.checks)
	patroni := strings.Contains(checks, ":8008")
	return s.database || patroni || stateful.At(s.portNames()...).Kind == stateful.Database || stateful.Named(checks, stateful.Database) != ""
}

// keepFailover sees to it that either of two nodes can replace the other. By default only the voter can.
func (s *service) keepFailover() {
	const witness = "TODO: with two nodes, add a witness (a third machine in peers, with role: witness), or nobody serves while the voter is down"
	switch {
	case s.roleBy() == cluster.RoleByDatabase, s.address.IsUnspecified(): // survive may serve old data, and needs a common segment
		s.note(s.from, "", witness)
	case s.noQuorum:
		s.set(s.from, "quorum_loss", cluster.QuorumLossSurvive)
		s.note(s.from, "", "as in the old cluster, a partition makes both of two nodes active. A witness prevents that (docs/active-one.md)")
	default:
		s.note(s.from, "", witness+". Or write quorum_loss: survive, with which a partition makes both nodes active")
	}
}
