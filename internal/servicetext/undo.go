package servicetext

import (
	"slices"

	"earshot/raftstore/cluster"
)

// Changed lists the keys that differ in two definitions.
func Changed(was, is cluster.Definition) (keys []string) {
	before, after := Values(was), Values(is)
	for _, f := range was.Fields() {
		if before[f.Key] != after[f.Key] {
			keys = append(keys, f.Key)
		}
	}
	return keys
}

// Undo returns the words of the command that reverts a change. was is nil for a new service, and is for
// a removed one. No command brings back a health check that only the nodes' files have: then it returns nil.
func Undo(was, is *cluster.Definition) []string {
	switch {
	case was == nil && is == nil:
		return nil
	case was == nil:
		return []string{"earshot", "service", "remove", is.Name}
	case was.LocalCheck && (is == nil || !is.LocalCheck):
		return nil
	case is == nil:
		return add(*was)
	}
	words, values := []string{"earshot", "service", "set", was.Name}, Values(*was)
	for _, key := range Changed(*was, *is) {
		words = append(words, key+"="+values[key])
	}
	return words
}

// add names all that `service add` would otherwise choose by the machine, the ports or the release.
func add(d cluster.Definition) []string {
	values := Values(d)
	words := slices.Concat([]string{"earshot", "service", "add", d.Address.String()}, d.Ports,
		[]string{"--name", d.Name, "--interface", d.Interface, "--check", values["check"]})
	// Zero is not the default of drain, and move_when follows from the ports: both are always named.
	said := cluster.Definition{Address: d.Address, Ports: d.Ports, Checks: d.Checks, Drain: -1, MoveWhen: "?"}
	for _, key := range Changed(said, d) {
		words = append(words, key+"="+values[key])
	}
	return words
}
