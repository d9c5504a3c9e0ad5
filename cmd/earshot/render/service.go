package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/warning"
)

// share is a node's part of a service.
type share struct {
	api.ShareStatus
	// own are the buckets that the node answers, given also those that it is taking over.
	own, given, drain hashmode.Set
}

func shareOf(s api.ShareStatus) share {
	own, waiting := bucketsIn(s.Own), bucketsIn(s.Waiting)
	return share{ShareStatus: s, own: own.Minus(waiting), given: own.Union(waiting), drain: bucketsIn(s.Drain)}
}

// bucketsIn reads a set from the status. Text that it does not understand is an empty set,
// because the agent may be newer.
func bucketsIn(text string) hashmode.Set {
	s, err := hashmode.ParseSet(text, hashmode.MaxBuckets)
	if err != nil {
		return hashmode.Set{}
	}
	return s
}

// sharesOf lists the shares of all nodes that could answer for a service.
func (r *statusText) sharesOf(s api.ServiceStatus) []share {
	var all []share
	ownerless := bucketsIn(s.Ownerless)
	for _, n := range s.Nodes {
		if !isWitness(r.find(n.Name)) {
			one := shareOf(n)
			one.own = one.own.Minus(ownerless) // a failed node keeps its buckets while no other can take them
			one.given = one.given.Minus(ownerless)
			all = append(all, one)
		}
	}
	return all
}

func (r *statusText) service(s api.ServiceStatus) {
	shares := r.sharesOf(s)
	ports := "every port"
	if len(s.Ports) > 0 {
		ports = strings.ReplaceAll(warning.Some(s.Ports, 4), ", ", " ")
	}
	if oneActive(s) {
		r.roles(s, ports)
		return
	}
	hash := s.Hash
	if s.Prefix > 0 {
		hash += fmt.Sprintf(" /%d", s.Prefix)
	}
	if s.Entry != "" {
		hash += ", entry " + s.Entry
	}
	r.line("")
	r.line("%s  %s  %s  %s, hash %s", r.paint(bold, s.Name), s.Address, ports, Plural(s.Buckets, "bucket"), hash)
	if r.Cluster.HearsNobody { // its shares would say that it serves all clients
		r.line("  %s", r.paint(yellow, s.Verdict.Why))
		return
	}
	r.shares(shares, s.Buckets)
	if lost := r.unserved(s); !lost.Empty() && !s.Refuses {
		r.line("  %s", r.paint(red, "no node serves "+Plural(lost.Len(), "bucket")))
	}
	if s.Refuses {
		r.line("  %s", r.paint(red, "no node can serve it: new flows are refused"))
	}
	notes := append(r.withoutBuckets(shares), r.moves(shares)...)
	if s.Uneven != "" {
		notes = append(notes, s.Uneven)
	}
	for _, text := range notes {
		for _, l := range wrap(text, 76) {
			r.line("  %s", r.paint(yellow, l))
		}
	}
}

// unserved are the buckets whose clients fail. A node without a quorum shows the last state that it knew.
func (r *statusText) unserved(s api.ServiceStatus) hashmode.Set {
	if r.stale() {
		return bucketsIn(s.Ownerless)
	}
	return bucketsIn(s.Verdict.Unserved)
}

