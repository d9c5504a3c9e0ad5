package main

import (
	"cmp"
	"slices"
	"time"
)

// outcomes are those of all plays of one cell with one build.
type outcomes []outcome

// The numbers of plays. An odd one has a median.
const (
	playsIfUnsteady  = 3
	playsIfDifferent = 5
)

// verdict is the median play's, so one unlucky play does not count. Of two, it is the milder one's.
func (all outcomes) verdict(withExcused bool) outcome {
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b outcome) int {
		return cmp.Compare(gravest(a.findings, withExcused), gravest(b.findings, withExcused))
	})
	return sorted[(len(sorted)-1)/2]
}

func (all outcomes) symptom() symptom { return gravest(all.verdict(false).findings, false) }

// harm includes what an exception excuses: a limit that a release did not have is a regression.
func (all outcomes) harm() symptom { return gravest(all.verdict(true).findings, true) }

func (all outcomes) outage() time.Duration {
	var lengths []time.Duration
	for _, o := range all {
		lengths = append(lengths, o.outage)
	}
	slices.Sort(lengths)
	return lengths[(len(lengths)-1)/2]
}

// agree reports that all plays have the same gravest symptom.
func (all outcomes) agree() bool {
	return !slices.ContainsFunc(all, func(o outcome) bool { return gravest(o.findings, true) != gravest(all[0].findings, true) })
}

// needPlay: a cell that holds is played once. A failure must come again.
func (all outcomes) needPlay() bool {
	switch len(all) {
	case 0:
		return true
	case 1:
		return all.symptom() != holds
	}
	return !all.agree() && len(all) < playsIfUnsteady
}

// A comparison has the outcomes of a cell with two builds.
type comparison struct{ today, release outcomes }

// slackOfOutage keeps short outages out of the comparison, which is in whole seconds.
const slackOfOutage = 5 * time.Second

func isMuchLonger(outage, than time.Duration) bool { return outage > max(2*than, than+slackOfOutage) }

// mayBeWorse reports that a release could do better.
func (all outcomes) mayBeWorse() bool { return all.harm() != holds || isMuchLonger(all.outage(), 0) }

// isWorse reports a graver symptom, or a much longer outage.
func (c comparison) isWorse() bool {
	if len(c.today) == 0 || len(c.release) == 0 {
		return false
	}
	return c.today.harm() > c.release.harm() || isMuchLonger(c.today.outage(), c.release.outage())
}

func (c comparison) isBetter() bool { return !c.isWorse() && comparison{c.release, c.today}.isWorse() }

// isCertain: builds that differ play side by side, until each has agreed with itself three times, or has played five times.
func (c comparison) isCertain() bool {
	plays := min(len(c.today), len(c.release))
	return plays >= playsIfDifferent || plays >= playsIfUnsteady && c.today.agree() && c.release.agree()
}
