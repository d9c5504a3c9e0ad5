package api

import (
	"maps"
	"slices"
	"strings"
)

// Effect says how the change of a config key takes effect. Zero: after a restart of the agent.
type Effect int

const (
	AfterReload Effect = iota + 1 // `earshot reload`
	AfterApply                    // `earshot apply`, on all nodes at once
)

// Setting is the value of a config key.
type Setting struct {
	Text   string
	Effect Effect
}

// Reloaded says what a config that was read again has changed. Keys are sorted.
type Reloaded struct {
	// Changed is in effect now.
	Changed []string `json:"changed"`
	// Restart has what differs from what runs, and needs a restart of the agent.
	Restart []string `json:"restart"`
	// Apply has what belongs to the cluster: `earshot apply` changes it.
	Apply []string `json:"apply"`
	// Left has the services of the cluster that the file does not have.
	Left []string `json:"left"`
	// Ignored has what changed in services with `initial: true`, for which the cluster's definition counts.
	Ignored []string `json:"ignored,omitempty"`
}

// String says it in words, for logs and events.
func (r Reloaded) String() string {
	var parts []string
	add := func(keys []string, what string) {
		if len(keys) > 0 {
			parts = append(parts, strings.Join(keys, ", ")+" "+what)
		}
	}
	add(r.Changed, "changed")
	add(r.Apply, "differ from the cluster: see `earshot apply`")
	add(r.Restart, "need a restart")
	add(r.Left, "only in the cluster")
	add(r.Ignored, "ignored because of `initial: true`")
	if len(parts) == 0 {
		return "nothing has changed"
	}
	return strings.Join(parts, "; ")
}

// Compare says what differs between two configs. Their keys are written as
// "lease" or "services.web.hash".
func Compare(was, is map[string]Setting) Reloaded {
	r := Reloaded{Changed: []string{}, Restart: []string{}, Apply: []string{}, Left: []string{}}
	all := maps.Clone(is)
	if all == nil {
		all = map[string]Setting{}
	}
	maps.Copy(all, was)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		before, had := was[key]
		after, has := is[key]
		if had == has && before.Text == after.Text {
			continue
		}
		switch all[key].Effect {
		case AfterReload:
			r.Changed = append(r.Changed, key)
		case AfterApply:
			r.Apply = append(r.Apply, key)
		default:
			r.Restart = append(r.Restart, key)
		}
	}
	return r
}
