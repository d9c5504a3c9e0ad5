package importer

import (
	"slices"
	"strings"
)

// A ban is a location constraint of Pacemaker with the score -INFINITY.
type ban struct {
	at       *line
	resource string
	node     string // empty: a rule selects the nodes
}

// placement says where an address may run.
type placement struct {
	all  []string // the names of the cluster's nodes
	bans []ban    // of the address, and of what runs with it
}

func isNever(score string) bool { return isOneOf("-inf", "-infinity")(strings.TrimSuffix(score, ":")) }

// crmNode reads "node [ID: | $id=ID] NAME[:TYPE]".
func (p *pacemaker) crmNode(l *line) {
	word := l.word(1)
	if strings.HasSuffix(word, ":") || strings.HasPrefix(word, "$id=") {
		word = l.word(2)
	}
	name, _, _ := strings.Cut(word, ":")
	p.addNode(name)
}

func (p *pacemaker) addNode(name string) {
	name = strings.ToLower(clean(name))
	if name != "" && len(p.nodes) < mostNodes && !slices.Contains(p.nodes, name) {
		p.nodes = append(p.nodes, name)
	}
}

// crmLocation reads "location ID RESOURCE... [OPTION...] SCORE: NODE", or the same with rules.
func (p *pacemaker) crmLocation(l *line) {
	i := slices.IndexFunc(l.words, isNever)
	if i < 2 {
		return
	}
	node := l.word(i + 1)
	if slices.Contains(l.words, "rule") {
		node = ""
	}
	for _, name := range l.words[2:i] {
		p.bans = append(p.bans, ban{l, name, node})
	}
}

// cibLocation reads an rsc_location.
func (p *pacemaker) cibLocation(l *line) {
	if slices.ContainsFunc(append(l.all("rule"), l), func(e *line) bool { return isNever(e.attribute("score")) }) {
		p.bans = append(p.bans, ban{l, l.attribute("rsc"), l.attribute("node")})
	}
}

// keepOff leaves the banned nodes out of the service's nodes.
func (s *service) keepOff(p placement) {
	allowed := slices.Clone(p.all)
	for _, b := range p.bans {
		if !s.draft.spend(b.at.size() + len(allowed)) {
			return
		}
		node := strings.ToLower(b.node)
		allowed = slices.DeleteFunc(allowed, func(name string) bool { return name == node })
		why := "TODO: nodes lacks the machines that Pacemaker kept it off. Check that its names are the host names of the others"
		if len(allowed) == 0 || !slices.Contains(p.all, node) {
			why = "TODO: Pacemaker may keep it off some machines. Write the others' names as nodes: [NAME, NAME], or a check that fails there"
		}
		s.note(b.at, b.at.String(), why)
	}
	if len(allowed) > 0 && len(allowed) < len(p.all) {
		for i, name := range allowed {
			allowed[i] = quoted(name)
		}
		s.set(s.from, "nodes", "["+strings.Join(allowed, ", ")+"]")
	}
}
