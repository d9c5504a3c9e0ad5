package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"earshot/internal/devtools/testenv"
)

// event is a line of `go test -json`, see `go doc test2json` and `go help buildjson`.
type event struct {
	Action      string
	Package     string  `json:",omitempty"`
	Test        string  `json:",omitempty"`
	Output      string  `json:",omitempty"`
	Elapsed     float64 `json:",omitempty"`
	ImportPath  string  `json:",omitempty"`
	FailedBuild string  `json:",omitempty"`
}

// An id names a test, or a package if test is empty.
type id struct{ pkg, test string }

func (i id) String() string {
	return strings.TrimSpace(strings.TrimPrefix(i.pkg, "earshot/") + " " + i.test)
}

type failure struct {
	id
	output string
}

// results counts tests and subtests. It prints each failure in full when it happens.
type results struct {
	out   io.Writer
	log   io.Writer
	quiet bool // print no line for a package that passes

	running map[id][]byte     // the output so far
	builds  map[string]string // the compiler's output, by import path
	plain   []byte            // the step's output that is no event

	passed  int
	failed  []failure
	skipped map[string][]id // by reason
	replays []string        // the commands that repeat failures, from internal/devtools/seeded
}

func newResults(out io.Writer) *results {
	return &results{out: out, log: io.Discard, running: map[id][]byte{}, builds: map[string]string{}, skipped: map[string][]id{}}
}

func (r *results) addLine(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil || e.Action == "" {
		if bytes.HasPrefix(line, []byte("replay: ")) {
			r.replays = append(r.replays, string(line))
			fmt.Fprintf(r.log, "%s", line)
			return
		}
		r.plain = append(r.plain, line...)
		fmt.Fprintf(r.out, "%s", line)
		return
	}
	fmt.Fprintf(r.log, "%s", line)
	r.add(e)
}

// failStep records a failure that no test has reported, as if a package had failed.
func (r *results) failStep(name, output string) {
	for _, e := range []event{{Action: "output", Package: name, Output: output + "\n"}, {Action: "fail", Package: name}} {
		line, _ := json.Marshal(e) // strings and a zero always encode
		r.addLine(append(line, '\n'))
	}
}

func (r *results) add(e event) {
	key := id{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		r.builds[e.ImportPath] += e.Output
	case "run", "output":
		r.running[key] = append(r.running[key], e.Output...)
		if testenv.IsReport(e.Output) && !r.quiet {
			fmt.Fprint(r.out, e.Output)
		}
	case "pass", "fail", "skip":
		output := string(r.running[key])
		delete(r.running, key)
		if e.Test == "" {
			r.endPackage(e, output)
		} else {
			r.endTest(key, e.Action, output)
		}
	}
}

func (r *results) endTest(key id, action, output string) {
	switch action {
	case "pass":
		r.passed++
	case "fail":
		r.fail(key, output)
	case "skip":
		reason := "no reason given"
		if all := messages(output); len(all) > 0 {
			_, reason, _ = strings.Cut(all[len(all)-1], ": ")
		}
		r.skipped[reason] = append(r.skipped[reason], key)
	}
}

func (r *results) endPackage(e event, output string) {
	key := id{pkg: e.Package}
	// After a panic or a timeout, tests have no result. The stack is in the output of one of them.
	for _, test := range slices.SortedFunc(maps.Keys(r.running), func(a, b id) int { return strings.Compare(a.test, b.test) }) {
		if test.pkg == e.Package {
			r.fail(test, string(r.running[test])+"the test did not finish\n")
			delete(r.running, test)
		}
	}
	_, rest, skipped := strings.Cut(output, testenv.SkipPrefix)
	switch {
	case e.Action == "fail" && !slices.ContainsFunc(r.failed, func(f failure) bool { return f.pkg == e.Package }):
		r.fail(key, r.builds[e.FailedBuild]+output)
	case e.Action == "fail":
		fmt.Fprint(r.out, output)
	case skipped:
		reason, _, _ := strings.Cut(rest, "\n")
		r.skipped[reason] = append(r.skipped[reason], key)
	case e.Action == "pass" && !r.quiet:
		fmt.Fprintf(r.out, "ok    %-40s %6.1fs\n", key, e.Elapsed)
	}
}

func (r *results) fail(key id, output string) {
	r.failed = append(r.failed, failure{key, output})
	fmt.Fprintf(r.out, "FAIL  %s\n%s", key, output)
}

// message matches the first line of what a test logs, and of a panic or a data race.
var message = regexp.MustCompile(`(?m)^(?:    (\S+\.go:\d+: .*)|(panic: .*|WARNING: DATA RACE|the test did not finish))$`)

func messages(output string) (all []string) {
	for _, match := range message.FindAllStringSubmatch(output, -1) {
		all = append(all, match[1]+match[2])
	}
	return all
}

// summarize prints the summary, and reports whether the run is green.
func (r *results) summarize() bool {
	const maxNames, maxLines = 12, 12
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		tests := r.skipped[reason]
		skipped += len(tests)
		fmt.Fprintf(r.out, "\nSKIPPED (%d): %s\n", len(tests), reason)
		for _, test := range tests[:min(len(tests), maxNames)] {
			fmt.Fprintln(r.out, "   ", test)
		}
		if len(tests) > maxNames {
			fmt.Fprintf(r.out, "    and %d more\n", len(tests)-maxNames)
		}
	}
	for _, f := range r.failed {
		fmt.Fprintf(r.out, "\nFAILED: %s\n", f.id)
		lines := messages(f.output)
		if f.test == "" {
			lines = strings.Split(strings.TrimSpace(f.output), "\n")
		}
		for _, line := range lines[max(0, len(lines)-maxLines):] {
			fmt.Fprintln(r.out, "   ", shorten(line, 240))
		}
	}
	if len(r.replays) > 0 {
		fmt.Fprintf(r.out, "\n%s", strings.Join(r.replays, ""))
	}
	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	return len(r.failed) == 0
}

func shorten(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit]) + "..."
	}
	return text
}
