package importer

import (
	"regexp"
	"slices"
	"strings"
)

// vocabulary lists the statements of a format that are not translated, by their first word.
type vocabulary map[string][]entry

// entry is one form of a statement.
type entry struct {
	pattern []string // nil: the note covers the statement with any words, and its block
	why     string
}

// harmless lists statements that can be left out. Only these are ever called "not needed".
//
// Patterns are separated by ";". In a pattern, "a|b" is one of these words, "#" is a number or a
// time, "_" is any word, and a final "?" makes a word optional. Further words get a note.
func (v vocabulary) harmless(why, patterns string) vocabulary {
	for pattern := range strings.SplitSeq(patterns, ";") {
		words := strings.Fields(pattern)
		for key := range strings.SplitSeq(words[0], "|") {
			v[key] = append(v[key], entry{words[1:], why})
		}
	}
	return v
}

// explained lists keywords whose effect is lost, with the note that says what to do.
func (v vocabulary) explained(why, keys string) vocabulary {
	for key := range strings.FieldsSeq(keys) {
		v[key] = append(v[key], entry{nil, why})
	}
	return v
}

var numeric = regexp.MustCompile(`^[-+]?[0-9][0-9.]*(us|ms|s|min|m|h|d|k|g)?$`)

// match returns the entry that fits most of the words, and how many those are. None fits if n is 0.
func (v vocabulary) match(words []string) (best entry, n int) {
	for _, e := range v[words[0]] {
		if fitting := e.fit(words); fitting > n {
			best, n = e, fitting
		}
	}
	return best, n
}

func (e entry) fit(words []string) int {
	n := 1
	for _, p := range e.pattern {
		p, optional := strings.CutSuffix(p, "?")
		fits := n < len(words) && slices.ContainsFunc(strings.Split(p, "|"), func(form string) bool {
			return form == "_" || form == "#" && numeric.MatchString(words[n]) || form != "#" && form == words[n]
		})
		switch {
		case fits:
			n++
		case !optional:
			return 0
		}
	}
	return n
}

// label names a harmless statement by its keywords. Values may be secret.
func label(words []string) string {
	if slices.Contains([]string{"option", "timeout", "stats", "no"}, words[0]) {
		return words[0] + " " + words[1]
	}
	return words[0]
}

const (
	unknownWords   = "not imported: Earshot has no equivalent, or the import does not know these words. Check whether you need them"
	overriddenLine = "ignored: a later line sets the same key"
)

// sweep accounts for every word that no reader has used.
func (d *draft) sweep(lines []*line, v vocabulary) {
	for _, l := range lines {
		switch e, n := v.match(l.words); {
		case l.settled:
			continue
		case l.isUsed(0):
		case l.overridden:
			d.explain(l, overriddenLine)
			continue
		case n == 0:
			d.explain(l, unknownWords)
			continue
		case e.pattern == nil:
			d.explain(l, e.why)
			continue
		default:
			l.useWords(0, n).ignore(label(l.words), e.why)
		}
		for _, r := range l.ignored {
			d.harmless.add(r)
		}
		d.noteUnused(l)
		d.sweep(l.body, v)
	}
}

// noteUnused reports the words that are left of a statement that is otherwise understood.
func (d *draft) noteUnused(l *line) {
	rest := &line{words: l.unused()}
	switch shown := l.String(); {
	case len(rest.words) == 0:
	case strings.HasSuffix(shown, " …"): // the rest may be part of a password
		d.note(l, "the end of: "+shown, unknownWords)
	default:
		d.note(l, rest.String()+"  (in: "+shown+")", unknownWords)
	}
}

// useOptions uses the harmless options in the words of a statement, from the i-th on.
func (l *line) useOptions(i int, v vocabulary) {
	for i < len(l.words) {
		e, n := v.match(l.words[i:])
		if n == 0 || l.isUsed(i) {
			i++
			continue
		}
		l.useWords(i, n).ignore(l.word(i), e.why)
		i += n
	}
}
