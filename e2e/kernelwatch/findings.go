package kernelwatch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"earshot/hashmode"
)

// Record has the timeline of each node, by name.
type Record map[string]*timeline

// Finding is an overlap or a gap.
type Finding struct {
	Interval
	service string
	buckets hashmode.Set
	nodes   string // that accepted flows at the same time; empty for a gap
}

// Service is the name of the service that it concerns.
func (f Finding) Service() string { return f.service }

func (f Finding) String() string {
	what := "no node accepts new flows"
	if f.nodes != "" {
		what = f.nodes + " both accept new flows"
	}
	return fmt.Sprintf("%s in %s, buckets %s, for %v, from %v on",
		what, f.service, f.buckets, f.Length().Round(10*time.Microsecond), f.From.Round(10*time.Microsecond))
}

// Involves reports whether a node is one of the two of an overlap.
func (f Finding) Involves(node string) bool {
	return slices.Contains(strings.Split(f.nodes, " and "), node)
}

// openTimes are the times in which the node accepts new flows of a bucket.
func (t *timeline) openTimes(p Bucket, sure func([]span) []Interval) []Interval {
	return intersect(sure(t.leases), sure(t.open[p]))
}

// Overlaps are the times in which two nodes certainly accepted new flows of one bucket (I1).
func (r Record) Overlaps(places []Bucket) []Finding {
	var all findings
	names := slices.Sorted(maps.Keys(r))
	for _, p := range places {
		for i, a := range names {
			for _, b := range names[i+1:] {
				for _, both := range intersect(r[a].openTimes(p, certain), r[b].openTimes(p, certain)) {
					all.add(p, a+" and "+b, both)
				}
			}
		}
	}
	return all.sorted()
}

// Gaps are the times in which certainly no node accepted new flows of a bucket (I2). A node that
// takes a bucket over accepts flows, too, if that lasts no longer than the given time.
func (r Record) Gaps(places []Bucket, within Interval, excused []Interval, take time.Duration) []Finding {
	var all findings
	for _, p := range places {
		covered := slices.Clone(excused)
		for _, t := range r {
			covered = append(covered, t.openTimes(p, possible)...)
			takes := slices.DeleteFunc(possible(t.takingOver[p]), func(i Interval) bool { return i.Length() > take })
			covered = append(covered, intersect(possible(t.leases), takes)...)
		}
		for _, gap := range missing(within, covered) {
			if gap.Length() > 0 {
				all.add(p, "", gap)
			}
		}
	}
	return all.sorted()
}

// TakesOverSince reports whether a node is still taking over a bucket that it got before a moment.
func (r Record) TakesOverSince(at Moment) bool {
	for _, t := range r {
		for _, spans := range t.takingOver {
			if slices.ContainsFunc(spans, func(s span) bool { return s.From.hi < at && s.To.hi == Never }) {
				return true
			}
		}
	}
	return false
}

func Longer(list []Finding, bound time.Duration) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool { return f.Length() <= bound })
}

func Longest(list []Finding) time.Duration {
	var most time.Duration
	for _, f := range list {
		most = max(most, f.Length())
	}
	return most
}

// findings joins the buckets that have the same interval and nodes.
type findings []Finding

func (all *findings) add(p Bucket, nodes string, i Interval) {
	for n := range *all {
		f := &(*all)[n]
		if f.Interval == i && f.service == p.service && f.nodes == nodes {
			f.buckets.Add(p.number)
			return
		}
	}
	f := Finding{Interval: i, service: p.service, nodes: nodes}
	f.buckets.Add(p.number)
	*all = append(*all, f)
}

func (all findings) sorted() []Finding {
	slices.SortFunc(all, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.service, b.service))
	})
	return all
}
