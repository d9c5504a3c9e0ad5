// Package render writes what the commands show to people.
package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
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
	r := &statusText{Status: s, view: view}
	if s.Cluster.Trouble != nil {
		r.trouble(*s.Cluster.Trouble)
		return r.out.String()
	}
	warnings := r.findWarnings()
	r.summary(len(warnings))
	r.warnings(warnings)
	r.nodes()
	for _, service := range s.Services {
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

func (r *statusText) summary(warnings int) {
	state := r.paint(green, "healthy")
	switch {
	case r.Cluster.Survivor != "":
		state = r.paint(red, strings.ToUpper(r.Cluster.Survivor)+" ALONE")
	case !r.Cluster.Quorum:
		state = r.paint(red, "NO QUORUM")
	case warnings > 0:
		state = r.paint(yellow, Plural(warnings, "warning"))
	}
	leader := "no leader"
	if r.Cluster.Leader != "" {
		leader = r.Cluster.Leader + " leads"
	}
	lease := time.Duration(r.Cluster.LeaseMS) * time.Millisecond
	r.line("%s: %s, %s (epoch %d, lease %v)", state, Plural(len(r.Nodes), "node"), leader, r.Cluster.Epoch, lease)
}

// findWarnings returns what somebody should act on: the agent's warnings, and what the
// states of the nodes tell.
func (r *statusText) findWarnings() []string {
	var failed, all []string
	for _, n := range r.Nodes {
		if n.State == api.StateFailed {
			failed = append(failed, n.Name)
		}
	}
	if len(failed) > 0 {
		all = append(all, "failed: "+some(failed, 8))
	}
	all = append(all, r.Warnings...)
	for _, n := range r.Nodes {
		if r.lacksLease(n) {
			all = append(all, n.Name+" has no lease, so it serves no clients")
		}
		for _, p := range n.Problems {
			all = append(all, n.Name+": "+p)
		}
	}
	all = append(all, r.versions()...)
	return r.together(all)
}

// together lists each warning once: the agent repeats the nodes' problems, and several nodes may have the
// same.
func (r *statusText) together(all []string) []string {
	type warning struct{ nodes, text string }
	var once []warning
	for _, text := range all {
		node, problem, found := strings.Cut(text, ": ")
		if !found || r.find(node).State == "" {
			node, problem = "", text
		}
		i := slices.IndexFunc(once, func(w warning) bool { return w.text == problem && (w.nodes == "") == (node == "") })
		switch {
		case i < 0:
			once = append(once, warning{node, problem})
		case !slices.Contains(strings.Split(once[i].nodes, ", "), node):
			once[i].nodes += ", " + node
		}
	}
	var texts []string
	for _, w := range once {
		if w.nodes != "" {
			w.text = w.nodes + ": " + w.text
		}
		texts = append(texts, w.text)
	}
	return texts
}

func (r *statusText) warnings(all []string) {
	if len(all) > 0 {
		r.line("")
	}
	for _, text := range all {
		c := yellow
		if strings.HasPrefix(text, "failed: ") {
			c = red
		}
		lines := wrap(text, 76)
		r.line("  %s %s", r.paint(c, "!"), lines[0])
		for _, l := range lines[1:] {
			r.line("    %s", l)
		}
	}
}

// versions warns of nodes that run different versions.
func (r *statusText) versions() []string {
	nodes := map[string][]string{}
	var versions []string
	for _, n := range r.Nodes {
		if n.Version == "" {
			continue
		}
		v := versionName(n.Version)
		if nodes[v] == nil {
			versions = append(versions, v)
		}
		nodes[v] = append(nodes[v], n.Name)
	}
	if len(versions) < 2 {
		return nil
	}
	slices.Sort(versions)
	var parts []string
	for _, v := range versions {
		parts = append(parts, v+" on "+some(nodes[v], 4))
	}
	return []string{"nodes run different versions: " + strings.Join(parts, ", ")}
}
