package status

import (
	"maps"
	"slices"
	"strings"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

// unnumbered are the releases whose agents name only their commit. Later releases know their number.
var unnumbered = map[string]string{"d3166182e542": "v0.1.0", "07c8e8b77211": "v0.2.0", "12bdaf126f9e": "v0.3.0"}

// versionName is the version of an agent by its number.
func versionName(reported string) string {
	if reported == "devel" { // built without Git
		return "v0.3.0 or earlier"
	}
	if number, known := unnumbered[reported[strings.LastIndexByte(reported, '-')+1:]]; known {
		return number
	}
	return reported
}

// versionWarning names nodes that run different versions.
func versionWarning(all []api.NodeStatus) []warning.Warning {
	nodes := map[string][]string{}
	for _, n := range all {
		if n.Version != "" {
			v := versionName(n.Version)
			nodes[v] = append(nodes[v], n.Name)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var parts []string
	for _, v := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, v+" on "+warning.Some(nodes[v], 4))
	}
	return []warning.Warning{warning.MixedVersions.New("nodes run different versions: %s", strings.Join(parts, ", "))}
}
