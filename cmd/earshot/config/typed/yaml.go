package typed

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Fault is why a file is no YAML.
type Fault struct {
	Line int // 0 for the whole file
	Text string
	Hint string
}

// invisible names a character that looks like a space or like nothing. YAML takes it for a letter.
func invisible(r rune) string {
	switch r {
	case '\u00a0':
		return "a no-break space"
	case '\u202f', '\u2007':
		return "a narrow no-break space"
	case '\u200b', '\u200c', '\u200d', '\u2060', '\ufeff':
		return "an invisible character"
	case '\u00ad':
		return "an invisible hyphen"
	}
	return ""
}

// ExplainYAML looks for the usual causes why a file is no YAML. The parser notices most of them late,
// and names other lines. It returns the first one, or nil. The data must be clean.
func ExplainYAML(file string, data []byte) *Fault {
	var l layout
	for i, line := range strings.Split(string(data), "\n") {
		if strings.Contains(line, "\x00") { // the parser names no line for that
			return &Fault{Line: i + 1, Text: HasZeroBytes, Hint: SaveAsUTF8}
		}
		if l.skip(line) {
			continue
		}
		fault := explainLine(file, line)
		if fault == nil {
			fault = l.explain(line, i+1)
		}
		if fault != nil {
			fault.Line = cmp.Or(fault.Line, i+1)
			return fault
		}
	}
	return nil
}

var (
	colonAlone = regexp.MustCompile(`^\s*(?:- +)?([A-Za-z_][\w-]*):([^\s:/].*)$`)
	equalsSign = regexp.MustCompile(`^\s*([A-Za-z_][\w-]*)\s*=\s*(.*)$`)
	twoKeys    = regexp.MustCompile(`^\s*([A-Za-z_][\w-]*): +([A-Za-z_][\w-]*): +([^#]*[^#\s])`)
	comment    = regexp.MustCompile(`(^|[ \t])#`)
	keyOnly    = regexp.MustCompile(`^\s*(?:- +)?[\w."'-]+:(\s|$)`)
)

// explainLine finds the fault of a line by itself.
func explainLine(file, line string) *Fault {
	indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]
	if strings.Contains(indent, "\t") {
		return &Fault{Text: "indented with a tab; YAML takes spaces alone", Hint: fmt.Sprintf("expand -t 4 %s > NEW", file)}
	}
	column := 0
	for _, r := range comment.Split(line, 2)[0] {
		column++
		if r == utf8.RuneError {
			return &Fault{Text: fmt.Sprintf("column %d: %s", column, HasInvalidByte), Hint: SaveAsUTF8}
		}
		if what := invisible(r); what != "" {
			return &Fault{
				Text: fmt.Sprintf("column %d: %s (%U), as copied from a web page", column, what, r),
				Hint: fmt.Sprintf("sed -i 's/%s/ /g' %s", escaped(r), file),
			}
		}
	}
	if strings.HasPrefix(line, "```") {
		return &Fault{Text: "``` is a mark of web pages", Hint: "delete the lines with ```"}
	}
	if m := colonAlone.FindStringSubmatch(line); m != nil {
		return &Fault{Text: fmt.Sprintf("a space is missing after %q", m[1]+":"), Hint: fmt.Sprintf("write %s: %s", m[1], m[2])}
	}
	if m := equalsSign.FindStringSubmatch(line); m != nil {
		return &Fault{
			Text: fmt.Sprintf("%q: a colon separates key and value", strings.TrimSpace(line)),
			Hint: fmt.Sprintf("write %s: %s", m[1], m[2]),
		}
	}
	if m := twoKeys.FindStringSubmatch(line); m != nil {
		return &Fault{Text: "two keys in one line", Hint: fmt.Sprintf("write %s: {%s: %q}", m[1], m[2], strings.Trim(m[3], `"'`))}
	}
	return nil
}

// escaped is a character as sed finds it.
func escaped(r rune) string {
	var out strings.Builder
	for _, b := range []byte(string(r)) {
		fmt.Fprintf(&out, `\x%02x`, b)
	}
	return out.String()
}

// layout follows the indentation of a file.
type layout struct {
	levels []int // the indents of the keys above, the deepest last
	open   bool  // the last key has no value yet, so its value may be indented
	text   int   // the indent of the key whose text goes on in the next lines, plus one
	inside int   // open brackets
	since  int   // the line of the first one
}

// skip reports whether a line has no keys: it is empty, a comment, or a part of a longer text.
func (l *layout) skip(line string) bool {
	bare := strings.TrimSpace(line)
	if bare == "" || bare[0] == '#' || bare == "---" || bare == "..." {
		return true
	}
	if l.text > 0 && indentOf(line) >= l.text {
		return true
	}
	l.text = 0
	return false
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// explain finds a line that is indented like no other, and a bracket that is not closed.
func (l *layout) explain(line string, number int) *Fault {
	indent, isKey := indentOf(line), keyOnly.MatchString(line)
	if l.inside > 0 && isKey && len(l.levels) > 0 && indent <= l.levels[len(l.levels)-1] {
		return &Fault{Line: l.since, Text: "a bracket is not closed", Hint: "close each [ with ] and each { with }"}
	}
	if l.inside == 0 && isKey {
		if fault := l.enter(indent); fault != nil {
			return fault
		}
	}
	bare := strings.TrimSpace(strings.SplitN(line, " #", 2)[0])
	l.open = strings.HasSuffix(bare, ":") || strings.HasPrefix(bare, "- ") || l.inside > 0
	if strings.HasSuffix(bare, "|") || strings.HasSuffix(bare, ">") {
		l.text = indent + 1
	}
	if l.inside == 0 {
		l.since = number
	}
	l.inside = max(0, l.inside+strings.Count(bare, "[")+strings.Count(bare, "{")-strings.Count(bare, "]")-strings.Count(bare, "}"))
	return nil
}

// enter goes to the level of a key.
func (l *layout) enter(indent int) *Fault {
	above := -1
	if len(l.levels) > 0 {
		above = l.levels[len(l.levels)-1]
	}
	if indent > above && (l.open || above < 0) {
		l.levels = append(l.levels, indent)
		return nil
	}
	for len(l.levels) > 0 && l.levels[len(l.levels)-1] > indent {
		l.levels = l.levels[:len(l.levels)-1]
	}
	if len(l.levels) > 0 && l.levels[len(l.levels)-1] == indent {
		return nil
	}
	return &Fault{Text: fmt.Sprintf("indented by %s, the keys above by %d", spaces(indent), above)}
}

func spaces(n int) string {
	if n == 1 {
		return "1 space"
	}
	return fmt.Sprintf("%d spaces", n)
}
