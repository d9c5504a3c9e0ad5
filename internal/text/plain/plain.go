// Package plain keeps foreign text from steering a terminal, or from changing the order in which a line is read.
//
// Servers, scripts and peers bring such text. It leaves through the commands' output, hooks and the web pages, and each
// of the three uses this package.
package plain

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"earshot/internal/text/jsonmap"
)

func steers(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Text is one line, with a space for each control or direction character, and for each byte that is no UTF-8.
func Text(text string) string {
	return strings.Map(func(r rune) rune {
		if steers(r) || r == utf8.RuneError {
			return ' '
		}
		return r
	}, text)
}

// Strings is a copy of a JSON value in which each string is [Text].
func Strings[T any](value T) T { return jsonmap.Strings(value, Text) }

// A Writer passes lines and tabs, and writes each other such character as \uXXXX. So JSON and quoted YAML keep their
// meaning.
type Writer struct {
	To io.Writer

	mu   sync.Mutex
	rest []byte // the first bytes of a character
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := append(w.rest, p...)
	out := make([]byte, 0, len(text))
	for len(text) > 0 && utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		if steers(r) && r != '\n' && r != '\t' {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
		text = text[size:]
	}
	w.rest = text
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw is the writer behind a Writer, for the program's own control sequences and for binary data.
func Raw(w io.Writer) io.Writer {
	if filter, is := w.(*Writer); is {
		return filter.To
	}
	return w
}
