package importer

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// syntax is how a format splits its lines into words.
type syntax struct {
	comments  string // the characters that begin a comment
	midWord   bool   // a comment may begin inside a word
	escapes   string // the characters that a backslash escapes; before others it stays
	escapeAll bool   // a backslash escapes every character
	controls  bool   // \n, \r, \t and \xNN are control characters
	continues bool   // a backslash at the end of a line joins the next one
}

// shellSyntax also fits crm, haresources and Wackamole.
func shellSyntax() syntax { return syntax{comments: "#", escapes: ` "'\$#`, continues: true} }

// words splits a line at white space. Quotes keep words together, and a comment ends the line.
func (s syntax) words(text string) (words []string, commented bool) {
	var word strings.Builder
	var quote rune
	begun := false
	end := func() {
		if begun {
			words = append(words, word.String())
		}
		word.Reset()
		begun = false
	}
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		text = text[n:]
		switch {
		case r == '\\' && quote != '\'' && text != "":
			r, text = s.unescape(text)
			word.WriteRune(r)
			begun = true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case (r == '"' || r == '\'') && strings.ContainsRune(text, r): // a lone quote hides nothing
			quote, begun = r, true
		case unicode.IsSpace(r):
			end()
		case strings.ContainsRune(s.comments, r) && (s.midWord || !begun):
			end()
			return words, true
		default:
			word.WriteRune(r)
			begun = true
		}
	}
	end()
	return words, false
}

// unescape reads what follows a backslash.
func (s syntax) unescape(text string) (r rune, rest string) {
	r, n := utf8.DecodeRuneInString(text)
	if s.controls && strings.ContainsRune("nrtx", r) {
		sequence := `\` + text[:min(len(text), len("x00"))]
		if control, _, tail, err := strconv.UnquoteChar(sequence, 0); err == nil {
			return control, text[len(sequence)-len(tail)-1:]
		}
	}
	if s.escapeAll || strings.ContainsRune(s.escapes, r) {
		return r, text[n:]
	}
	return '\\', text
}

// lines splits files into statements, one for each line that has words.
func (s syntax) lines(files ...File) []*line {
	var all []*line
	for _, f := range files {
		parts := strings.Split(f.Text, "\n")
		for i := 0; i < len(parts); i++ {
			first := i
			var text strings.Builder
			for ; i < len(parts)-1 && s.isContinued(parts[i]); i++ {
				text.WriteString(strings.TrimSuffix(strings.TrimSpace(parts[i]), `\`) + " ")
			}
			text.WriteString(parts[i])
			if words, _ := s.words(text.String()); len(words) > 0 {
				all = append(all, &line{file: f.Name, no: first + 1, end: i + 1, words: words})
			}
		}
	}
	return all
}

// isContinued reports whether a line ends with a backslash that is not in a comment.
func (s syntax) isContinued(text string) bool {
	if !s.continues || !strings.HasSuffix(strings.TrimSpace(text), `\`) {
		return false
	}
	_, commented := s.words(text)
	return !commented
}

// deepest is how deep blocks, includes and variables may be nested.
const deepest = 32

// nest arranges statements in the blocks that their braces make.
func nest(lines []*line) ([]*line, error) {
	root := &line{}
	open := []*line{root}
	var last *line // a brace on the next line belongs to it
	for _, l := range lines {
		for rest := ownBraces(l.words); len(rest) > 0; {
			n := 0
			for n < len(rest) && rest[n] != "{" && rest[n] != "}" {
				n++
			}
			top := open[len(open)-1]
			if n > 0 || rest[0] == "{" && last == nil {
				last = &line{file: l.file, no: l.no, end: l.end, words: rest[:max(n, 1)]}
				top.body = append(top.body, last)
			}
			switch {
			case n == len(rest):
			case rest[n] == "}" && top == root:
				return nil, fmt.Errorf("%s: a } without its {", l.at())
			case rest[n] == "}":
				if top.file == l.file {
					top.end = l.no
				}
				open, last = open[:len(open)-1], nil
			case len(open) > deepest:
				return nil, fmt.Errorf("%s: more than %d nested blocks", l.at(), deepest)
			default:
				open, last = append(open, last), nil
			}
			rest = rest[min(n+1, len(rest)):]
		}
	}
	if len(open) > 1 {
		return nil, fmt.Errorf("%s: the { has no }", open[len(open)-1].at())
	}
	return root.body, nil
}

// ownBraces makes a word of a brace at the end of another, as in "track_interface{".
func ownBraces(words []string) []string {
	var all []string
	for _, w := range words {
		if before, found := strings.CutSuffix(w, "{"); found && before != "" && !strings.ContainsAny(before, "{$ ") {
			all = append(all, before, "{")
			continue
		}
		all = append(all, w)
	}
	return all
}

// variable matches $NAME, ${NAME} and ${NAME-default}.
var variable = regexp.MustCompile(`\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(:?-[^}$]*)?\})`)

// expand replaces the variables in a statement of a shell script or of HAProxy. Unknown ones stay.
func (d *draft) expand(l *line, values map[string]string) {
	assumed := false
	for i, w := range l.words {
		if !strings.Contains(w, "$") {
			continue
		}
		l.words[i] = variable.ReplaceAllStringFunc(w, func(use string) string {
			parts := variable.FindStringSubmatch(use)
			if value, known := values[parts[1]+parts[2]]; known && d.spend(len(value)) {
				return value
			}
			if _, fallback, found := strings.Cut(parts[3], "-"); found {
				assumed = true
				return fallback
			}
			return use
		})
	}
	if assumed {
		d.note(l, l.String(), "the default of a variable is used here: correct the result if the environment had another value")
	}
}
