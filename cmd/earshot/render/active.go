package render

import (
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// A service with one active node is shown by roles. Its only bucket would say nothing to anybody.

func oneActive(s api.ServiceStatus) bool { return s.Active == cluster.ActiveOne }

// roles writes the table of such a service. In a large cluster it sums up the standbys without news.
func (r *statusText) roles(s api.ServiceStatus, ports string) {
	r.line("")
	r.line("%s  %s  %s  one active node%s", r.paint(bold, s.Name), s.Address, ports, chosenBy(s))
	if r.Cluster.HearsNobody && s.ActiveNode == "" { // another node may be
		r.line("  %s", r.paint(yellow, s.Verdict.Why))
		return
	}
	figures := func(connections, rate, failed string) string {
		if isWatched(s) {
			return fmt.Sprintf("%5s  %6s  %6s", connections, rate, failed)
		}
		return fmt.Sprintf("%5s  %6s", connections, rate)
	}
	r.line("%s", r.paint(dim, fmt.Sprintf("%-*s  %-8s  %s", r.nameWidth(), "NODE", "ROLE", figures("CONNS", "CONN/S", "FAILED"))))
	shares, rest := r.sharesOf(s), 0
	for _, n := range shares {
		if r.crowded() && n.Role == api.RoleStandby && n.Why == "" && n.HeldUntil == "" {
			rest++
			continue
		}
		connections, _, _ := traffic(n.Traffic)
		word, c := n.role()
		r.line("%-*s  %s  %s  %s", r.nameWidth(), n.Name, r.paint(c, fmt.Sprintf("%-8s", word)),
			figures(flowsOf(n.ShareStatus), connections, failedShare(n.ShareStatus)), n.pin())
	}
	if rest > 0 {
		r.line("%s", r.paint(dim, "and "+Plural(rest, "more standby")))
	}
	r.lastClient(s)
	if text := r.noneActive(s); text != "" {
		r.line("  %s", r.paint(red, text))
	}
	for _, text := range r.standbyNotes(s, shares) {
		for _, l := range wrap(text, 76) {
			r.line("  %s", r.paint(dim, l))
		}
	}
}

func chosenBy(s api.ServiceStatus) string {
	if s.Follows != "" {
		return ", that of " + s.Follows
	}
	return map[string]string{cluster.RoleByHook: ", started by on_role", cluster.RoleByDatabase: ", the primary"}[s.RoleBy]
}

func (s share) role() (string, color) {
	switch s.Role {
	case api.RoleActive:
		return s.Role, green
	case api.RoleStandby:
		return s.Role, ""
	case "":
		return "-", ""
	}
	return s.Role, yellow
}

func (s share) pin() string {
	if s.Pinned != "" {
		return "pinned"
	}
	return ""
}

// noneActive says why no node is active, or is empty.
func (r *statusText) noneActive(s api.ServiceStatus) string {
	for _, n := range s.Nodes {
		if n.Role == api.RoleStopping {
			return "no node is active until " + n.Name + " has stopped"
		}
	}
	switch i := slices.IndexFunc(s.Nodes, func(n api.ShareStatus) bool { return n.Role == api.RoleStarting }); {
	case i >= 0:
		return "no node is active until " + s.Nodes[i].Name + " has started"
	case s.Refuses:
		return "no node is active: none can serve it"
	case s.ActiveNode == "":
		return "no node is active"
	}
	return ""
}

// standbyNotes say why nodes that are in would not become active now.
func (r *statusText) standbyNotes(v api.ServiceStatus, shares []share) (lines []string) {
	for _, s := range shares {
		what := "is not preferred" // it takes over if no other node does
		if s.HeldUntil == "" && (s.Unfit != "" || cause.Of(s.Why, false) == cause.NotInNodes) {
			what = "cannot take over"
		}
		if line := r.whyNoClients(v, s, what); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// roleSection is section for such a service.
func (p *page) roleSection(s api.ServiceStatus) serviceData {
	shares := p.sharesOf(s)
	d := serviceData{ServiceStatus: s, OneActive: true, Notes: p.standbyNotes(s, shares)}
	if text := p.noneActive(s); text != "" {
		d.NoneActive = "N" + text[1:]
	}
	t := pageTable{Name: "Roles in " + s.Name, Head: []string{"Node", "Role", "Connections", "New conn/s", "Failed", "In", "Out"}}
	colors := map[string]string{}
	for i, n := range shares {
		colors[n.Name] = fmt.Sprintf("n%d", i%8)
		word, c := n.role()
		if c == green && (p.stale() || s.Verdict.Fails()) {
			c = ""
		}
		connections, in, out := traffic(n.Traffic)
		t.Rows = append(t.Rows, pageRow{Node: n.Name, Color: colors[n.Name], Note: n.pin(), quiet: n.Role == api.RoleStandby,
			Cells: []pageCell{{word, tones(c)}, {Value: flowsOf(n.ShareStatus)}, {Value: connections}, {Value: failedShare(n.ShareStatus)}, {Value: in}, {Value: out}}})
	}
	d.Shares, d.Chart = t.folded("%s on standby"), chartOf(p.past.Charts[s.Name], colors)
	d.Shares.Open.Class, d.Shares.Folded.Class = "shares", "shares"
	return d
}

// delayedRole is Delayed for such a service.
func delayedRole(s api.Status, service api.ServiceStatus, node string) string {
	if service.ActiveNode == node && slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Restarting && !n.Gone() }) {
		return node + " may stay active until the agents have restarted"
	}
	return ""
}
