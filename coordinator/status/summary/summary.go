// Package summary writes the first line of the status: which fault is known, who is out, and who serves.
// It never says that all clients are served, because no node sees a client that does not reach it.
// The page, systemd, the hooks and `earshot status --nagios` show the same line.
package summary

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
)

// A Word begins the line. Scripts look for Healthy and Outage.
type Word string

// The words.
const (
	Healthy       Word = "healthy"
	Warning       Word = "WARNING"        // no node is missing, and no client is known to fail
	Degraded      Word = "DEGRADED"       // a node is missing, and no client is known to fail
	Unknown       Word = "UNKNOWN"        // this node cannot tell
	PartialOutage Word = "PARTIAL OUTAGE" // some clients fail
	Outage        Word = "OUTAGE"         // all clients fail
)

// IsOutage reports that clients are known to fail.
func (w Word) IsOutage() bool { return w == Outage || w == PartialOutage }

// A Line is the status in a few words.
type Line struct {
	Word Word
	// Text follows the word.
	Text string
}

func (l Line) String() string { return string(l.Word) + l.Text }

// width is the length beyond which the line counts further warnings in place of naming them.
const width = 80

// Of sums up a status that has its verdicts.
func Of(s api.Status) Line {
	switch {
	case IsMigrating(s):
		return ofMigration(s)
	case s.Cluster.HearsNobody:
		return line(wordFor(s), are(nodesIn(s, api.StateFailed), "node", "unreachable"), s.Cluster.Survivor+" hears no client and may be cut off")
	case IsStale(s):
		return withoutLeader(s)
	}
	word, faults := wordFor(s), headlines(s)
	if word == Healthy {
		return line(word, slices.Concat([]string{words.Plural(len(s.Nodes), "node")}, whoIsOut(s), []string{whoServes(s), "no fault known"})...)
	}
	var l Line
	for shown := len(faults); shown >= min(1, len(faults)); shown-- {
		l = withFaults(word, s, abridged(faults, shown))
		if len(l.String()) <= width {
			break
		}
	}
	return l
}

// IsMigrating reports that keepalived may have the virtual IPs. The status then has that one warning.
func IsMigrating(s api.Status) bool {
	return len(s.Details) == 1 && (s.Details[0].Is(warning.Migrating) || s.Details[0].Is(warning.RollbackUnfinished))
}

func ofMigration(s api.Status) Line {
	word := wordFor(s)
	if word.IsOutage() {
		return line(word, clients(s), s.Details[0].Text)
	}
	return line(word, s.Details[0].Text)
}

// IsStale reports that the node serves no new clients, so that what it knows may be old.
func IsStale(s api.Status) bool {
	claims := s.Cluster.Survivor != "" && s.Cluster.Trouble == nil // otherwise it is a peer
	return !s.Cluster.Quorum && !claims && !s.Cluster.Frozen
}

// line joins the parts by commas, or by semicolons if one has a comma itself.
func line(word Word, parts ...string) Line {
	separator := ", "
	if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(part, separator) }) {
		separator = "; "
	}
	return Line{word, ": " + strings.Join(parts, separator)}
}

// withFaults puts first what matters most: in an outage the clients, and otherwise the fault.
func withFaults(word Word, s api.Status, faults []string) Line {
	if word.IsOutage() {
		return line(word, slices.Concat([]string{clients(s)}, faults, whoIsOut(s))...)
	}
	return line(word, slices.Concat(faults, whoIsOut(s), []string{clients(s)})...)
}

func abridged(faults []string, shown int) []string {
	if shown == len(faults) {
		return faults
	}
	return append(slices.Clone(faults[:shown]), words.Plural(len(faults)-shown, "more warning"))
}

// degrading are the warnings under which the cluster works with less than all its nodes, or cannot fail over.
var degrading = []warning.Kind{
	warning.NodeFailed, warning.NodeStopped, warning.NodeOut, warning.NoLease, warning.CannotServe, warning.Survivor, warning.ControlPathBlocked,
}

func wordFor(s api.Status) Word {
	switch {
	case s.Cluster.Served == api.ServedNone:
		return Outage
	case s.Cluster.Served == api.ServedSome:
		return PartialOutage
	case s.Cluster.HearsNobody, IsStale(s) && s.Cluster.Survivor == "":
		return Unknown
	case slices.ContainsFunc(s.Details, func(w warning.Warning) bool { return slices.ContainsFunc(degrading, w.Is) }):
		return Degraded
	case len(s.Details) > 0, s.Cluster.Served != api.ServedAll:
		return Warning
	}
	return Healthy
}

// clients says which clients are known to fail, or else who serves.
func clients(s api.Status) string {
	down, partly := servicesWith(s, api.ServedNone), servicesWith(s, api.ServedSome)
	switch {
	case s.Cluster.Served == api.ServedAll:
		return whoServes(s)
	case len(down) > 0 && len(partly) > 0:
		return are(down, "service", "down") + ", " + are(partly, "service", "partly down")
	case len(down) > 0:
		return are(down, "service", "down")
	case len(partly) > 0:
		return are(partly, "service", "partly down")
	case s.Cluster.Served == api.ServedNone:
		return "no client is served"
	case s.Cluster.Served == api.ServedSome:
		return "some clients are not served"
	}
	return "clients may be affected"
}

