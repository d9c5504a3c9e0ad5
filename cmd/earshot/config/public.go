package config

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"earshot/coordinator/readiness/health"
	"earshot/internal/text/secret"
)

// This file has what of a config may leave its node.

// Places names the file, line and key of each fault, and no value. A key that is not known may be part of a value.
func (e *Error) Places() (all []string) {
	for _, p := range e.problems {
		if isKnownKey(p.key[strings.LastIndexByte(p.key, '.')+1:]) && plainKey.MatchString(p.key) {
			p.where += ": " + p.key
		}
		all = append(all, p.where)
	}
	return all
}

var plainKey = regexp.MustCompile(`^[\w.\[\]-]+$`)

func isKnownKey(name string) bool {
	return hasKey(nodeKeys(), name) || hasKey(serviceKeys(), name) || hasKey(checkKeys(), name) || hasKey(hookKeys(), name)
}

func hasKey[T any](keys []key[T], name string) bool {
	return slices.ContainsFunc(keys, func(k key[T]) bool { return k.name == name })
}

// WithoutSecrets lists the values of a config. err is Load's error: values with a fault are left out.
func (c Config) WithoutSecrets(err error) string {
	values := map[string]string{}
	for key, v := range c.Values {
		values[key] = v.Text
		if key == "hooks" || strings.HasSuffix(key, "check") {
			values[key] = secret.Hidden
		}
	}
	for t, args := range c.Hooks.Commands {
		values["hooks.on_"+string(t)] = secret.Program(strings.Join(args, " "))
	}
	for name, byService := range map[string]map[string][]health.Spec{"check": c.Checks, "fallback_check": c.FallbackChecks} {
		for service, specs := range byService {
			for i, s := range specs {
				if len(s.Problems()) == 0 {
					values[fmt.Sprintf("%s[%d]", serviceKey(service, name), i)] = s.Label()
				}
			}
		}
	}
	var text strings.Builder
	if faults := (&Error{}); errors.As(err, &faults) {
		fmt.Fprintf(&text, "# errors at %s\n", strings.Join(faults.Places(), ", "))
		maps.DeleteFunc(values, func(key, _ string) bool {
			return len(faults.problems) > maxProblems || slices.ContainsFunc(faults.problems, func(p problem) bool { return strings.HasPrefix(p.key, key) })
		})
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&text, "%s: %s\n", key, values[key])
	}
	return secret.OnlyHosts(text.String())
}
