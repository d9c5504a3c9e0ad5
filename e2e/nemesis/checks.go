package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/e2e/kernelwatch"
)

// errViolation is the error for a broken rule.
var errViolation = errors.New("a rule was broken")

// findViolations checks everything that ended since the last check. It returns the longest gap.
func (c *campaign) findViolations(until kernelwatch.Moment) (gap time.Duration, err error) {
	r, places := c.monitor.Copy()
	var errs []error
	var around kernelwatch.Interval
	report := func(f kernelwatch.Finding, why string) {
		around = f.Interval
		errs = append(errs, fmt.Errorf("%w: %v%s", errViolation, f, why))
	}
	for _, f := range c.newFindings(r.Overlaps(places), until) {
		if !c.allows(f) && !c.wasBlocked(f) {
			report(f, "")
		}
	}
	findGaps := func(r kernelwatch.Record, within kernelwatch.Interval, whose string) {
		gaps := c.newFindings(r.Gaps(places, within, c.excused(), 3*c.o.lease), until)
		gap = max(gap, kernelwatch.Longest(gaps))
		for _, f := range kernelwatch.Longer(gaps, c.o.bound()) {
			stalls := c.stallsWithin(kernelwatch.Interval{From: f.From - c.o.lease, To: f.To})
			if most := allowance(stalls, c.o.lease, c.gapBoundOf(f.Service(), f.From)); f.Length() > most {
				report(f, fmt.Sprintf("%s; at most %v is allowed, with %d stalls of this machine", whose, most, len(stalls)))
			}
		}
	}
	remembered := kernelwatch.Interval{From: max(c.whole, until-memory), To: until}
	findGaps(r, remembered, "")
	for _, s := range c.separations {
		for _, n := range s.serving {
			if s.From > remembered.From {
				findGaps(kernelwatch.Record{n.Name: r[n.Name]}, s.Interval, ", for clients that reach "+n.Name+" alone")
			}
		}
	}
	c.checked = until
	c.monitor.Forget(until - memory)
	if len(errs) > 0 {
		errs = append(errs[:min(len(errs), shown)], errors.New("the agents logged meanwhile:\n"+c.logsAround(around)))
	}
	return gap, errors.Join(errs...)
}

// memory is how long the record keeps what has ended.
const memory = time.Minute

// newFindings returns the findings that ended since the last check. A gap that still lasts is
// checked the next time.
func (c *campaign) newFindings(list []kernelwatch.Finding, now kernelwatch.Moment) []kernelwatch.Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f kernelwatch.Finding) bool { return f.To < c.checked || f.To == now })
}
