package main

import (
	"bytes"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// picture is a frame with everything in it.
func picture() frame {
	return frame{
		name: "earshot out n2", command: "earshot out n2", words: "Its buckets move.",
		elapsed: 12 * time.Second,
		nodes:   []nodeRow{{name: "n1", share: 1, rate: 300, open: 60}, {name: "n2", mark: "no power"}},
		phases:  []phase{{name: "all three answer"}, {name: "earshot out n2"}},
		counts: []count{
			{requests: 12345, slowest: time.Millisecond},
			{requests: 12345, waited: 123, slowest: 1020 * time.Millisecond, failures: map[load.Failure]int{load.Reset: 21}},
		},
	}
}

// The screen fits 80 columns and 24 rows.
func TestFrameFits(t *testing.T) {
	f := picture()
	for len(f.phases) < 5 {
		f.phases, f.counts = append(f.phases, f.phases[1]), append(f.counts, f.counts[1])
	}
	f.nodes = append(f.nodes, f.nodes[1])
	lines := f.lines(palette{full: "█", empty: "░"})
	for _, line := range lines {
		if utf8.RuneCountInString(line) > 80 {
			t.Errorf("%d columns: %s", utf8.RuneCountInString(line), line)
		}
	}
	if len(lines) >= 24 {
		t.Errorf("%d rows", len(lines))
	}
}

// The texts of all steps fit, too.
func TestWordsFit(t *testing.T) {
	s := presentation{cluster: &cluster{Lab: &lab.Lab{}, drained: node("n3"), leaderNode: node("n1")}}
	for _, p := range s.steps() {
		if len(p.words) > 78 || len(p.name) > 20 {
			t.Errorf("too long: %q, %q", p.name, p.words)
		}
	}
	s.begun = time.Now()
	for _, line := range s.closing() {
		if len(line) > 80 {
			t.Errorf("too long: %q", line)
		}
	}
}

// Without a terminal there are no control sequences, and at most one line a second.
func TestPlain(t *testing.T) {
	var out bytes.Buffer
	d := &display{w: &out, full: "#", empty: "."}
	d.announce(picture().step)
	d.frame(picture())
	d.frame(picture())
	d.summary(picture().phases, picture().counts, []string{"", "after 3 ms"})
	text := out.String()
	if strings.Contains(text, "\x1b") || strings.Count(text, "n1 100 %") != 1 || !strings.Contains(text, "$ earshot out n2") {
		t.Errorf("%s", text)
	}
}

// On the terminal a frame takes the place of the one before.
func TestScreenIsRedrawn(t *testing.T) {
	var out bytes.Buffer
	d := &display{w: &out, screen: true, color: true, full: "#", empty: "."}
	d.size = func() (int, int) { return 80, 40 }
	d.frame(picture())
	if strings.Contains(out.String(), "A") && strings.HasPrefix(out.String(), "\x1b[") {
		t.Errorf("first frame moves up: %q", out.String())
	}
	out.Reset()
	d.frame(picture())
	if !strings.HasPrefix(out.String(), "\x1b[13A\r") {
		t.Errorf("second frame: %q", out.String())
	}
}

// Only visible characters count.
func TestCut(t *testing.T) {
	assert.Equal(t, "\x1b[1mabc\x1b[0md", cut("\x1b[1mabc\x1b[0mdef", 4))
}

// node is a node that has only a name.
func node(name string) *lab.Node { return &lab.Node{Namespace: &lab.Namespace{Name: name}} }
