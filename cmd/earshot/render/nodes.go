package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status"
	"earshot/internal/text/words"
)

// nodes writes the table of nodes.
func (r *statusText) nodes() {
	if len(r.Nodes) == 0 {
		return
	}
	weighted := slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Weight != 1 })
	row := func(name, state, lease, weight, vote, address string) string {
		cells := []string{fmt.Sprintf("%-*s", r.nameWidth(), name), state}
		if r.view.Verbose {
			cells = append(cells, lease)
		}
		if weighted {
			cells = append(cells, fmt.Sprintf("%6s", weight))
		}
		if r.view.Verbose {
			cells = append(cells, fmt.Sprintf("%-6s", vote))
		}
		return strings.Join(append(cells, address), "  ")
	}
	r.line("")
	r.line("%s", r.paint(dim, row("NODE", "STATE     ", " LEASE", "WEIGHT", "VOTE", "ADDRESS")))
	quiet := 0
	for _, n := range r.Nodes {
		if r.crowded() && r.quiet(n) {
			quiet++
			continue
		}
		state, c := r.state(n)
		state = r.paint(c, fmt.Sprintf("%-10s", state))
		r.line("%s", row(n.Name, state, fmt.Sprintf("%6s", r.lease(n)), fmt.Sprint(n.Weight), r.vote(n), n.Listen))
	}
	if quiet > 0 {
		r.line("%s", r.paint(dim, "and "+Plural(quiet, "more node")+", all in (--all lists them)"))
	}
	r.foreign()
}

// worthXDP is the part of a processor from which on the status says what XDP would save.
const worthXDP = 0.05

// foreign says what happens to the frames of other nodes' clients, if that is worth a line.
func (r *statusText) foreign() {
	var dropping []string
	var busiest api.NodeStatus
	for _, n := range r.Nodes {
		if n.XDP {
			dropping = append(dropping, n.Name)
		}
		if status.XDPSaves(n) > status.XDPSaves(busiest) {
			busiest = n
		}
	}
	if len(dropping) > 0 {
		r.line("%s", r.paint(dim, "XDP drops the frames of other nodes' clients on "+words.Some(dropping, 8)))
	}
	if status.XDPSaves(busiest) >= worthXDP {
		r.line("%s", r.paint(dim, busiest.Name+": "+status.XDPAdvice(busiest)))
	}
}

// crowded reports whether there are too many nodes to list each.
func (r *statusText) crowded() bool { return len(r.Nodes) > crowd && !r.view.All }

// quiet reports a node without news.
func (r *statusText) quiet(n api.NodeStatus) bool {
	return n.State == api.StateIn && n.Alive && (n.LeaseMS > 0 || isWitness(n)) && !n.Restarting &&
		n.HeldUntil == "" && len(n.Problems) == 0 && !(r.view.Verbose && n.Name == r.Cluster.Leader)
}

// find returns the node of that name. An unknown one has no state.
func (r *statusText) find(name string) api.NodeStatus {
	i := slices.IndexFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
	if i < 0 {
		return api.NodeStatus{Name: name}
	}
	return r.Nodes[i]
}

func isWitness(n api.NodeStatus) bool { return n.Role == api.RoleWitness }

// state is the node's state in a word.
func (r *statusText) state(n api.NodeStatus) (string, color) {
	switch {
	case n.State == api.StateFailed && r.Cluster.HearsNobody:
		return "silent", yellow
	case n.State == api.StateFailed:
		return n.State, red
	case n.Restarting:
		return "restarting", yellow
	case n.State != api.StateIn, !r.Cluster.Quorum:
		return n.State, yellow
	case isWitness(n) && n.Alive:
		return api.RoleWitness, green
	case n.LeaseMS == 0:
		return "silent", red
	}
	return n.State, green
}

// lease is how long the node may go on answering. Without a leader, a node knows only its
// own lease.
func (r *statusText) lease(n api.NodeStatus) string {
	switch {
	case isWitness(n):
		return "-"
	case n.LeaseMS > 0:
		return (time.Duration(n.LeaseMS) * time.Millisecond).String()
	case !r.Cluster.Quorum && !r.Cluster.Frozen && n.Name != r.Cluster.Node:
		return "?"
	}
	return "none"
}

func (r *statusText) vote(n api.NodeStatus) string {
	switch {
	case n.Name == r.Cluster.Leader:
		return "leader"
	case n.Voter:
		return "voter"
	}
	return "-"
}

// nameWidth is the width of the column of names. A very long name moves its line.
func (r *statusText) nameWidth() int {
	width := 4
	for _, n := range r.Nodes {
		width = max(width, min(len(n.Name), 20))
	}
	return width
}
