// Package servicetext writes the values of a service as people type them, and the command that reverts a
// change. The commands and the agent's events share it.
package servicetext

import (
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"earshot/raftstore/cluster"
)

// Values has each key of a service with its value as `earshot service set` takes it. A health check
// that the cluster does not store has only a description.
func Values(d cluster.Definition) map[string]string {
	all := map[string]string{}
	for _, k := range cluster.Keys() {
		switch list, isList := k.Of(d).([]string); {
		case k.None != "" && IsDefault(k, d):
			all[k.Name] = k.None
		case isList:
			all[k.Name] = items(list)
		default:
			all[k.Name] = fmt.Sprint(k.Of(d))
		}
	}
	if !d.LocalCheck {
		all["check"] = checks(d.Checks)
	}
	all["fallback_check"] = checks(d.FallbackChecks)
	return all
}

// IsDefault reports whether a definition has a key's default, or no value for it.
func IsDefault(k cluster.Key, d cluster.Definition) bool {
	if have, isTime := k.Of(d).(time.Duration); isTime {
		usual, _ := time.ParseDuration(k.DefaultFor(d)) // without one it is 0
		return have == usual
	}
	text := fmt.Sprint(k.Of(d))
	return text == k.DefaultFor(d) || text == "" || k.None != "" && (text == "0" || text == "[]")
}

var plainItems = regexp.MustCompile(`^\w[\w./,-]*$`)

// items needs no quotes in a shell, unless a node has an odd name.
func items(list []string) string {
	if text := strings.Join(list, ","); plainItems.MatchString(text) && text != "all" && text != "null" {
		return text
	}
	return YAML(list)
}

func checks(all []cluster.Check) string {
	if len(all) == 0 {
		return "none"
	}
	var values []yaml.Node
	for _, c := range all {
		values = append(values, Check(c, nil))
	}
	return YAML(values)
}

// Check is a health check as the config has it. A command, if there is one, replaces its target.
func Check(s cluster.Check, command []string) yaml.Node {
	n := yaml.Node{Kind: yaml.MappingNode}
	add := func(key string, value any, given bool) {
		if given {
			k, v := new(yaml.Node), new(yaml.Node)
			k.SetString(key)
			_ = v.Encode(value) // texts, lists of texts, numbers and truths
			n.Content = append(n.Content, k, v)
		}
	}
	add(s.Kind, s.Target, command == nil)
	add(s.Kind, command, command != nil)
	for _, f := range []struct{ key, value string }{
		{"method", s.Method}, {"host", s.Host}, {"status", s.Status}, {"expect", s.Expect}, {"address", s.Address},
		{"name", s.Name}, {"type", s.Type}, {"transport", s.Transport},
	} {
		add(f.key, f.value, f.value != "")
	}
	add("verify", false, s.Insecure)
	add("redirects", true, s.Redirects)
	add("interval", s.Interval.String(), s.Interval != 0)
	add("timeout", s.Timeout.String(), s.Timeout != 0)
	add("grace", s.Grace.String(), s.Grace != 0)
	add("fall", s.Fall, s.Fall != 0)
	add("rise", s.Rise, s.Rise != 0)
	return n
}

// YAML writes a value in one line.
func YAML(v any) string {
	switch v.(type) {
	case int, bool, []string, []yaml.Node:
	default:
		v = fmt.Sprint(v)
	}
	var n yaml.Node
	_ = n.Encode(v) // it has nothing that cannot be written
	n.Style |= yaml.FlowStyle
	doubleQuote(&n)
	text, _ := yaml.Marshal(&n)
	return strings.TrimSpace(string(text))
}

// doubleQuote avoids single quotes, which the shell needs around the value, and control characters.
func doubleQuote(n *yaml.Node) {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(":,?[]{}", r) }
	if n.Kind == yaml.ScalarNode && (n.Style&yaml.SingleQuotedStyle != 0 || strings.ContainsFunc(n.Value, odd)) {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, item := range n.Content {
		doubleQuote(item)
	}
}
