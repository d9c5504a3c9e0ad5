package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

// maxValue is the maximum length of a value on the command line, in bytes.
const maxValue = 64 << 10

// ParseService reads a service that a command defines for the whole cluster, as it would be read in a
// file. Each line is "key: value". A later one replaces an earlier one, and an empty value is the default.
func ParseService(name string, lines []string) (_ cluster.Definition, warnings []string, _ error) {
	keys, err := mappingOf(lines)
	if err != nil {
		return cluster.Definition{}, nil, err
	}
	l := newLoader("")
	l.isCommand = true
	s, prefix := service{Name: name}, serviceKey(name, "")
	readMapping(l, keys, serviceKeys(), prefix)
	if len(l.problems) == 0 {
		assign(l, &s, serviceKeys(), prefix)
		s.guessRoleBy(false)
	}
	why := l.whyLocal(s)
	if why != "" && len(l.problems) == 0 {
		needed := EntryNeeded{Service: name, Why: why, Lines: l.entryLines(s)}
		return l.stored(s), nil, AdviseEntry(hint.Misuse(needed), "run `earshot reload` there")
	}
	l.asCommand("service "+name, prefix)
	for _, w := range l.warnings {
		_, text, _ := strings.Cut(w, prefix)
		warnings = append(warnings, text)
	}
	return l.stored(s), warnings, l.err()
}

// ParseChecks reads the value of the key check. It has none if the value is wrong.
func ParseChecks(text string) []health.Spec {
	specs, _ := newLoader("").parseChecks(text)
	return specs
}

func (l *loader) parseChecks(text string) ([]health.Spec, error) {
	keys, err := mappingOf([]string{"check: " + text})
	if err != nil {
		return nil, err
	}
	prefix := serviceKey("any", "")
	readMapping(l, keys, serviceKeys(), prefix)
	k, _, _ := findKey(serviceKeys(), "check")
	specs := valueOf(l, k, prefix).checks()
	l.asCommand(l.file, prefix)
	return specs, l.err()
}

// asCommand names the keys of the problems as a command has them. There is no file.
func (l *loader) asCommand(where, prefix string) {
	for i, p := range l.problems {
		l.problems[i] = problem{where, strings.TrimPrefix(p.key, prefix), p.text, strings.ReplaceAll(p.hint, prefix, "")}
	}
}

// entryLines are the keys of a service for the config file of any node. They name the interface only if the address
// does not lead to it, because each node may have another name for it.
func (l *loader) entryLines(s service) []string {
	lines := Lines(s.Definition, s.check, s.fallbackCheck)
	if s.Interface != l.networks().interfaceOf(s.Address.Addr()) {
		lines = append(lines, "interface: "+servicetext.YAML(s.Interface))
	}
	return lines
}

// mappingOf reads each line by itself, so no value can add a key.
func mappingOf(lines []string) (*yaml.Node, error) {
	var order []string
	values := map[string]*yaml.Node{}
	for _, line := range lines {
		key, text, _ := strings.Cut(line, ":")
		if len(text) > maxValue {
			return nil, hint.Misusef("%s: the value is longer than %d KiB", key, maxValue>>10)
		}
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
			return nil, hint.Add(hint.Misusef("%s: cannot read %.80q", key, strings.TrimSpace(text)), "write the value as in the config file; quote it for the shell")
		}
		order, values[key] = append(slices.DeleteFunc(order, func(k string) bool { return k == key }), key), nil
		if len(doc.Content) > 0 {
			values[key] = doc.Content[0]
		}
	}
	keys := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	for _, key := range order {
		if values[key] != nil {
			keys.Content = append(keys.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key, Line: 1}, values[key])
		}
	}
	if expandedSize(keys, map[*yaml.Node]int{}) > maxExpanded {
		return nil, hint.Misusef("with their aliases written out, the values are larger than %d MiB", maxExpanded>>20)
	}
	return keys, nil
}

// StoredLines is Lines for a definition with the health checks that the cluster stores.
func StoredLines(d cluster.Definition) []string {
	return Lines(d, readiness.CheckSpecs(d.Checks), readiness.CheckSpecs(d.FallbackChecks))
}

