package importer

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"earshot/cmd/earshot/config/typed"
)

// expansion does what keepalived does before it parses: conditions (@HOST), parameters ($NAME),
// loops (~SEQ, ~LST) and includes. The result is the config as one host sees it.
type expansion struct {
	*draft
	files  []File
	host   string
	values map[string]*parameter
	all    []*parameter
	read   map[string]bool // the names of files
	lines  []*line
	err    error
}

// parameter is a definition such as $NAME=VALUE.
type parameter struct {
	at    *line
	value string
	used  bool
}

const (
	someHosts       = "only some hosts have these lines. Where the hosts differ, the one that the file names first is used"
	unusedParameter = "ignored: nothing uses this parameter"
)

var (
	condition  = regexp.MustCompile(`(?m)^[ \t]*(?:\$\w+=)?@(\^?)(\S+)`)
	definition = regexp.MustCompile(`^\$([A-Za-z_]\w*)=`)
	reference  = regexp.MustCompile(`\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})`)
	loop       = regexp.MustCompile(`^~(SEQx?|LST)\(([^)]*)\)`)
	include    = regexp.MustCompile(`(?m)^[ \t]*include[rmwba]?[ \t]+"?([^\s"]+)"?[ \t]*([#!].*)?$`)
)

func keepalivedSyntax() syntax {
	return syntax{comments: "#!", midWord: true, escapeAll: true, controls: true, continues: true}
}

// configIDs returns the hosts that conditions name, in their order. "" is any other host.
func configIDs(files []File) []string {
	var ids []string
	seen, negated := map[string]bool{}, false
	for _, f := range files {
		for _, m := range condition.FindAllStringSubmatch(f.Text, -1) {
			negated = negated || m[1] != ""
			if !seen[m[2]] {
				ids, seen[m[2]] = append(ids, m[2]), true
			}
		}
	}
	if len(ids) == 0 || len(ids) == 1 && negated {
		ids = append(ids, "")
	}
	return ids
}

// expandKeepalived returns the statements of the files for one host.
func (d *draft) expandKeepalived(files []File, host string) ([]*line, error) {
	e := &expansion{draft: d, files: files, host: host, values: map[string]*parameter{}, read: map[string]bool{}}
	included := e.included()
	var all []*line
	for _, late := range []bool{false, true} { // late: files whose include was never reached
		for _, f := range files {
			if included[f.Name] != late || e.read[f.Name] && late {
				continue
			}
			e.lines = nil
			e.file(f, 0)
			blocks, err := nest(e.lines)
			err = cmp.Or(e.err, err)
			if err != nil {
				return nil, err
			}
			all = append(all, blocks...)
		}
	}
	for _, p := range e.all {
		if !p.used {
			d.explain(p.at, unusedParameter)
		}
	}
	return all, nil
}

// included are the names of the files that another one includes.
func (e *expansion) included() map[string]bool {
	names := map[string]bool{}
	for _, f := range e.files {
		for _, m := range include.FindAllStringSubmatch(f.Text, -1) {
			for _, other := range e.matching(m[1]) {
				names[other.Name] = true
			}
		}
	}
	return names
}

// matching returns the given files that an include names. Their folders may differ from the
// pattern's, so only the last parts count. Another node's file with the same include is not meant.
func (e *expansion) matching(pattern string) []File {
	var found []File
	for _, f := range e.files {
		if !e.spend(len(pattern) + len(f.Name)) {
			break
		}
		if ok, _ := path.Match(path.Base(pattern), path.Base(f.Name)); ok && e.spend(len(f.Text)/16) && !strings.Contains(f.Text, pattern) {
			found = append(found, f)
		}
	}
	return found
}

