package main

import (
	"cmp"
	"math/bits"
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

// A weight orders plays by their gravest symptom, then by the next one, and so on. An excused symptom counts, too,
// just below the same without an excuse: a limit that a release did not have is a regression. What the policy has
// chosen has no weight.
type weight uint

func (o outcome) weight() (w weight) {
	for _, f := range o.findings {
		if f.isByPolicy() {
			continue
		}
		if f.excuse == nil {
			w |= 2 << (2 * f.symptom)
		}
		w |= 1 << (2 * f.symptom)
	}
	return w
}

func (f finding) isByPolicy() bool { return f.excuse != nil && f.excuse.isPolicy }

// verdict is the median play, so an unlucky one does not count. Of two, it is the milder one.
func (all outcomes) verdict() outcome {
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b outcome) int { return cmp.Compare(a.weight(), b.weight()) })
	return sorted[(len(sorted)-1)/2]
}

// holds reports a verdict without any finding, and fails one with a finding that no exception excuses.
func (all outcomes) holds() bool { return len(all.verdict().findings) == 0 }
func (all outcomes) fails() bool { return gravestUnexcused(all.verdict().findings) != holds }

func (all outcomes) outage() time.Duration {
	var lengths []time.Duration
	for _, o := range all {
		lengths = append(lengths, o.outage)
	}
	slices.Sort(lengths)
	return lengths[(len(lengths)-1)/2]
}

// agree reports that all plays have the same symptoms.
func (all outcomes) agree() bool {
	return !slices.ContainsFunc(all, func(o outcome) bool { return o.weight() != all[0].weight() })
}

// needPlay: a cell that holds is played once. A failure must come again.
func (all outcomes) needPlay() bool {
	switch len(all) {
	case 0:
		return true
	case 1:
		return all.fails()
	}
	return !all.agree() && len(all) < playsIfUnsteady
}

// A comparison has the outcomes of a cell with two builds.
type comparison struct{ today, release outcomes }

// slackOfOutage keeps short outages out of the comparison, which is in whole seconds.
const slackOfOutage = 5 * time.Second

func isMuchLonger(outage, than time.Duration) bool { return outage > max(2*than, than+slackOfOutage) }

// mayBeWorse reports that a release could do better.
func (all outcomes) mayBeWorse() bool { return !all.holds() || isMuchLonger(all.outage(), 0) }

// newSymptom is the gravest symptom by which the verdicts differ, if today's has it.
func (c comparison) newSymptom() symptom {
	today, release := c.today.verdict().weight(), c.release.verdict().weight()
	if today <= release {
		return holds
	}
	return symptom((bits.Len(uint(today^release)) - 1) / 2)
}

// isWorse reports a new symptom that cures no graver one, or a much longer outage.
func (c comparison) isWorse() bool {
	if len(c.today) == 0 || len(c.release) == 0 {
		return false
	}
	isChosen := slices.ContainsFunc(c.today.verdict().findings, func(f finding) bool { return f.isByPolicy() && f.symptom >= unsafeCommand })
	hasPlayed := gravestUnexcused(c.release.verdict().findings) != notWhole // otherwise no client has come
	return c.newSymptom() != holds || hasPlayed && !isChosen && isMuchLonger(c.today.outage(), c.release.outage())
}

func (c comparison) reversed() comparison { return comparison{c.release, c.today} }

// isClearlyWorse lets each build have one play that goes against its verdict. With more, the cell is a race, and two
// runs of one build would differ, too.
func (c comparison) isClearlyWorse() bool {
	worse := 0
	for _, today := range c.today {
		if (comparison{outcomes{today}, c.release}).isWorse() {
			worse++
		}
	}
	better := 0
	for _, release := range c.release {
		if (comparison{c.today, outcomes{release}}).isWorse() {
			better++
		}
	}
	return c.isWorse() && worse >= len(c.today)-1 && better >= len(c.release)-1
}

func (c comparison) isClearlyBetter() bool { return !c.isWorse() && c.reversed().isClearlyWorse() }

// isUnsteady reports verdicts that differ, and plays that do not bear that out.
func (c comparison) isUnsteady() bool {
	return (c.isWorse() || c.reversed().isWorse()) && !c.isClearlyWorse() && !c.isClearlyBetter()
}

// isCertain: builds that differ play side by side, until each has agreed with itself three times, or has played five times.
func (c comparison) isCertain() bool {
	plays := min(len(c.today), len(c.release))
	return plays >= playsIfDifferent || plays >= playsIfUnsteady && c.today.agree() && c.release.agree()
}