// Change returns a definition of the cluster with other values. Each setting is "KEY=VALUE", or adds or removes a check.
func Change(d cluster.Definition, settings []string) (_ cluster.Definition, warnings []string, _ error) {
	settings, ofEdits, err := withoutEdits(d, settings)
	if err != nil {
		return d, nil, err
	}
	base := switched(d, settings)
	lines := exactLines(base)
	for _, k := range cluster.Keys() {
		if k.OfPorts && k.Applies(base) && !slices.Contains(base.Implied, k.Name) { // other ports must not change it
			lines = append(lines, k.Name+": "+servicetext.YAML(k.Of(base)))
		}
	}
	set := map[string]bool{}
	for _, setting := range settings {
		key, value, found := CutSetting(setting)
		if err := settable(key, found, set); err != nil {
			return d, nil, err
		}
		set[key] = true
		isNone := typed.Word(value) == cluster.KeyOf(key).None && key != "role_by" // its default is a guess
		if typed.Trim(value) == "" || isNone {
			value = cluster.KeyOf(key).DefaultFor(base)
		}
		lines = append(lines, key+": "+value)
	}
	if set["hash"] && !set["prefix"] && !slices.Contains(lines[len(lines)-len(settings):], "hash: "+string(d.Hash)) {
		lines = append(lines, "prefix:") // it belongs to the former hash mode
	}
	next, warnings, err := ParseService(d.Name, lines)
	if next.OneActive() {
		next.MAC = d.MAC // clients may still use it
	}
	next.LocalCheck = d.LocalCheck && !set["check"]
	return next, append(ofEdits, warnings...), err
}

// CutSetting parts "KEY=VALUE", and writes the key as the config does.
func CutSetting(setting string) (key, value string, found bool) {
	key, value, found = strings.Cut(setting, "=")
	return strings.ReplaceAll(typed.Word(key), "-", "_"), value, found
}

func namesOf[T any](keys []key[T]) (names []string) {
	for _, k := range keys {
		names = append(names, k.name)
	}
	return names
}

// toTakeEffect is the step after which a node uses the new value of one of its keys.
func toTakeEffect(nodeKey string) string {
	k, _, _ := findKey(nodeKeys(), nodeKey)
	if k.effect == api.AfterReload {
		return "run `earshot reload` there"
	}
	return "restart the agents one by one"
}

// settable refuses keys that a command cannot give to the cluster.
func settable(key string, hasValue bool, set map[string]bool) error {
	known := namesOf(serviceKeys())
	switch {
	case !hasValue:
		return hint.Add(hint.Misusef("%.40q is not KEY=VALUE", key), "as in hash=sourceip-sourceport; KEY= sets the default")
	case key != "node" && slices.Contains(namesOf(nodeKeys()), key): // node is a slip for nodes
		return hint.Add(hint.Misusef("%s is a key of a node, not of a service", key), "set it in each node's config file, and "+toTakeEffect(key))
	case !slices.Contains(known, key) && slices.Contains(namesOf(checkKeys()), strings.TrimPrefix(key, "check.")):
		return hint.Add(hint.Misusef("unknown key %.40q", key), "a health check is one value: copy it from `earshot service list`, edit it, and write check='[{…}]'")
	case slices.Contains(known, strings.TrimRight(key, "+_")) && !slices.Contains(known, key):
		return hint.Add(hint.Misusef("only check and fallback_check take += and -="), "write the whole value: "+strings.TrimRight(key, "+_")+"=VALUE")
	case !slices.Contains(known, key):
		return hint.Add(hint.Misusef("unknown key %.40q", key), cmp.Or(keepalivedHint(key), didYouMean(key, known), "the keys are "+strings.Join(known, ", ")))
	case key == "interface" || key == "prefer" || key == "initial":
		return hint.Add(hint.Misuse(fmt.Errorf("%s is a key of one node, not of the cluster", key)), "set it in that node's config file")
	case set[key]:
		return hint.Misusef("%s is given twice", key)
	}
	return nil
}
