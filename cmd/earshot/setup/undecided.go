package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/internal/text/shell"
	"earshot/raftstore/cluster"
)

// refuseUndecided stops a service with a database or a file server until the operator says which node may take writes.
// Nothing on the machine tells a replica from a peer.
func (m Machine) refuseUndecided(d draft, service cluster.Definition) error {
	byDatabase := service.RoleBy == cluster.RoleByDatabase && (d.mayTellRole(service) || service.OneActive() && d.sets("nodes"))
	byOperator := service.OneActive() && d.word("role_by") != "" && service.RoleBy != cluster.RoleByDatabase
	isDecided := d.word("active") == cluster.ActiveAll || service.Follows != "" || byDatabase || byOperator ||
		stateful.Selects(service.Ports, readiness.CheckSpecs(service.Checks))
	if !d.targets.hasWriter() || isDecided {
		return nil
	}
	t := d.targets.stateful()
	server := t.server()
	harm := "all nodes would take writes, each into its own copy"
	if service.OneActive() {
		harm = "a node with an outdated copy could become active, and take writes"
	}
	var choices strings.Builder
	offer := func(when string, settings ...string) {
		fmt.Fprintf(&choices, "\n  %s:\n    %s", when, m.commandWith(settings...))
	}
	const one = "active=" + cluster.ActiveOne
	if server.Kind == stateful.Database {
		primary := []string{one, "check=http://this-node:8008/primary"}
		if d.sharesAddress {
			primary = primary[1:]
		}
		offer(fmt.Sprintf("only the primary, which a page tells, as Patroni's does; for a script, see %q in docs/databases.md", recipeFor(server)), primary...)
	}
	if !d.sharesAddress && !t.listens { // a server that runs already may be a replica on the next node
		offer("the one node on which the hook on_role starts the server", one, "role_by="+cluster.RoleByHook)
	}
	if !d.sharesAddress {
		offer("any one node at a time, if none has a replica", one, "role_by="+cluster.RoleByEarshot)
	}
	offer("all nodes at once, as with Galera, a connection pooler or a cluster file system", "active="+cluster.ActiveAll)
	if d.sharesAddress {
		choices.WriteString("\nFor one active node, take an address that no other service has.")
	}
	if len(d.ports) == 0 {
		choices.WriteString("\nIf the service is not for " + server.Name + ", name its ports.")
	}
	return hint.Add(fmt.Errorf("%s leads to %s: %s", t.port, server.Name, harm), "say which node may take writes:"+choices.String())
}

// mayTellRole reports a check that may ask for the primary. A replica also passes the checks that a command chooses, and
// any that connects to the database's own port.
func (d draft) mayTellRole(service cluster.Definition) bool {
	checks, port := readiness.CheckSpecs(service.Checks), d.targets.stateful().port
	asksMore := func(c health.Spec) bool { return c.Kind != "socket" && c.ServerPort() != port }
	return d.sets("check") && slices.ContainsFunc(checks, asksMore) || service.LocalCheck || stateful.Selects(service.Ports, checks)
}

// recipeFor names the recipe for a database, or one to go by.
func recipeFor(database stateful.Server) string {
	return cmp.Or(map[string]string{"MySQL": "MariaDB with a replica", "Redis": "Redis with Sentinel"}[database.Name], "PostgreSQL with a standby")
}

// commandWith is the typed command with some settings. They replace the typed values of their keys.
func (m Machine) commandWith(settings ...string) string {
	replaces := func(key string) bool {
		return slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, key+"=") })
	}
	words := []string{"sudo", "earshot"}
	for i := 0; i < len(m.Typed); i++ {
		switch key, _, hasValue := config.CutSetting(strings.TrimPrefix(m.Typed[i], "--")); {
		case key == "role_by" && hasValue, replaces(key) && hasValue:
		case m.Typed[i] == "--check" && replaces(key):
			i++
		default:
			words = append(words, shell.Quote(m.Typed[i]))
		}
	}
	return strings.Join(append(words, settings...), " ")
}