// shares writes the table of a service's nodes. In a large cluster it sums up those
// without news.
func (r *statusText) shares(all []share, buckets int) {
	width := r.nameWidth()
	bar := min(18, max(10, 26-width))
	rate := func(string) string { return "" }
	if slices.ContainsFunc(all, func(s share) bool { return s.Traffic != nil }) { // older agents do not measure it
		rate = func(text string) string { return fmt.Sprintf("  %6s", text) }
	}
	r.line("%s", r.paint(dim, fmt.Sprintf("%-*s  %-*s  %7s  %5s%s", width, "NODE", bar+7, "SHARE", "BUCKETS", "FLOWS", rate("CONN/S"))))
	var rest []share
	for _, s := range all {
		n := r.find(s.Name)
		quiet := n.State == "" || s.Name == r.Cluster.Leader || r.quiet(n)
		if r.crowded() && quiet && s.drain.Empty() && s.Unfit == "" {
			rest = append(rest, s)
			continue
		}
		own := s.own.Len()
		connections, _, _ := traffic(s.Traffic)
		r.line("%-*s  %s %6s  %7d  %5s%s  %s", width, s.Name, r.bar(own, buckets, bar), percent(own, buckets),
			own, flowsOf(s.ShareStatus), rate(connections), strings.Join(s.notes(), ", "))
	}
	if len(rest) == 0 {
		return
	}
	least, most, flows, connections := buckets, 0, 0, 0.0
	for _, s := range rest {
		if s.Traffic != nil {
			connections += s.Traffic.Connections
		}
		least, most, flows = min(least, s.own.Len()), max(most, s.own.Len()), flows+s.Flows
	}
	each, part := fmt.Sprint(least), percent(least, buckets)
	if most > least {
		each, part = fmt.Sprintf("%d to %d", least, most), part+" to "+percent(most, buckets)
	}
	total := Plural(flows, "flow")
	if slices.ContainsFunc(rest, func(s share) bool { return s.Uncounted }) {
		total = "at least " + total
	}
	if connections > 0 {
		total += " and " + short(connections) + " conn/s"
	}
	r.line("%s: %s buckets each (%s), %s together", Plural(len(rest), "node"), each, part, total)
}

// notes says what is special about a share.
func (s share) notes() []string {
	var notes []string
	if n := s.given.Len() - s.own.Len(); n > 0 {
		notes = append(notes, fmt.Sprintf("taking over %d", n))
	}
	if n := s.drain.Len(); n > 0 {
		notes = append(notes, fmt.Sprintf("draining %d", n))
		if s.Closing > 0 {
			notes = append(notes, fmt.Sprintf("%d closing", s.Closing))
		}
		if s.DrainLeftMS > 0 {
			notes = append(notes, roughly(s.DrainLeftMS)+" at most")
		}
	}
	if n := bucketsIn(s.Pinned).Len(); n > 0 {
		notes = append(notes, fmt.Sprintf("%d pinned", n))
	}
	if s.Unfit != "" && s.HeldUntil == "" { // else it can serve again
		notes = append(notes, "cannot serve")
	}
	return notes
}

// withoutBuckets says why nodes that are in have no buckets, or get none for some time.
func (r *statusText) withoutBuckets(shares []share) []string {
	var lines []string
	for _, s := range shares {
		if state := r.find(s.Name).State; state != "" && state != api.StateIn || s.HeldUntil == "" && s.Why == "" {
			continue // the table of nodes shows the state
		}
		text := s.Name + " has no buckets"
		if s.HeldUntil != "" {
			at := s.HeldUntil
			if t, err := time.Parse(time.RFC3339, s.HeldUntil); err == nil {
				at = t.Format(time.TimeOnly)
			}
			left := (time.Duration(s.HeldMS) * time.Millisecond).Round(time.Second)
			text = fmt.Sprintf("%s gets no buckets until %s (%v)", s.Name, at, left)
		}
		if s.Why != "" {
			text += ": " + s.Why
		}
		lines = append(lines, text)
	}
	return lines
}

// moves says where the buckets go that a node drains.
func (r *statusText) moves(shares []share) []string {
	type target struct {
		name string
		n    int
	}
	var lines []string
	for _, from := range shares {
		if from.drain.Empty() {
			continue
		}
		var targets []target
		for _, to := range shares {
			if n := from.drain.Intersect(to.given).Len(); n > 0 {
				targets = append(targets, target{to.Name, n})
			}
		}
		slices.SortStableFunc(targets, func(a, b target) int { return cmp.Compare(b.n, a.n) })
		var names []string
		for _, t := range targets {
			names = append(names, fmt.Sprintf("%s (%d)", t.name, t.n))
		}
		if len(names) == 0 {
			names = []string{"no node"}
		}
		lines = append(lines, from.Name+" hands over to "+warning.Some(names, 3)+": new flows go there, old ones stay until they end")
	}
	return lines
}

// flowsOf is the number of a node's flows, if it has told it.
func flowsOf(n api.ShareStatus) string {
	if n.Uncounted {
		return "?"
	}
	return fmt.Sprint(n.Flows)
}
