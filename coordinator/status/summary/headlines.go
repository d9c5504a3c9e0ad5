package summary

import (
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
)

// serviceIsDown are the warnings that say no more than a service's verdict does.
var serviceIsDown = []warning.Kind{warning.NoOwner, warning.NoReadyNode, warning.Refusing, warning.NoEntry}

// followsFromDeath are the warnings that only say what a missing node means for the cluster.
var followsFromDeath = []warning.Kind{warning.Survivor, warning.NoSpareVoter, warning.OnlyVote}

// FollowsFromDeath reports whether a warning is a consequence of the status' warning node_failed.
func FollowsFromDeath(s api.Status, w warning.Warning) bool {
	return slices.ContainsFunc(followsFromDeath, w.Is) && slices.ContainsFunc(s.Details, func(o warning.Warning) bool { return o.Is(warning.NodeFailed) })
}

// headlines has a phrase for each code of the status' warnings, the most urgent first.
func headlines(s api.Status) []string {
	var codes []string
	byCode := map[string][]warning.Warning{}
	for _, w := range ByUrgency(s.Details) {
		inVerdict := slices.ContainsFunc(serviceIsDown, w.Is) && len(s.Services) > 0
		inWhoServes := w.Is(warning.Survivor) && s.Cluster.Served == api.ServedAll && s.Cluster.Survivor != ""
		if inVerdict || inWhoServes || FollowsFromDeath(s, w) {
			continue
		}
		if byCode[w.Code] == nil {
			codes = append(codes, w.Code)
		}
		byCode[w.Code] = append(byCode[w.Code], w)
	}
	var all []string
	if slices.ContainsFunc(s.Services, ChangesNode) {
		all = append(all, "the active node changes")
	}
	for _, code := range codes {
		all = append(all, headline(s, byCode[code]))
	}
	return all
}

// ChangesNode reports that a service is between two active nodes.
func ChangesNode(v api.ServiceStatus) bool {
	return slices.ContainsFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Role == api.RoleStopping || n.Role == api.RoleStarting })
}

// headline names the warnings of one code.
func headline(s api.Status, alike []warning.Warning) string {
	var nodes, subjects []string
	for _, w := range alike {
		nodes = append(nodes, w.Node)
		subjects = append(subjects, w.Subject)
	}
	nodes, subjects = distinct(nodes), distinct(subjects)
	first := alike[0]
	kind, known := warning.Lookup(first.Code)
	switch {
	case !known: // from a newer agent
		return first.Code
	case first.Is(warning.NodeFailed):
		return are(nodesIn(s, api.StateFailed), "node", "down")
	case first.Is(warning.NodeStopped):
		return are(nodes, "node", "stopped")
	case first.Is(warning.NodeOut):
		return are(nodes, "node", "still out")
	}
	text := kind.Headline
	if nodes[0] == "" { // it concerns all nodes
		text = strings.TrimSuffix(text, " on {node}")
	}
	return strings.NewReplacer("{node}", Names(nodes, "node"), "{subject}", Names(subjects, "service")).Replace(text)
}

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
