package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

// EditedKey is the key of "check+=VALUE" or "check-=VALUE", also for fallback_check. It is empty for any other setting.
func EditedKey(setting string) string {
	key, _, found := CutSetting(setting)
	name := strings.TrimRight(key, "+_")
	if !found || len(key) != len(name)+1 || name != "check" && name != "fallback_check" {
		return ""
	}
	return name
}

// withoutEdits replaces the settings that add and remove checks by one with the whole list.
func withoutEdits(d cluster.Definition, settings []string) (plain, warnings []string, err error) {
	lists, edited := map[string][]cluster.Check{"check": d.Checks, "fallback_check": d.FallbackChecks}, map[string]bool{}
	for _, setting := range settings {
		key := EditedKey(setting)
		if key == "" {
			plain = append(plain, setting)
			continue
		}
		before := lists[key]
		lists[key], err = editChecks(d, key, before, setting)
		if err != nil {
			return nil, nil, err
		}
		if operator, _, _ := CutSetting(setting); !strings.HasSuffix(operator, "+") && slices.Equal(before, lists[key]) {
			warnings = append(warnings, key+"-=: the service has no such check; `earshot service list` shows its checks")
		}
		edited[key] = true
	}
	for _, key := range slices.Sorted(maps.Keys(edited)) {
		list := ""
		if len(lists[key]) > 0 {
			list = servicetext.YAML(checkValues(readiness.CheckSpecs(lists[key])))
		}
		plain = append(plain, key+"="+list)
	}
	return plain, warnings, nil
}

func editChecks(d cluster.Definition, key string, have []cluster.Check, setting string) ([]cluster.Check, error) {
	operator, text, _ := CutSetting(setting)
	adds := strings.HasSuffix(operator, "+")
	l := newLoader("service " + d.Name)
	specs, err := l.parseChecks(text)
	switch why := l.whyLocal(service{Definition: d, check: specs}); {
	case err != nil:
		return nil, err
	case len(specs) == 0:
		return nil, hint.Add(hint.Misusef("%.40q names no check", typed.Trim(setting)), "as in "+key+"+=http://127.0.0.1/health")
	case d.LocalCheck:
		return nil, hint.Add(fmt.Errorf("service %s: its health checks are in each node's config file", d.Name), "change them there, and run `earshot reload`")
	case adds && why != "":
		needed := EntryNeeded{Service: d.Name, Why: why, Lines: []string{key + ": " + servicetext.YAML(checkValues(specs))}, Adds: true}
		return nil, AdviseEntry(hint.Misuse(needed), "run `earshot reload` there")
	}
	have = slices.Clone(have)
	for i, c := range readiness.StoredChecks(specs) {
		at := slices.Index(have, c)
		switch {
		case adds && at < 0:
			have = append(have, c)
		case adds:
		case at >= 0:
			have = slices.Delete(have, at, at+1)
		default:
			have, err = withoutSimilar(have, specs[i])
			if err != nil {
				return nil, hint.Add(fmt.Errorf("service %s: %w", d.Name, err), "copy it from `earshot service list`")
			}
		}
	}
	return have, nil
}

// withoutSimilar removes the only check of that kind and target. The other keys need not be typed, but must not differ.
func withoutSimilar(have []cluster.Check, s health.Spec) ([]cluster.Check, error) {
	given := keysOf(readiness.StoredChecks([]health.Spec{s})[0])
	left := slices.DeleteFunc(slices.Clone(have), func(c cluster.Check) bool {
		all := keysOf(c)
		return !slices.ContainsFunc(given, func(pair string) bool { return !slices.Contains(all, pair) })
	})
	if len(have)-len(left) > 1 {
		return nil, fmt.Errorf("it has several checks %s", s.Label())
	}
	return left, nil
}

// keysOf lists a check as "KEY=VALUE".
func keysOf(c cluster.Check) (pairs []string) {
	for pair := range slices.Chunk(servicetext.Check(c, nil).Content, 2) {
		pairs = append(pairs, pair[0].Value+"="+pair[1].Value)
	}
	return pairs
}
