package render

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"earshot/internal/text/words"
)

// color is the parameter of an SGR control sequence (ECMA-48).
type color string

const (
	bold   color = "1"
	dim    color = "2"
	red    color = "31"
	green  color = "32"
	yellow color = "33"
	cyan   color = "36"
)

// paint colours a text if the terminal can show colours.
func (r *statusText) paint(c color, text string) string {
	if !r.view.Color || text == "" || c == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// bar draws n of total.
func (r *statusText) bar(n, total, width int) string {
	full, empty := "#", "."
	if r.view.Unicode {
		full, empty = "█", "░"
	}
	filled := 0
	if n > 0 && total > 0 {
		filled = min(max((n*width+total/2)/total, 1), width)
	}
	return r.paint(cyan, strings.Repeat(full, filled)) + r.paint(dim, strings.Repeat(empty, width-filled))
}

func percent(n, total int) string {
	switch {
	case total == 0 || n == 0:
		return "0%"
	case n == total:
		return "100%"
	}
	return fmt.Sprintf("%.1f%%", float64(n)*100/float64(total))
}

// Plural counts things.
func Plural(n int, thing string) string { return words.Plural(n, thing) }

// roughly writes a time in milliseconds: in seconds below an hour, else in minutes.
func roughly(ms int64) string {
	d, unit := time.Duration(ms)*time.Millisecond, time.Second
	if d >= time.Hour {
		unit = time.Minute
	}
	text := d.Round(unit).String()
	if strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return text
}

// wrap breaks a text into lines at blanks.
func wrap(text string, width int) []string {
	var lines []string
	var line string
	for word := range strings.FieldsSeq(text) {
		if line != "" && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
