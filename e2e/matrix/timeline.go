package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

func (s status) String() string {
	if s.Nagios == noNagios {
		return fmt.Sprintf("%s says %q", s.Node, s.Line)
	}
	return fmt.Sprintf("%s says %q (--nagios: %d)", s.Node, s.Line, s.Nagios)
}

// writeTimeline tells one play, for somebody who looks for the cause of its findings.
func writeTimeline(w io.Writer, c cell, r record) {
	steps, known := c.script(), worlds(c, r)
	for i, p := range r.Phases {
		may := slices.DeleteFunc(slices.Clone(r.Serving), func(n string) bool { return !known[i].mayServe(n) })
		fmt.Fprintf(w, "%5.1f s  %s %v: bound %v, may serve %v\n", p.From.Seconds(), steps[i].kind, p.Nodes, steps[i].bound, may)
		if p.Refusal != "" {
			fmt.Fprintf(w, "         refused: %s\n", strings.Join(strings.Fields(p.Refusal), " "))
		}
		fmt.Fprintf(w, "         each second: %s\n", r.strip(p.From, p.To))
		if len(p.Looks) > 0 {
			for _, s := range p.Looks[len(p.Looks)-1].Statuses {
				fmt.Fprintf(w, "         %s\n", s)
			}
		}
	}
	for _, h := range r.Hooks {
		fmt.Fprintf(w, "%5.1f s  %s on %s: %s\n", h.At.Seconds(), h.Hook, h.Node, h.Code)
	}
	lost := map[string]int{}
	for _, s := range r.Sessions {
		if s.Fate != "" {
			lost[fmt.Sprintf("%5.0f s  connections to %s are %s", s.Ended.Seconds(), s.Node, s.Fate)]++
		}
	}
	for _, text := range slices.Sorted(maps.Keys(lost)) {
		fmt.Fprintf(w, "%s: %d\n", text, lost[text])
	}
	for _, f := range judge(c, r) {
		fmt.Fprintln(w, "=>", f)
	}
}

// strip has a word for each second: the numbers of the nodes that served, and x if an attempt failed.
func (r record) strip(from, to time.Duration) string {
	var words []string
	for second := from; second < to; second += time.Second {
		var marks []string
		for _, a := range r.Attempts {
			if second <= a.At && a.At < min(to, second+time.Second) {
				marks = append(marks, map[bool]string{true: "x", false: strings.TrimPrefix(a.Node, "n")}[a.failed()])
			}
		}
		slices.Sort(marks)
		words = append(words, map[bool]string{true: ".", false: strings.Join(slices.Compact(marks), "")}[len(marks) == 0])
	}
	return strings.Join(words, " ")
}
