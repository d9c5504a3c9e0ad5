package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/cmd/earshot/render"
)

// color is the parameter of an SGR control sequence (ECMA-48).
type color string

const (
	bold   color = "1"
	dim    color = "2"
	red    color = "31"
	green  color = "32"
	yellow color = "33"
)

// palette is what the terminal can show.
type palette struct {
	color       bool
	full, empty string // of a bar
}

// paint colours a text if the terminal shows colours.
func (p palette) paint(c color, text string) string {
	if !p.color || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// display shows the demo: on a terminal as one screen, else as plain lines.
type display struct {
	w      io.Writer
	screen bool
	palette
	size func() (columns, rows int)

	lines    int       // of the frame that is on the screen
	lastLine time.Time // when the newest plain frame was written
}

// newDisplay shows the demo in a file.
func newDisplay(f *os.File) *display {
	t := render.TerminalOf(f)
	d := &display{w: f, screen: t.Color, color: t.Color, full: "#", empty: "."}
	if t.Unicode {
		d.full, d.empty = "█", "░"
	}
	d.size = func() (int, int) {
		ws, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
		if err != nil || ws.Col == 0 || ws.Row == 0 {
			return 80, 24
		}
		return int(ws.Col), int(ws.Row)
	}
	return d
}

// say writes a line that stays.
func (d *display) say(text string) {
	d.lines = 0
	fmt.Fprintln(d.w, text)
}

// announce writes the title of a step. On a screen the frame shows it.
func (d *display) announce(p step) {
	if d.screen {
		return
	}
	d.say("")
	d.say(p.title())
	d.say("  " + p.words)
}

// plainEvery is the time between two plain frames.
const plainEvery = time.Second

// frame shows a frame: on a screen in place of the one before, else one line a second.
func (d *display) frame(f frame) {
	columns, rows := 0, 0
	if d.screen {
		columns, rows = d.size()
	}
	lines := f.lines(d.palette)
	if d.screen && len(lines) < rows {
		d.redraw(lines, columns)
		return
	}
	if time.Since(d.lastLine) >= plainEvery {
		d.lastLine = time.Now()
		d.say(f.plain())
	}
}

// redraw writes lines over those of the frame before. It writes once, so that nothing flickers.
// It cuts long lines, because the terminal would show them as two.
func (d *display) redraw(lines []string, columns int) {
	var out bytes.Buffer
	if d.lines > 0 {
		fmt.Fprintf(&out, "\x1b[%dA", d.lines)
	}
	for _, line := range lines {
		out.WriteString("\r" + cut(line, columns) + "\x1b[K\n")
	}
	out.WriteString("\x1b[J")
	d.lines = len(lines)
	_, _ = d.w.Write(out.Bytes()) // nothing can be done about an error
}

// cut shortens a line to a number of columns. Control sequences take no column.
func cut(line string, columns int) string {
	var b strings.Builder
	used, control := 0, false
	for _, r := range line {
		switch {
		case r == '\x1b':
			control = true
		case control:
			control = r != 'm'
		case used == columns:
			continue
		default:
			used++
		}
		b.WriteRune(r)
	}
	return b.String()
}

// summary writes the table of all steps with their results.
func (d *display) summary(phases []phase, counts []count, results []string) {
	if d.screen && d.lines > 0 {
		// The last frame has the same table: write over it.
		fmt.Fprintf(d.w, "\x1b[%dA\x1b[J", d.lines)
	}
	d.say("")
	d.say(d.paint(bold, "What the client noticed"))
	d.say("")
	d.say(d.paint(dim, tableHead))
	for i := range phases {
		d.say(tableRow(d.palette, phases[i], counts[i]))
		if results[i] != "" {
			d.say("    " + results[i])
		}
	}
}
