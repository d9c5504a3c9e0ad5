package setup

import (
	"errors"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// splitSettings takes the words "KEY=VALUE" out of the ports. It keeps those by which the service's
// interface and health checks are found, and returns the others.
func (f First) splitSettings() (_ First, settings []string, _ error) {
	words := f.Ports
	f.Ports = nil
	for _, word := range words {
		switch key, value, isSetting := config.CutSetting(word); {
		case !isSetting:
			f.Ports = append(f.Ports, word)
		case key == "ports":
			value = strings.Trim(typed.Word(value), "[]")
			if value != "all" {
				f.Ports = append(f.Ports, value)
			}
		case key == "interface" && f.Interface == "":
			f.Interface = value
		case key == "name" && f.Name == "":
			f.Name = value
		case key == "address", key == "interface", key == "name":
			return f, nil, hint.Misusef("%s is given twice", key)
		default:
			settings = append(settings, word)
		}
	}
	return f, settings, nil
}

// sets reports whether the operator has given a key.
func (d draft) sets(key string) bool {
	_, given := d.setting(key)
	return given
}

func (d draft) setting(key string) (value string, given bool) {
	for _, s := range d.settings {
		if k, value, _ := config.CutSetting(s); k == key {
			return value, true
		}
	}
	return "", false
}

// changes reports whether the operator has given a key, or adds to its checks.
func (d draft) changes(key string) bool {
	return d.sets(key) || slices.ContainsFunc(d.checkEdits(), func(s string) bool { return config.EditedKey(s) == key })
}

// checkEdits are the settings that add or remove a check.
func (d draft) checkEdits() []string {
	return slices.DeleteFunc(slices.Clone(d.settings), func(s string) bool { return config.EditedKey(s) == "" })
}

// word is the value of a setting that is one word, or "".
func (d draft) word(key string) string {
	value, _ := d.setting(key)
	return typed.Word(value)
}

// typedChecks are the health checks that the operator has given, also those that the cluster cannot store.
func (d draft) typedChecks() []health.Spec {
	value, _ := d.setting("check")
	return config.ParseChecks(value)
}

// with is the draft with further settings.
func (d draft) with(settings ...string) draft {
	d.settings = slices.Concat(d.settings, settings)
	return d
}

// applySettings returns a draft with the lines for its settings, which it tests beside the chosen checks.
func (m Machine) applySettings(d draft, choices []choice) (draft, error) {
	service, err := d.definition(choices)
	if err != nil {
		return d, err
	}
	service, err = m.withSettings(service, d.settings)
	if errors.As(err, new(config.EntryNeeded)) {
		return d, hint.Add(err, "run this command "+withoutCheck(d)+"; then `earshot service set "+d.name+" check+=...` says how to add it")
	}
	if err != nil {
		return d, err
	}
	if !service.Allows(m.Node) {
		return d, hint.Add(hint.Misusef("nodes: lacks %s, so no node would serve %s", m.Node, d.name), "add it, or set the key when the others have joined")
	}
	d, service, err = m.withRole(d, service)
	d.given = slices.DeleteFunc(config.StoredLines(service), func(line string) bool { return !d.changes(keyOf(line)) })
	return d, err
}

// withoutCheck says how to make a service whose check must wait for the config files.
func withoutCheck(d draft) string {
	if d.oneActive() && d.word("role_by") == "" && stateful.Selects(d.ports, d.typedChecks()) {
		return "with role_by=" + cluster.RoleByDatabase + " in place of the check"
	}
	return "without the check"
}

// overridden replaces the lines that init has chosen with the user's settings.
func (d draft) overridden(lines []string) []string {
	lines = slices.DeleteFunc(lines, func(line string) bool { return d.changes(keyOf(line)) || line[0] == '#' && d.changes("check") })
	return append(lines, d.given...)
}

func keyOf(line string) string {
	key, _, _ := strings.Cut(line, ":")
	return key
}
