package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/hashmode"
	"earshot/internal/text/words"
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
		ports = strings.ReplaceAll(words.Some(s.Ports, 4), ", ", " ")
	}
	if oneActive(s) {
		r.roles(s, ports)
		return
	}
	r.line("")
	r.line("%s  %s  %s%s", r.paint(bold, s.Name), s.Address, ports, r.division(s))
	if r.Cluster.HearsNobody { // its shares would say that it serves all clients
		r.line("  %s", r.paint(yellow, s.Verdict.Why))
		return
	}
	r.shares(s, shares)
	r.lastClient(s)
	notes := r.withoutClients(s, shares)
	if s.Uneven != "" {
		notes = append(notes, s.Uneven)
	}
	for _, text := range notes {
		for _, l := range wrap(text, 76) {
			r.line("  %s", r.paint(yellow, l))
		}
	}
}

// division ends the heading of a service with how its clients get to their nodes.
func (r *statusText) division(s api.ServiceStatus) string {
	var parts []string
	if r.view.Verbose {
		hash := "hash " + s.Hash
		if s.Prefix > 0 {
			hash += fmt.Sprintf(" /%d", s.Prefix)
		}
		parts = append(parts, Plural(s.Buckets, "bucket"), hash)
	}
	if s.Entry != "" {
		parts = append(parts, "entry "+s.Entry)
	}
	return "  " + strings.Join(parts, ", ")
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
func (r *statusText) shares(v api.ServiceStatus, all []share) {
	width := r.nameWidth()
	bar := min(18, max(10, 26-width))
	measured := slices.ContainsFunc(all, func(s share) bool { return s.Traffic != nil }) // an agent has no rates in its first second
	figures := func(buckets, connections, rate, failed string) string {
		text := fmt.Sprintf("%5s", connections)
		if r.view.Verbose {
			text = fmt.Sprintf("%7s  %s", buckets, text)
		}
		if measured {
			text += fmt.Sprintf("  %6s", rate)
		}
		if isWatched(v) {
			text += fmt.Sprintf("  %6s", failed)
		}
		return text
	}
	r.line("%s", r.paint(dim, fmt.Sprintf("%-*s  %-*s  %s", width, "NODE", bar+7, "SHARE", figures("BUCKETS", "CONNS", "CONN/S", "FAILED"))))
	var rest []share
	for _, s := range all {
		n := r.find(s.Name)
		quiet := n.State == "" || s.Name == r.Cluster.Leader || r.quiet(n)
		if r.crowded() && quiet && s.drain.Empty() && s.Unfit == "" {
			rest = append(rest, s)
			continue
		}
		own := s.given.Len()
		rate, _, _ := traffic(s.Traffic)
		r.line("%-*s  %s %6s  %s  %s", width, s.Name, r.bar(own, v.Buckets, bar), percent(own, v.Buckets),
			figures(fmt.Sprint(own), flowsOf(s.ShareStatus), rate, failedShare(s.ShareStatus)), strings.Join(r.notes(v, s), ", "))
	}
	if len(rest) > 0 {
		r.line("%s", summedUp(rest, v.Buckets))
	}
}

// summedUp is one line for many shares.
func summedUp(shares []share, buckets int) string {
	least, most, flows, rate := buckets, 0, 0, 0.0
	for _, s := range shares {
		if s.Traffic != nil {
			rate += s.Traffic.Connections
		}
		least, most, flows = min(least, s.given.Len()), max(most, s.given.Len()), flows+s.Flows
	}
	each := percent(least, buckets)
	if most > least {
		each += " to " + percent(most, buckets)
	}
	total := Plural(flows, "connection")
	if slices.ContainsFunc(shares, func(s share) bool { return s.Uncounted }) {
		total = "at least " + total
	}
	if rate > 0 {
		total += " and " + short(rate) + " conn/s"
	}
	return fmt.Sprintf("%s: %s each, %s together", Plural(len(shares), "node"), each, total)
}

// notes says what is special about a share. The connections that a failed node keeps are among the faults.
func (r *statusText) notes(v api.ServiceStatus, s share) []string {
	var notes []string
	if n := s.given.Len() - s.own.Len(); n > 0 && r.view.Verbose {
		notes = append(notes, fmt.Sprintf("taking over %d", n))
	}
	if !s.drain.Empty() && !r.find(s.Name).Gone() {
		notes = append(notes, r.draining(s))
		if s.DrainLeftMS > 0 {
			notes = append(notes, roughly(s.DrainLeftMS)+" at most")
		}
	}
	switch pinned := bucketsIn(s.Pinned).Len(); {
	case pinned > 0 && r.view.Verbose:
		notes = append(notes, fmt.Sprintf("%d pinned", pinned))
	case pinned > 0:
		notes = append(notes, percent(pinned, v.Buckets)+" pinned")
	}
	if s.Unfit != "" && s.HeldUntil == "" { // else it can serve again
		notes = append(notes, "cannot serve")
	}
	return notes
}

// draining counts the connections only if all of the node's are in the drain.
func (r *statusText) draining(s share) string {
	switch {
	case r.view.Verbose && s.Closing > 0:
		return fmt.Sprintf("draining %d, %d closing", s.drain.Len(), s.Closing)
	case r.view.Verbose:
		return fmt.Sprintf("draining %d", s.drain.Len())
	case s.given.Empty() && s.Flows+s.Closing > 0:
		return "draining " + Plural(s.Flows+s.Closing, "connection")
	}
	return "draining"
}

// withoutClients says why nodes that are in get no clients, unless a fault has said it.
func (r *statusText) withoutClients(v api.ServiceStatus, shares []share) (lines []string) {
	for _, s := range shares {
		if line := r.whyNoClients(v, s, "gets no clients"); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// whyNoClients is a node's name, what holds for it, and the reason. It is empty if there is nothing to say.
func (r *statusText) whyNoClients(v api.ServiceStatus, s share, what string) string {
	state, warned := r.find(s.Name).State, r.warnsOf(s.Name, v.Name)
	isAway := state != "" && state != api.StateIn // the table of nodes shows that
	if isAway || s.HeldUntil == "" && (s.Why == "" || warned) {
		return ""
	}
	text := s.Name + " " + what
	if s.HeldUntil != "" {
		left := (time.Duration(s.HeldMS) * time.Millisecond).Round(time.Second)
		text += fmt.Sprintf(" until %s (%v)", summary.Clock(s.HeldUntil, time.Time{}), left)
	}
	switch {
	case warned:
		text += fmt.Sprintf("; after a repair, `earshot in %s` ends this hold-down", s.Name)
	case s.Why != "":
		text += ": " + strings.TrimPrefix(s.Why, "it cannot serve: ")
	}
	return text
}

// flowsOf is the number of a node's flows, if it has told it.
func flowsOf(n api.ShareStatus) string {
	if n.Uncounted {
		return "?"
	}
	return fmt.Sprint(n.Flows)
}
