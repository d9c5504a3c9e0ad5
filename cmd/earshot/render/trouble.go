package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

// trouble writes why there is no leader, and whom this node reaches. Services are left out, because
// what the node knows of them may be old.
func (r *statusText) trouble(t api.Trouble) {
	c := yellow
	kind := t.Kind
	if t.Kind == api.NoQuorum {
		c, kind = red, "NO QUORUM"
	}
	since := t.Since
	if at, err := time.Parse(time.RFC3339, t.Since); err == nil {
		since = at.Format(time.TimeOnly)
	}
	r.line("%s since %s: %s", r.paint(c, kind), since, t.Why[0])
	r.warnings(append(warning.Untyped.Each(t.Why[1:]), r.besideTrouble()...))
	if t.Next != "" {
		r.line("\n  next: %s", strings.Join(wrap(t.Next, 70), "\n        "))
	}
	if len(r.Nodes) == 0 {
		return
	}
	r.line("\nLast known members on %s:", r.Cluster.Node)
	row := func(name, vote, contact, address string) string {
		return fmt.Sprintf("%-*s  %-5s  %-*s  %s", r.nameWidth(), name, vote, r.contactWidth(), contact, address)
	}
	r.line("%s", r.paint(dim, row("NODE", "VOTE", "NOW", "ADDRESS")))
	for _, n := range r.Nodes {
		now := n.Contact
		if n.Name == r.Cluster.Node {
			now = "this node"
		}
		r.line("%s", row(n.Name, strings.TrimPrefix(r.vote(n), "-"), now, n.Listen))
	}
}

// contactWidth is the width of the column that says whom this node reaches.
func (r *statusText) contactWidth() int {
	width := len("this node")
	for _, n := range r.Nodes {
		width = max(width, min(len(n.Contact), 40))
	}
	return width
}

// besideTrouble are the warnings without the one that repeats the trouble, and without those that the old
// states of other nodes suggest.
func (r *statusText) besideTrouble() []warning.Warning {
	return slices.DeleteFunc(slices.Clone(r.Details), func(w warning.Warning) bool { return w.About == warning.Cluster })
}
