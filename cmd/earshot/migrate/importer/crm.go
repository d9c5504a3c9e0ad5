package importer

import (
	"regexp"
	"slices"
	"strings"
)

// readCRM reads what `crm configure show` prints.
func readCRM(d *draft, files []File) error {
	p := newPacemaker(d)
	lines := shellSyntax().lines(files...)
	for _, l := range lines {
		switch l.key() {
		case "primitive", "rsc_template":
			r := p.define(l, l.key(), l.word(1))
			r.agent = agentOf(l.word(2))
			p.crmAttributes(r, 3)
			l.useWords(0, 3)
		case "group", "clone", "ms", "master":
			r := p.define(l, strings.Replace(l.key(), "master", "ms", 1), l.word(1))
			i := 2
			for ; i < len(l.words) && !isCRMSection(l.word(i)) && !strings.Contains(l.word(i), "="); i++ {
				r.members = append(r.members, l.word(i))
			}
			p.crmAttributes(r, i)
			l.useWords(0, 2)
		}
	}
	for _, l := range lines {
		switch l.key() {
		case "group", "clone", "ms", "master":
			p.crmNames(l, 2)
		case "node":
			p.crmNode(l)
		case "location":
			p.crmLocation(l)
		case "colocation", "collocation":
			names := p.crmNames(l.useWords(0, 2), 3)
			if score := l.word(2); crmScore.MatchString(score) && !strings.HasPrefix(l.use(2), "-") {
				p.colocate(names...)
			}
		}
	}
	p.addresses()
	d.sweep(lines, pacemakerWords())
	return nil
}

var crmScore = regexp.MustCompile(`(?i)^[-+]?(inf|infinity|mandatory|advisory|\d+):$`)

func isCRMSection(word string) bool {
	return slices.Contains([]string{"params", "meta", "op", "operations", "utilization"}, word)
}

// crmNames uses the names of known resources in a statement, from the i-th word on.
func (p *pacemaker) crmNames(l *line, i int) []string {
	var names []string
	for ; i < len(l.words) && !isCRMSection(l.word(i)); i++ {
		name, _, _ := strings.Cut(strings.Trim(l.word(i), "()[]"), ":") // NAME:ROLE
		if name == "" {
			l.use(i)
		} else if p.byName[name] != nil {
			names = append(names, name)
			l.use(i)
		}
	}
	return names
}

// crmAttributes reads "params a=1 meta b=2 op monitor interval=3", from the i-th word on.
func (p *pacemaker) crmAttributes(r *resource, first int) {
	l, section := r.at, "params"
	for i := first; i < len(l.words); i++ {
		key, value, isPair := strings.Cut(l.word(i), "=")
		attributes := map[string]map[string]*attribute{"params": r.params, "meta": r.meta}[section]
		switch {
		case isCRMSection(l.word(i)):
			section = l.use(i)
		case section == "op" && isOperation(key, value, isPair):
			l.use(i)
		case isPair && attributes != nil && attributes[key] == nil:
			attributes[key] = &attribute{value, func() { l.use(i) }}
		}
	}
}

// isOperation reports the words of an op. They say how Pacemaker watches the address, which the
// agent does itself.
func isOperation(key, value string, isPair bool) bool {
	if !isPair {
		return isOneOf("monitor", "start", "stop", "status")(key)
	}
	return isOneOf("interval", "timeout", "start-delay", "depth")(key) && numeric.MatchString(value) || key == "on-fail" && value == "restart"
}

// agentOf is the last part of "ocf:heartbeat:IPaddr2".
func agentOf(text string) string {
	if strings.HasPrefix(text, "stonith:") {
		return text
	}
	return text[strings.LastIndexByte(text, ':')+1:]
}
