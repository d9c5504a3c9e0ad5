package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config/typed"
	"earshot/coordinator/readiness/health"
)

const checkForm = `write check: {http: "http://127.0.0.1/alive.html"}, or a list of such`

// readChecks reads one health check, or a list of checks that must all pass.
func (l *loader) readChecks(path string, n *yaml.Node) []health.Spec {
	n = resolve(n)
	if n.Kind != yaml.SequenceNode {
		return l.readCheck(path, n)
	}
	if len(n.Content) == 0 {
		l.refuse(path, "is empty; leave the key out to check nothing")
	}
	var all []health.Spec
	for i, item := range n.Content {
		each := fmt.Sprintf("%s[%d]", path, i)
		l.lines[each] = item.Line
		all = append(all, l.readCheck(each, resolve(item))...)
	}
	return all
}

// readCheck reads one check. A URL stands for a check of its kind.
func (l *loader) readCheck(path string, n *yaml.Node) []health.Spec {
	if n.Kind == yaml.ScalarNode {
		n = checkOfURL(n)
	}
	if n.Kind != yaml.MappingNode {
		l.advise(checkForm, path, "is %s, must be a mapping of keys to values, or a list of such", describe(n))
		return nil
	}
	readMapping(l, n, checkKeys(), path+".")
	s := health.Spec{Kind: l.checkKind(path)}
	if s.Kind == "" || l.refused(path+"."+string(s.Kind)) {
		return nil
	}
	for _, k := range checkKeys() {
		v := valueOf(l, k, path+".")
		switch {
		case !v.given():
		case k.name != string(s.Kind) && !s.Kind.Takes(k.name):
			v.refuse("does not work with a check of kind %s", s.Kind)
		default:
			k.set(&s, v)
		}
	}
	for _, f := range s.Problems() {
		l.advise(f.Hint, path+"."+f.Key, "%s", f.Text)
	}
	return []health.Spec{s}
}

// checkOfURL returns the check that a URL stands for, as a mapping. Any other text stays as it is.
func checkOfURL(n *yaml.Node) *yaml.Node {
	url := typed.Trim(n.Value)
	scheme, rest, _ := strings.Cut(url, "://")
	scheme = typed.Word(scheme)
	if rest == "" || !slices.Contains(health.Kinds(), health.Kind(scheme)) {
		return n
	}
	if !strings.HasPrefix(scheme, "http") { // tcp://127.0.0.1:25
		url = strings.TrimSuffix(rest, "/")
	}
	key, value := *n, *n
	key.Value, value.Value = scheme, url
	return &yaml.Node{Kind: yaml.MappingNode, Line: n.Line, Content: []*yaml.Node{&key, &value}}
}

// checkKind returns the one kind of a check that the file names.
func (l *loader) checkKind(path string) health.Kind {
	var all, given []string
	for _, k := range health.Kinds() {
		all = append(all, string(k))
		if l.lines[path+"."+string(k)] > 0 {
			given = append(given, string(k))
		}
	}
	switch len(given) {
	case 0:
		l.refuse(path, "has no kind of check (use one of %s)", strings.Join(all, ", "))
		return ""
	case 1:
		return health.Kind(given[0])
	}
	l.advise("write a list of two checks; both must then pass",
		path+"."+given[1], "does not work together with %s", given[0])
	return ""
}

// target is a command in words, or any other text.
func (v value) target() (string, []string) {
	if words, ok := v.raw.([]string); ok {
		return "", words
	}
	return v.text(), nil
}

// someTime is a duration that is not zero: zero stands for the default.
func (v value) someTime() time.Duration {
	d := v.duration()
	if d == 0 {
		v.refuse("must be positive")
	}
	return d
}

func (v value) checks() []health.Spec {
	specs, _ := v.raw.([]health.Spec)
	return slices.Clone(specs)
}

// fallbackChecks are checks for the case that no node passes the others.
func (v value) fallbackChecks(others []health.Spec) []health.Spec {
	if v.given() && len(others) == 0 {
		v.refuse("works only together with check")
	}
	return v.checks()
}
