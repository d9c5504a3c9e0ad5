package stateful

import (
	"slices"
	"strings"

	"earshot/coordinator/health"
	"earshot/coordinator/readiness"
	"earshot/raftstore/cluster"
)

// RoleBy guesses who decides a service's role. own are the checks of a config file. hooked: the server seems to run only
// where a hook starts it.
func RoleBy(d cluster.Definition, own []health.Spec, hooked bool) string {
	selects := slices.ContainsFunc(slices.Concat(own, readiness.CheckSpecs(d.Checks)), func(c health.Spec) bool {
		// Patroni answers for the primary at /.
		patroni := At(d.Ports...).Kind == Database && strings.HasSuffix(strings.TrimSuffix(c.Target, "/"), ":8008")
		return patroni && c.Kind != "tcp" || AsksForPrimary(c) || asksForReplica(c)
	})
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
