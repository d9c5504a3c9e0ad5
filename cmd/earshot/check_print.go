package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"earshot/cmd/earshot/render"
	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
)

// checkup is what `earshot check --json` prints. Programs read it: names may be added, but
// none may change its meaning.
type checkup struct {
	// Agent: an agent runs here, and the network was checked, too.
	Agent    bool               `json:"agent"`
	Findings []netcheck.Finding `json:"findings"`

	noConfig  bool // only the kernel was checked
	macFaults []netcheck.MACFault
}

// checkFormat is how a checkup is printed.
type checkFormat struct {
	json   bool
	folded bool // passed checks are counted, so that the rest stands out
}

func (r checkup) print(w io.Writer, format checkFormat) error {
	if format.json {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		return enc.Encode(r)
	}
	rank := map[spec.Severity]int{spec.Warn: 1, spec.Fail: 2} // the worst stands at the end, above the prompt
	slices.SortStableFunc(r.Findings, func(a, b netcheck.Finding) int { return cmp.Compare(rank[a.Severity], rank[b.Severity]) })
	labels := map[spec.Severity]string{spec.OK: "ok  ", spec.Warn: "warn", spec.Fail: "FAIL"}
	shown := r.Findings
	if format.folded {
		shown = fold(shown)
	}
	for _, f := range shown {
		fmt.Fprintf(w, "%s  %s\n", labels[f.Severity], sentence(f))
		if f.Mend != "" {
			fmt.Fprintf(w, "      hint: %s\n", f.Mend)
		}
		if f.Note != "" {
			fmt.Fprintf(w, "            (%s)\n", f.Note)
		}
	}
	fmt.Fprintf(w, "\n%s\n", r.verdict())
	return nil
}

// fold replaces the passed checks with one line for this machine and one for the services.
func fold(findings []netcheck.Finding) []netcheck.Finding {
	var rest []netcheck.Finding
	var services []string
	var ofMachine, ofServices int
	for _, f := range findings {
		switch {
		case f.Severity != spec.OK:
			rest = append(rest, f)
		case f.Service == "":
			ofMachine++
		default:
			ofServices++
			services = append(services, strings.Split(f.Service, ", ")...)
		}
	}
	slices.Sort(services)
	var folded []netcheck.Finding
	add := func(about string, passed int) {
		if passed > 0 {
			folded = append(folded, netcheck.Finding{Severity: spec.OK, What: about + ": " + render.Plural(passed, "check") + " passed"})
		}
	}
	add("this machine", ofMachine)
	services = slices.Compact(services)
	if len(services) == 1 {
		add("service "+services[0], ofServices)
	} else {
		add(render.Plural(len(services), "service"), ofServices)
	}
	if len(folded) > 0 {
		folded[len(folded)-1].What += " (--verbose lists them)"
	}
	return append(folded, rest...)
}

// verdict sums up the findings, and says what was left out.
func (r checkup) verdict() string {
	count := map[spec.Severity]int{}
	for _, f := range r.Findings {
		count[f.Severity]++
	}
	text := "Passed."
	switch warnings := render.Plural(count[spec.Warn], "warning"); {
	case count[spec.Fail] > 0:
		text = fmt.Sprintf("Failed: %s, %s.", render.Plural(count[spec.Fail], "error"), warnings)
	case r.noConfig:
		text = "Incomplete: the kernel is suitable."
	case count[spec.Warn] > 0:
		text = "Passed with " + warnings + "."
	}
	switch {
	case r.noConfig:
		text += " There is no config to check."
	case !r.Agent:
		text += " The network was not tested: that needs a running agent."
	}
	return text
}

// sentence is a finding in one line.
func sentence(f netcheck.Finding) string {
	text := f.What
	if f.Service != "" {
		text = "service " + f.Service + ": " + text
	}
	if f.Node != "" {
		text = f.Node + ": " + text
	}
	return text
}
