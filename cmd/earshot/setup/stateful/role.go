package stateful

import (
	"slices"
	"strings"

	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// RoleBy guesses who decides a service's role. own are the checks of a config file. hooked: the server seems to run only
// where a hook starts it.
func RoleBy(d cluster.Definition, own []health.Spec, hooked bool) string {
	selects := Selects(d.Ports, slices.Concat(own, readiness.CheckSpecs(d.Checks)))
	switch {
	case selects && (d.OneActive() || At(d.Ports...).Kind == Database):
		return cluster.RoleByDatabase
	case !d.OneActive():
		return ""
	case hooked:
		return cluster.RoleByHook
	}
	return cluster.RoleByEarshot
}

// Selects guesses whether the checks of a service with these ports ask for a database's role.
func Selects(ports []string, checks []health.Spec) bool {
	return slices.ContainsFunc(checks, func(c health.Spec) bool {
		// Patroni answers for the primary at /.
		patroni := At(ports...).Kind == Database && strings.HasSuffix(strings.TrimSuffix(c.Target, "/"), ":8008")
		return patroni && c.Kind != "tcp" || AsksForPrimary(c) || asksForReplica(c)
	})
}

// ForReaders guesses whether checks are meant to pass on several copies of a database, as Patroni's /replica and
// /read-only are.
func ForReaders(checks []health.Spec) bool {
	return slices.ContainsFunc(checks, func(c health.Spec) bool { return asksForReplica(c) || strings.Contains(c.Target, "/read-only") })
}
