package importer

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// line is a statement of a config, with the block that belongs to it. It records which of its words
// a reader has used, so that sweep can report all others.
type line struct {
	file    string
	no, end int // the first line in the file, and the last one of the statement or its block
	words   []string
	body    []*line

	used       []bool
	ignored    []remark // its harmless words
	settled    bool     // a note or an error covers the whole statement and its block
	overridden bool     // a later statement sets the same key
}

func (l *line) at() string { return fmt.Sprintf("%s:%d", clean(l.file), l.no) }

// span is "12", or "12-20" for a block.
func (l *line) span() string {
	if l.end <= l.no {
		return strconv.Itoa(l.no)
	}
	return fmt.Sprintf("%d-%d", l.no, l.end)
}

// key is the first word.
func (l *line) key() string { return l.word(0) }

// word returns the i-th word, or "". It does not mark it as used.
func (l *line) word(i int) string {
	if l != nil && i < len(l.words) {
		return l.words[i]
	}
	return ""
}

// from returns the words from the i-th on.
func (l *line) from(i int) []string { return l.words[min(i, len(l.words)):] }

// use marks the i-th word as used and returns it.
func (l *line) use(i int) string {
	if i >= len(l.words) {
		return ""
	}
	if l.used == nil {
		l.used = make([]bool, len(l.words))
	}
	l.used[i] = true
	return l.words[i]
}

// useWords marks n words as used, from the i-th on.
func (l *line) useWords(i, n int) *line {
	for ; n > 0; i, n = i+1, n-1 {
		l.use(i)
	}
	return l
}

// ignore records a harmless word. sweep lists it, unless the statement is refused or left to the old
// program.
func (l *line) ignore(word, why string) { l.ignored = append(l.ignored, remarkAt(l, word, why)) }

func (l *line) isUsed(i int) bool { return i < len(l.used) && l.used[i] }

// unused returns the words that no reader has used.
func (l *line) unused() []string {
	var words []string
	for i, w := range l.words {
		if !l.isUsed(i) {
			words = append(words, w)
		}
	}
	return words
}

// all returns the statements in the block that have one of the keys.
func (l *line) all(keys ...string) []*line {
	var found []*line
	for _, b := range l.body {
		for _, key := range keys {
			if b.key() == key {
				found = append(found, b)
			}
		}
	}
	return found
}

// last returns the last statement in the block that has one of the keys, or nil. It overrides
// the earlier ones.
func (l *line) last(keys ...string) *line {
	found := l.all(keys...)
	if len(found) == 0 {
		return nil
	}
	for _, earlier := range found[:len(found)-1] {
		earlier.overridden = true
	}
	return found[len(found)-1]
}

// get uses "KEY VALUE" in the block and returns the value. An invalid value stays unused, and the
// result is "".
func (l *line) get(valid func(string) bool, keys ...string) string {
	b := l.last(keys...)
	if b == nil || !valid(b.word(1)) {
		return ""
	}
	return b.useWords(0, 2).word(1)
}

// flag uses a keyword without a value in the block, and reports whether it is there.
func (l *line) flag(key string) bool {
	found := l.all(key)
	for _, b := range found {
		b.use(0)
	}
	return len(found) > 0
}

// size is the number of bytes in the statement and its block.
func (l *line) size() int {
	n := 1
	for _, w := range l.words {
		n += len(w) + 1
	}
	for _, b := range l.body {
		n += b.size()
	}
	return n
}

var secret = regexp.MustCompile(`(?i)pass(wd|word)?$|secret|token|^auth$|authorization:?$|community$`)

// String is the statement as a note shows it. It ends where a password may follow, because the
// config is less private than the files that it comes from.
func (l *line) String() string {
	var shown strings.Builder
	for _, w := range l.words {
		if shown.Len() > longestQuote {
			break
		}
		w = clean(w)
		key, value, isPair := strings.Cut(w, "=")
		switch {
		case secret.MatchString(key):
			return shown.String() + key + " …"
		case isPair && secret.MatchString(value): // name=passwd in XML
			return shown.String() + w + " …"
		}
		shown.WriteString(w + " ")
	}
	return clean(shown.String())
}

// named finds definitions by name. The files of several nodes use the same names, so a definition in
// the same file comes first.
type named map[[2]string]*line

func (n named) define(l *line, name string) {
	for _, key := range [][2]string{{l.file, name}, {"", name}} {
		if n[key] == nil {
			n[key] = l
		}
	}
}

func (n named) find(from *line, name string) *line {
	if l := n[[2]string{from.file, name}]; l != nil {
		return l
	}
	return n[[2]string{"", name}]
}
