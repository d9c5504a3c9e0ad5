// Package initial finds edits that have no effect, because they are in a config entry with `initial: true`.
//
// Such an entry only creates its service. A difference from the cluster proves no edit, because `earshot service set`
// leaves one, too. So a node remembers each entry as it first saw it, and a key counts as edited if it differs from
// both that and the cluster. An edit from before the first start of an agent with this package gets only a [Note].
package initial

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"earshot/coordinator/services/servicetext"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/shell"
	"earshot/raftstore/cluster"
)

// seen has the entries as they were before any ignored edit, by name.
type seen map[string]cluster.Definition

// compare returns a warning for each entry with an ignored edit, and what to remember from then on. services are the
// cluster's.
func (s seen) compare(entries []cluster.Definition, services map[string]cluster.Definition) (next seen, ignored []warning.Warning) {
	next = seen{}
	for _, entry := range entries {
		was, wasSeen := s[entry.Name]
		have, defined := services[entry.Name]
		if wasSeen {
			next[entry.Name] = was
		}
		if !defined {
			isEdited := !wasSeen || len(servicetext.Changed(was, entry.Keeping(was))) > 0
			if isEdited {
				ignored = append(ignored, undefined(entry))
			}
			continue
		}
		keys := editedKeys(was, entry, have)
		if wasSeen && len(keys) > 0 {
			ignored = append(ignored, edited(entry, keys))
			continue
		}
		next[entry.Name] = entry
	}
	return next, ignored
}

// editedKeys are the keys in which an entry differs from what it was, and from the cluster's service.
func editedKeys(was, entry, have cluster.Definition) []string {
	if reflect.DeepEqual(was, entry) { // each renewal may ask, for each service
		return nil
	}
	was, entry = completed(was, have), completed(entry, have)
	changed, differing := servicetext.Changed(was, entry), servicetext.Changed(have, entry)
	macIsDerived := slices.Contains(changed, "address") || slices.Contains(changed, "mac_mode")
	return slices.DeleteFunc(changed, func(key string) bool {
		return !slices.Contains(differing, key) || !cluster.KeyOf(key).Applies(entry) || key == "mac" && macIsDerived
	})
}

// Note says in which keys an entry differs from the cluster's service, whatever the reason. It is empty if in none. That
// is no warning, but it also shows an edit from before the record began.
func Note(node string, entries []cluster.Definition, st *cluster.State, service string) string {
	i := slices.IndexFunc(entries, func(d cluster.Definition) bool { return d.Name == service })
	if _, defined := st.Services[service]; i < 0 || !defined {
		return ""
	}
	var there []cluster.Definition
	for _, v := range st.At(st.Services[service].Address.Addr()) {
		there = append(there, v.Definition)
	}
	there = cluster.InEffect(there)
	have := there[slices.IndexFunc(there, func(d cluster.Definition) bool { return d.Name == service })]
	keys := editedKeys(have, entries[i], have)
	if len(keys) == 0 {
		return ""
	}
	return fmt.Sprintf("the config file of %s has other values for %s, which `initial: true` ignores: `earshot service list` has those that count",
		node, strings.Join(keys, ", "))
}

// completed gives an entry the cluster's values of the keys that a file may leave to it.
func completed(entry, have cluster.Definition) cluster.Definition {
	if entry.QuorumLoss == "" {
		entry.QuorumLoss = have.QuorumLoss
	}
	if entry.OnFail == "" {
		entry.OnFail = have.OnFail
	}
	if entry.Grace == 0 {
		entry.Grace = have.Grace
	}
	return entry.Keeping(have)
}

func edited(entry cluster.Definition, keys []string) warning.Warning {
	values := servicetext.Values(entry)
	var settings []string
	for _, key := range keys {
		settings = append(settings, shell.Quote(key+"="+values[key]))
	}
	return warning.ServiceDiffers.Of(entry.Name,
		"service %s: the edit of %s in this node's config is ignored because of `initial: true`; undo it, or run `earshot service set %s %s`",
		entry.Name, strings.Join(keys, ", "), entry.Name, strings.Join(settings, " "))
}

func undefined(entry cluster.Definition) warning.Warning {
	return warning.ServiceDiffers.Of(entry.Name,
		"service %s of this node's config is ignored because of `initial: true`; to add it to the cluster, delete that line and run `earshot apply`",
		entry.Name)
}
