package summary

import (
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
)

// Pages are the warnings of a status that need a person, the most urgent first. The hooks and `earshot status --nagios` go by
// them. The status names all failed nodes in one warning, but each death and each return is news.
func Pages(s api.Status) (all []warning.Warning) {
	for _, w := range ByUrgency(s.Details) {
		switch {
		case w.Severity == warning.Info:
		case w.Is(warning.NodeFailed):
			all = append(all, eachDeath(s)...)
		default:
			all = append(all, w)
		}
	}
	return all
}

func eachDeath(s api.Status) (all []warning.Warning) {
	for _, name := range nodesIn(s, api.StateFailed) {
		w := warning.NodeFailed.New("%s is down", name)
		w.Node = name
		all = append(all, w)
	}
	return all
}

// IsUrgent reports that clients fail or may fail, so that a page cannot wait. The alert rules page for the same warnings.
// A cluster that only cannot fail over still serves.
func IsUrgent(s api.Status) bool {
	isCritical := func(w warning.Warning) bool {
		return w.Severity == warning.Critical && !w.Is(warning.ControlPathBlocked)
	}
	return wordFor(s).IsOutage() || slices.ContainsFunc(Pages(s), isCritical)
}
