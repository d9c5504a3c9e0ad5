package main

import (
	"net/netip"
	"time"

	"earshot/e2e/load"
)

const (
	// window is the time over which shares are counted.
	window = time.Second
	// prompt is the longest time of an answer that does not count as a wait.
	prompt = 250 * time.Millisecond
)

// phase is the time of one step, for which requests are counted.
type phase struct {
	name  string
	began time.Time
	// hitsOpen: requests that were under way when the phase began count in it.
	hitsOpen bool
	// mustNotFail: not one request may fail.
	mustNotFail bool
}

// sample is all answers that the client got until a moment.
type sample struct {
	at    time.Time
	fresh load.Records // each on a connection of its own
	kept  load.Records // on connections that stay open
}

// count counts the requests of a phase.
type count struct {
	requests int
	waited   int // answered, but not promptly
	failures map[load.Failure]int
	slowest  time.Duration // of those answered
}

// failed is the number of requests that failed.
func (c count) failed() int {
	n := 0
	for _, k := range c.failures {
		n += k
	}
	return n
}

// add counts one request.
func (c *count) add(r load.Record) {
	c.requests++
	if r.Failure != "" {
		c.failures[r.Failure]++
		return
	}
	c.slowest = max(c.slowest, r.Latency)
	if r.Latency > prompt {
		c.waited++
	}
}

// counts counts the requests of each phase.
func (s sample) counts(phases []phase) []count {
	all := make([]count, len(phases))
	for i := range all {
		all[i].failures = map[load.Failure]int{}
	}
	for _, records := range []load.Records{s.fresh, s.kept} {
		for _, r := range records {
			all[phaseOf(phases, r)].add(r)
		}
	}
	return all
}

// phaseOf is the phase in which the request began. A request that was under way when a node fell
// silent counts in that phase.
func phaseOf(phases []phase, r load.Record) int {
	for i := len(phases) - 1; i > 0; i-- {
		began := phases[i].began
		if !r.Start.Before(began) || phases[i].hitsOpen && r.Start.Add(r.Latency).After(began) {
			return i
		}
	}
	return 0
}

// shares counts the new connections that each node answered in the last window.
func (s sample) shares() map[string]int {
	nodes := map[string]int{}
	for _, r := range s.recent() {
		if r.Failure == "" {
			nodes[r.Node]++
		}
	}
	return nodes
}

// recent are the new connections that ended in the last window.
func (s sample) recent() load.Records {
	var recent load.Records
	for _, r := range s.fresh {
		if r.Start.Add(r.Latency).After(s.at.Add(-window)) {
			recent = append(recent, r)
		}
	}
	return recent
}

// share is the part of the new connections that a node answered in the last window.
func (s sample) share(node string) float64 {
	all := 0
	nodes := s.shares()
	for _, n := range nodes {
		all += n
	}
	if all == 0 {
		return 0
	}
	return float64(nodes[node]) / float64(all)
}

// open counts the open connections of each node.
func (s sample) open() map[string]int {
	last := map[netip.AddrPort]load.Record{}
	for _, r := range s.kept {
		last[r.Client] = r
	}
	nodes := map[string]int{}
	for _, r := range last {
		if r.Failure == "" {
			nodes[r.Node]++
		}
	}
	return nodes
}

// firstBy is the time from a moment to the first new connection that the node answered.
func (s sample) firstBy(node string, since time.Time) (time.Duration, bool) {
	var first time.Duration
	found := false
	for _, r := range s.fresh.Since(since) {
		if d := r.Start.Sub(since); r.Failure == "" && r.Node == node && (!found || d < first) {
			first, found = d, true
		}
	}
	return first, found
}

// lastBy is the time from a moment to the last new connection that the node answered.
func (s sample) lastBy(node string, since time.Time) time.Duration {
	var last time.Duration
	for _, r := range s.fresh.Since(since) {
		if r.Failure == "" && r.Node == node {
			last = max(last, r.Start.Sub(since))
		}
	}
	return last
}

// waits are the longest time that a new connection took since a moment, and how many had to send their SYN again.
func (s sample) waits(since time.Time) (longest time.Duration, resent int) {
	for _, r := range s.fresh.Since(since) {
		if longest = max(longest, r.Latency); r.Resent > 0 {
			resent++
		}
	}
	return longest, resent
}

// allPrompt reports that no new connection of the last window failed or waited.
func (s sample) allPrompt() bool {
	recent := s.recent()
	for _, r := range recent {
		if r.Failure != "" || r.Latency > prompt {
			return false
		}
	}
	return len(recent) > 0
}
