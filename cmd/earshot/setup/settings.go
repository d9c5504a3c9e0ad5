package setup

import (
	"errors"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/internal/entry"
	"earshot/cmd/earshot/typed"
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

// applySettings returns a draft with the lines for its settings, which it tests beside the chosen checks.
func (m Machine) applySettings(d draft, choices []choice) (draft, error) {
	if len(d.settings) == 0 {
		return d, nil
	}
	service, err := m.definitionWithSettings(d, choices)
	if errors.As(err, new(entry.Needed)) {
		return d, hint.Add(err, "run this command without the check; then `earshot service set "+d.name+" check=...` says how to add it")
	}
	if err != nil {
		return d, err
	}
	if !service.Allows(m.Node) {
		return d, hint.Add(hint.Misusef("nodes: lacks %s, so no node would serve %s", m.Node, d.name), "add it, or set the key when the others have joined")
	}
	if by := d.roleBy(service); by != service.RoleBy {
		service.RoleBy, d.settings = by, append(d.settings, "role_by="+by)
	}
	d.given = slices.DeleteFunc(config.StoredLines(service), func(line string) bool { return !d.sets(keyOf(line)) })
	return d, nil
}

func (m Machine) definitionWithSettings(d draft, choices []choice) (cluster.Definition, error) {
	service, err := d.definition(choices)
	if err != nil {
		return service, err
	}
	return m.withSettings(service, nil, d.settings)
}

// overridden replaces the lines that init has chosen with the user's settings.
func (d draft) overridden(lines []string) []string {
	lines = slices.DeleteFunc(lines, func(line string) bool { return d.sets(keyOf(line)) || line[0] == '#' && d.sets("check") })
	return append(lines, d.given...)
}

func keyOf(line string) string {
	key, _, _ := strings.Cut(line, ":")
	return key
}
