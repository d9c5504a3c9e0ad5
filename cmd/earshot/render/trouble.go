package render

import (
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
)

// A node without a leader shows why, and whom it reaches. It leaves out the services, because what it knows of them may
// be old.

// trouble is the fault of such a node. The first line of the status has its first reason.
func (r *statusText) trouble() fault {
	t := r.Cluster.Trouble
	f := fault{Warning: warning.NoLeader.New("%s has no leader, so it cannot tell whether clients are served", r.Cluster.Node), Next: t.Next}
	switch {
	case r.Cluster.Survivor != "":
		f.Warning = warning.Survivor.New("there is no quorum; `earshot status` on %s says whether clients are served", r.Cluster.Survivor)
	case t.Kind == api.NoQuorum:
		f.Warning = warning.NoQuorum.New("there is no quorum; if other nodes still run, `earshot status` there says whether they serve")
		f.Consequences = r.whatNeedsQuorum()
	}
	for _, why := range t.Why[1:] {
		inTable := slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return why == fmt.Sprintf("%s (%s): %s", n.Name, n.Listen, n.Contact) })
		if !inTable {
			f.Consequences = append(f.Consequences, remark("%s", why))
		}
	}
	return f
}

// whatNeedsQuorum names the services that this node would not serve alone in any case.
func (r *statusText) whatNeedsQuorum() []warning.Warning {
	var names []string
	for _, v := range r.Services {
		if !v.ServedAlone {
			names = append(names, v.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []warning.Warning{remark("no node serves %s without a quorum: see the key quorum_loss", summary.Names(names, "service"))}
}

// besideTrouble are the warnings without the one that repeats the trouble, and without those that the old
// states of other nodes suggest.
func (r *statusText) besideTrouble() []warning.Warning {
	return slices.DeleteFunc(slices.Clone(r.Details), func(w warning.Warning) bool { return w.About == warning.Cluster })
}

// contacts writes the table of whom this node reaches.
func (r *statusText) contacts() {
	if len(r.Nodes) == 0 {
		return
	}
	row := func(name, vote, contact, address string) string {
		if r.view.Verbose {
			contact = fmt.Sprintf("%-*s  %-5s", r.contactWidth(), contact, vote)
		}
		return fmt.Sprintf("%-*s  %-*s  %s", r.nameWidth(), name, r.contactWidth(), contact, address)
	}
	r.line("")
	r.line("%s", r.paint(dim, row("NODE", "VOTE", "CONTACT", "ADDRESS")))
	for _, n := range r.Nodes {
		contact, _ := r.contact(n)
		r.line("%s", row(n.Name, r.vote(n), contact, n.Listen))
	}
}

// contact says whether this node reaches another one.
func (r *statusText) contact(n api.NodeStatus) (string, color) {
	switch {
	case n.Name == r.Cluster.Node:
		return "this node", ""
	case n.Contact == "answers":
		return n.Contact, green
	}
	return n.Contact, red
}

// contactWidth is the width of the column that says whom this node reaches.
func (r *statusText) contactWidth() int {
	width := len("this node")
	for _, n := range r.Nodes {
		width = max(width, min(len(n.Contact), 40))
	}
	return width
}