func (e *expansion) file(f File, depth int) {
	e.read[f.Name] = true
	parts := strings.Split(f.Text, "\n")
	for i := 0; i < len(parts) && e.err == nil; i++ {
		at := &line{file: f.Name, no: i + 1}
		var joined []string
		for ; i < len(parts)-1 && keepalivedSyntax().isContinued(parts[i]); i++ {
			joined = append(joined, strings.TrimSuffix(strings.TrimSpace(parts[i]), `\`))
		}
		at.end = i + 1
		e.statement(at, strings.Join(append(joined, parts[i]), "\n"), depth)
	}
}

// statement expands one statement. Only a definition keeps the line ends in its text.
func (e *expansion) statement(at *line, text string, depth int) {
	switch {
	case e.err != nil:
		return
	case !e.spend(len(text) + 1):
		e.err = fmt.Errorf("%s: %w", at.at(), errExpands)
		return
	case depth > deepest:
		e.err = fmt.Errorf("%s: parameters or includes refer to each other without end", at.at())
		return
	}
	text = strings.TrimSpace(withoutComment(text))
	if strings.HasPrefix(text, "@") {
		e.conditional(at, text, depth)
		return
	}
	if m := definition.FindStringSubmatch(text); m != nil {
		p := &parameter{at: e.lineOf(at, text), value: text[len(m[0]):]}
		e.values[m[1]], e.all = p, append(e.all, p)
		return
	}
	text = strings.ReplaceAll(text, "\n", " ")
	if m := loop.FindStringSubmatch(text); m != nil && e.loop(at, m[1], m[2], text[len(m[0]):], depth) {
		return
	}
	if replaced, changed := e.substitute(at, text); changed {
		for part := range strings.SplitSeq(replaced, "\n") {
			e.statement(at, part, depth+1)
		}
		return
	}
	switch l := e.lineOf(at, text); {
	case len(l.words) == 0:
	case strings.HasPrefix(l.key(), "include") && include.MatchString(text):
		e.include(l, depth)
	default:
		e.lines = append(e.lines, l)
	}
}

func (e *expansion) lineOf(at *line, text string) *line {
	words, _ := keepalivedSyntax().words(text)
	for i, w := range words {
		words[i] = strings.ReplaceAll(strings.ReplaceAll(w, "${_HASH}", "#"), "${_BANG}", "!")
	}
	return &line{file: at.file, no: at.no, end: at.end, words: words}
}

// withoutComment cuts off a comment, so that parameters in it are not replaced.
func withoutComment(text string) string {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"', '\'':
			if n := strings.IndexByte(text[i+1:], text[i]); n >= 0 {
				i += n + 1
			}
		case '#', '!':
			return text[:i]
		}
	}
	return text
}

// conditional expands "@HOST STATEMENT" and "@^HOST STATEMENT".
func (e *expansion) conditional(at *line, text string, depth int) {
	word := strings.Fields(text)[0]
	e.note(at, clean(word), someHosts)
	if id, negated := strings.CutPrefix(word[1:], "^"); (id == e.host) != negated {
		e.statement(at, text[len(word):], depth+1)
	}
}

// substitute replaces each defined parameter once, by its whole name.
func (e *expansion) substitute(at *line, text string) (replaced string, changed bool) {
	var out strings.Builder
	done := 0
	for _, m := range reference.FindAllStringIndex(text, -1) {
		use, rest := text[m[0]:m[1]], text[m[1]:]
		value, known := e.value(at, strings.Trim(use, "${}"))
		if !known || !e.spend(len(value)) {
			continue
		}
		if use[1] != '{' && rest != "" && !strings.ContainsAny(rest[:1], " \t,)") {
			e.note(at, clean(use), "replaced here, but keepalived replaces a name without braces only before white space: check the result")
		}
		out.WriteString(text[done:m[0]] + value)
		done = m[1]
	}
	return out.String() + text[done:], done > 0
}

func (e *expansion) value(at *line, name string) (value string, known bool) {
	if p := e.values[name]; p != nil {
		p.used = true
		return p.value, true
	}
	if name == "_PWD" {
		e.note(at, "${_PWD}", "taken as /etc/keepalived")
		return "/etc/keepalived", true
	}
	return e.host, name == "_INSTANCE" && e.host != ""
}

// loop expands ~SEQ(NAME, START, STEP, END) and ~LST(NAME, VALUE...). It reports whether it is one.
func (e *expansion) loop(at *line, kind, arguments, body string, depth int) bool {
	arguments, _ = e.substitute(at, arguments)
	split := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(", \t{}", r) })
	}
	fields, count := split(arguments), 1
	if names, _, several := strings.Cut(arguments, "}"); several {
		count = len(split(names))
	}
	if count == 0 || len(fields) <= count || len(fields)%count != 0 {
		return false
	}
	names, values := fields[:count], fields[count:]
	if kind != "LST" {
		values = e.sequence(values, kind == "SEQx")
		if values == nil || count > 1 {
			return false
		}
	}
	for row := range slices.Chunk(values, count) {
		for i, name := range names {
			e.values[name] = &parameter{value: row[i]}
		}
		e.statement(at, body, depth+1)
	}
	return true
}

// sequence returns the numbers of [START, [STEP,]] END, or nil.
func (e *expansion) sequence(arguments []string, hex bool) []string {
	var n []int64
	for _, text := range arguments {
		value, err := strconv.ParseInt(text, 0, 32)
		if err != nil || len(arguments) > 3 {
			return nil
		}
		n = append(n, value)
	}
	start, end := n[0], n[len(n)-1]
	if len(n) == 1 {
		start = int64(cmp.Compare(end, 0))
	}
	step := cmp.Or(int64(cmp.Compare(end, start)), 1)
	if len(n) == 3 {
		step = n[1]
	}
	var all []string
	for i := start; (step > 0 && i <= end || step < 0 && i >= end) && e.spend(64); i += step {
		all = append(all, strconv.FormatInt(i, map[bool]int{true: 16, false: 10}[hex]))
	}
	return all
}

// include reads the given files that a statement names, at its place.
func (e *expansion) include(l *line, depth int) {
	if e.includer != nil {
		e.includeFromDisk(l, depth)
		return
	}
	files := e.matching(l.word(1))
	if len(files) == 0 {
		e.missing = append(e.missing, l.word(1))
		e.explain(l, "TODO: the result lacks what these files have. Name them, too: earshot import FILE FILE...")
		return
	}
	for _, f := range files {
		e.note(l, l.String()+": "+clean(f.Name), "these files are taken for the includes: check that none is missing")
		e.file(f, depth+1)
	}
}

// includeFromDisk reads the files that a statement names on this machine.
func (e *expansion) includeFromDisk(l *line, depth int) {
	files, err := e.includer(l.file, l.word(1))
	if err != nil {
		e.err = fmt.Errorf("%s: %w", l.at(), err)
	}
	for _, f := range files {
		f.Text = string(typed.Clean([]byte(f.Text)))
		e.file(f, depth+1)
	}
}
