// Package render writes what the commands show to people.
package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status"
	"earshot/internal/warning"
)

// View is how the status is shown.
type View struct {
	Terminal
	All bool // lists every node, also in a large cluster
}

// crowd is the number of nodes above which those without news are summed up.
const crowd = 12

// Status writes the status for people: a summary, what needs action, the nodes, and each
// service with its shares.
func Status(s api.Status, view View) string {
	r := &statusText{Status: status.Complete(s), view: view}
	if s.Cluster.Trouble != nil && !s.Cluster.Frozen {
		r.trouble(*s.Cluster.Trouble)
		return r.out.String()
	}
	warnings := r.together(r.Details)
	r.summary(len(warnings))
	r.warnings(warnings)
	r.nodes()
	for _, service := range r.Services {
		r.service(service)
	}
	if len(s.Services) == 0 {
		r.line("\nno services")
	}
	return r.out.String()
}

// statusText is a status while it is written.
type statusText struct {
	api.Status
	view View
	out  strings.Builder
}

// line writes a line without blanks at its end.
func (r *statusText) line(format string, args ...any) {
	r.out.WriteString(strings.TrimRight(fmt.Sprintf(format, args...), " "))
	r.out.WriteByte('\n')
}

// stale reports that the node serves no new clients, so that what it knows may be old.
func (r *statusText) stale() bool {
	claims := r.Cluster.Survivor != "" && r.Cluster.Trouble == nil // otherwise it is a peer
	return !r.Cluster.Quorum && !claims && !r.Cluster.Frozen
}

// outages has the word for each verdict under which clients fail.
var outages = map[string]string{api.ServedNone: "OUTAGE", api.ServedSome: "PARTIAL OUTAGE"}

func (r *statusText) summary(warnings int) {
	state := r.paint(green, "healthy")
	switch {
	case r.Cluster.HearsNobody:
		state = r.paint(red, r.Cluster.Survivor+" ALONE") + ", and hears no client"
	case r.Cluster.Survivor != "":
		state = r.paint(red, r.Cluster.Survivor+" ALONE")
	case r.Cluster.Frozen && r.Cluster.Served == api.ServedAll:
		state = r.paint(red, "NO QUORUM") + ", all clients are served"
	case !r.Cluster.Quorum:
		state = r.paint(red, "NO QUORUM")
	case warnings > 0:
		state = r.paint(yellow, Plural(warnings, "warning"))
	case slices.ContainsFunc(r.Services, changesNode):
		state = r.paint(yellow, "the active node changes")
	}
	if outage := outages[r.Cluster.Served]; outage != "" && !r.stale() {
		state = r.paint(red, outage) + ", " + state
	}
	leader := "no leader"
	if r.Cluster.Leader != "" {
		leader = r.Cluster.Leader + " leads"
	}
	lease := time.Duration(r.Cluster.LeaseMS) * time.Millisecond
	r.line("%s: %s, %s (epoch %d, lease %v)", state, Plural(len(r.Nodes), "node"), leader, r.Cluster.Epoch, lease)
}

// together makes one warning of those that several nodes have alike.
func (r *statusText) together(all []warning.Warning) []warning.Warning {
	type alike struct {
		code, text string
		ofNode     bool
	}
	var once []warning.Warning
	nodes := map[alike][]string{}
	key := func(w warning.Warning) alike {
		text, ofNode := strings.CutPrefix(w.Text, w.Node+": ")
		return alike{w.Code, text, ofNode}
	}
	for _, w := range all {
		k := key(w)
		if nodes[k] == nil {
			once = append(once, w)
		}
		if !slices.Contains(nodes[k], w.Node) {
			nodes[k] = append(nodes[k], w.Node)
		}
	}
	for i, w := range once {
		if k := key(w); k.ofNode {
			once[i].Text = strings.Join(nodes[k], ", ") + ": " + k.text
		}
	}
	return once
}

func (r *statusText) warnings(all []warning.Warning) {
	if len(all) > 0 {
		r.line("")
	}
	for _, w := range all {
		text := w.Text
		if code := codeOf(w); code != "" {
			text += " [" + code + "]"
		}
		lines := wrap(text, 76)
		r.line("  %s %s", r.paint(colorOf(w), "!"), lines[0])
		for _, l := range lines[1:] {
			r.line("    %s", l)
		}
	}
}

// codeOf is the code that is shown beside a warning, for `earshot help`.
func codeOf(w warning.Warning) string {
	if w.Is(warning.Untyped) {
		return ""
	}
	return w.Code
}

func colorOf(w warning.Warning) color {
	if w.Severity == warning.Critical || w.Is(warning.NodeFailed) {
		return red
	}
	return yellow
}