// whoServes names the nodes that have clients. If nodes cannot serve one of several services, it is about that service.
func whoServes(s api.Status) string {
	var unfit, names []string
	for _, w := range s.Details {
		if w.Is(warning.CannotServe) {
			unfit = distinct(append(unfit, w.Subject))
		}
	}
	about := ""
	if len(unfit) == 1 && len(s.Services) > 1 {
		about = unfit[0]
	}
	for _, v := range s.Services {
		for _, n := range v.Nodes {
			if n.Own != "" && (about == "" || about == v.Name) {
				names = append(names, n.Name)
			}
		}
	}
	names = distinct(names)
	switch {
	case s.Cluster.Survivor != "":
		return s.Cluster.Survivor + " serves alone"
	case len(s.Services) == 0:
		return "no service yet"
	case len(names) == 0:
		return "no client is known to fail"
	case len(names) == 1:
		return strings.TrimSpace(names[0] + " serves " + about)
	case len(names) == len(s.Nodes):
		return strings.TrimSpace("all nodes serve " + about)
	case len(names) == 2:
		return strings.TrimSpace(words.Names(names) + " serve " + about)
	}
	return strings.TrimSpace(words.Plural(len(names), "node") + " serve " + about)
}

func servicesWith(s api.Status, served string) (names []string) {
	for _, v := range s.Services {
		if v.Verdict.Served == served {
			names = append(names, v.Name)
		}
	}
	return names
}

// whoIsOut has one phrase, or none. A node that is out for hours has a headline instead.
func whoIsOut(s api.Status) []string {
	out := nodesIn(s, api.StateOut, api.StateDraining)
	for _, w := range s.Details {
		out = slices.DeleteFunc(out, func(node string) bool { return w.Is(warning.NodeOut) && w.Node == node })
	}
	if len(out) == 0 {
		return nil
	}
	return []string{are(out, "node", "out")}
}

func nodesIn(s api.Status, states ...string) (names []string) {
	for _, n := range s.Nodes {
		if slices.Contains(states, n.State) {
			names = append(names, n.Name)
		}
	}
	return names
}

// withoutLeader is the line of a node that has no quorum and does not serve alone. Other nodes may serve.
func withoutLeader(s api.Status) Line {
	t := s.Cluster.Trouble
	if t == nil { // from a leader that has just lost its quorum
		return line(wordFor(s), "there is no quorum")
	}
	word, parts := wordFor(s), []string{t.Why[0]}
	isOnlyOneOut := slices.Equal(nodesIn(s, api.StateOut, api.StateDraining), []string{s.Cluster.Node})
	switch {
	case s.Cluster.Survivor != "" && word.IsOutage():
		parts = slices.Insert(parts, 0, clients(s))
	case s.Cluster.Survivor != "":
	case t.OthersMayServe:
		parts = append(parts, s.Cluster.Node+" serves no clients, but other nodes may")
	case word.IsOutage() && !isOnlyOneOut: // otherwise who is out says the rest
		parts = append(parts, s.Cluster.Node+" serves no clients")
	}
	l := line(word, append(parts, whoIsOut(s)...)...)
	l.Text = " since " + Clock(t.Since, time.Now()) + l.Text
	return l
}

// Clock shortens a time of the status. It has the date only if it is long ago.
func Clock(rfc3339 string, now time.Time) string {
	at, err := time.Parse(time.RFC3339, rfc3339)
	switch {
	case err != nil:
		return rfc3339
	case now.Sub(at) > 20*time.Hour:
		return at.Format(time.DateTime)
	}
	return at.Format(time.TimeOnly)
}

// Names lists up to three names, and counts more.
func Names(names []string, thing string) string {
	if len(names) > 3 {
		return words.Plural(len(names), thing)
	}
	return words.Names(names)
}

// are says that some things are in a state.
func are(names []string, thing, state string) string {
	if len(names) == 1 {
		return names[0] + " is " + state
	}
	return Names(names, thing) + " are " + state
}

// ShareOf is a node's part in a service. It is empty if the status has none.
func ShareOf(v api.ServiceStatus, node string) api.ShareStatus {
	if i := slices.IndexFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Name == node }); i >= 0 {
		return v.Nodes[i]
	}
	return api.ShareStatus{}
}

// ByUrgency orders warnings: what fails clients comes first, and routine last.
func ByUrgency(all []warning.Warning) []warning.Warning {
	rank := func(w warning.Warning) int {
		switch {
		case w.Severity == warning.Critical:
			return 0
		case w.Is(warning.NodeFailed), w.Is(warning.NodeStopped), w.Is(warning.CannotServe):
			return 1
		case w.Severity == warning.Info:
			return 3
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(all), func(a, b warning.Warning) int { return cmp.Compare(rank(a), rank(b)) })
}
