// Package render writes what the commands show to people.
package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/plain"
)

// View is how the status is shown.
type View struct {
	Terminal
	All     bool // lists every node, also in a large cluster
	Verbose bool // adds the leader, leases, votes and buckets
}

// crowd is the number of nodes above which those without news are summed up.
const crowd = 12

// Status writes the status for people: a summary, what needs action, the nodes, and each
// service with its shares.
func Status(s api.Status, view View) string {
	r := &statusText{Status: plain.Strings(s), view: view} // the colours pass no filter
	r.summary()
	if summary.IsMigrating(r.Status) { // the tables would show an outage while keepalived serves
		return r.out.String()
	}
	r.writeFaults()
	if r.hasTrouble() {
		r.contacts()
		return r.out.String()
	}
	r.nodes()
	for _, service := range r.Services {
		r.service(service)
		r.ignored(service)
	}
	if len(s.Services) == 0 {
		r.line("\nno services")
	}
	if r.Cluster.Note != "" { // one line, so that its command can be copied
		r.line("\n%s", r.paint(dim, "note: "+r.Cluster.Node+": "+r.Cluster.Note))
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
func (r *statusText) stale() bool { return summary.IsStale(r.Status) }

// hasTrouble reports that this node can say little more than why it has no leader.
func (r *statusText) hasTrouble() bool { return r.Cluster.Trouble != nil && !r.Cluster.Frozen }

func (r *statusText) summary() {
	l := summary.Of(r.Status)
	r.line("%s%s", r.paint(colorOfWord(l.Word), string(l.Word)), l.Text)
	if r.view.Verbose {
		lease := time.Duration(r.Cluster.LeaseMS) * time.Millisecond
		r.line("leader %s, epoch %d, lease %v", cmp.Or(r.Cluster.Leader, "none"), r.Cluster.Epoch, lease)
	}
}

func colorOfWord(w summary.Word) color {
	switch {
	case w == summary.Healthy:
		return green
	case w.IsOutage():
		return red
	}
	return yellow
}

// ignored writes the note about this node's config file, unless a warning has that.
func (r *statusText) ignored(v api.ServiceStatus) {
	warned := slices.ContainsFunc(r.Details, func(w warning.Warning) bool {
		return w.Is(warning.ServiceDiffers) && w.Node == r.Cluster.Node && w.Subject == v.Name
	})
	if v.Ignored == "" || warned {
		return
	}
	for _, l := range wrap(v.Ignored, 76) {
		r.line("  %s", r.paint(dim, l))
	}
}

// writeFaults writes each fault with its consequences and the next step.
func (r *statusText) writeFaults() {
	faults := r.faults()
	if len(faults) > 0 {
		r.line("")
	}
	for _, f := range faults {
		mark := r.paint(f.color(), "!")
		for _, l := range f.lines() {
			for _, part := range wrap(l, 76) {
				r.line("  %s %s", mark, part)
				mark = " "
			}
		}
	}
}
