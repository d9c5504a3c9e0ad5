package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
)

// tally has the sums of a campaign's runs.
type tally struct {
	mu    sync.Mutex
	lines map[time.Duration]*tallyLine
	worst map[string]worstGap
	found findings
}

// tallyLine is all runs with one lease.
type tallyLine struct {
	runs, faults, acks int
	simulated, took    time.Duration
}

// worstGap is the longest gap after one kind of fault, in leases.
type worstGap struct {
	leases float64
	of     setting
}

func (t *tally) add(o outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lines[o.lease]
	if l == nil {
		l = &tallyLine{}
		t.lines[o.lease] = l
	}
	t.found.add(o.findings())
	l.runs++
	l.faults += o.faults
	l.acks += o.acks
	l.simulated += o.simulated
	l.took += o.took
	for name, gap := range o.worst {
		if leases := float64(gap) / float64(o.lease); leases > t.worst[name].leases {
			t.worst[name] = worstGap{leases, o.setting}
		}
	}
}

// log writes the sums.
func (t *tally) log(to *testing.T) {
	all := tallyLine{}
	for _, lease := range slices.Sorted(maps.Keys(t.lines)) {
		l := t.lines[lease]
		to.Logf("lease %6v: %s", lease, l)
		all.runs += l.runs
		all.faults += l.faults
		all.acks += l.acks
		all.simulated += l.simulated
		all.took += l.took
	}
	to.Logf("all:          %s", &all)
	names := slices.SortedFunc(maps.Keys(t.worst), func(a, b string) int {
		return cmp.Compare(t.worst[b].leases, t.worst[a].leases)
	})
	for _, name := range names {
		w := t.worst[name]
		to.Logf("longest without an opener, %-20s %.2f L (lease %v, %d nodes, seed %d)", name+":", w.leases, w.of.lease, w.of.nodes, w.of.seed)
	}
	t.found.report(to)
}

func (l *tallyLine) String() string {
	return fmt.Sprintf("%3d runs, %6.2f simulated hours, %5d faults, %5d acknowledged, %v of processor time",
		l.runs, l.simulated.Hours(), l.faults, l.acks, l.took.Round(100*time.Millisecond))
}

// findings are the sums that every run of random faults prints.
type findings struct {
	Clusters, Faults, Violations int
	// LongMissing is how many more faults had to outlast their bound, for the share of a third.
	LongMissing int
	Coverage    coverage
}

func (o outcome) findings() findings {
	f := findings{Clusters: 1, Faults: o.faults, Violations: min(len(o.violation), 1), Coverage: o.coverage}
	if o.needsLongFaults() {
		f.LongMissing = max((o.faults+2)/3-o.coverage.OutlastBound, 0)
	}
	return f
}

func (f *findings) add(more findings) {
	f.Clusters += more.Clusters
	f.Faults += more.Faults
	f.Violations += more.Violations
	f.LongMissing += more.LongMissing
	f.Coverage.add(more.Coverage)
}

func (f findings) String() string {
	return fmt.Sprintf("%d clusters, %d bursts, %d faults, %d violations", f.Clusters, f.Coverage.Bursts, f.Faults, f.Violations)
}

// report prints them. A run without a flow has shown nothing, and fails.
func (f findings) report(t testing.TB) {
	testenv.Report(fmt.Sprintf("%s: %v, %v", t.Name(), f, f.Coverage))
	assert.NotZero(t, f.Coverage.Flows, "no flow was judged")
	if f.Violations == 0 && f.LongMissing > 0 {
		t.Error("less than a third of the faults outlasted their bound, in the clusters with single faults")
	}
}
