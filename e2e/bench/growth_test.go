package main

import (
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The dead n2 does not count, and the new n4 idles like the others.
func TestCPUAboveIdle(t *testing.T) {
	at := time.Now()
	reading := func(seconds time.Duration, cpu map[string]time.Duration) clocks {
		return clocks{at: at.Add(seconds * time.Second), cpu: cpu}
	}
	const s = time.Second
	start := reading(0, map[string]time.Duration{"n1": s, "n2": s, "n3": s})
	rested := reading(8, map[string]time.Duration{"n1": 5 * s, "n2": 3 * s, "n3": 2 * s})
	changed := reading(12, map[string]time.Duration{"n1": 8 * s, "n3": 4 * s, "n4": 5 * s})
	got := aboveIdle(rested, changed, cpuRates(start, rested))
	if want := (3 - 2) + (2 - 0.5) + (5 - 1); got != want {
		t.Errorf("%v s, want %v", got, want)
	}
}

func TestGrowthTable(t *testing.T) {
	const small, large, failed = "failover, 5 services", "failover, 50 services", "join, 1 service"
	own := costs{small: {{value: 1}, {value: 1}}, large: {{value: 4, lost: 1, entries: 10}, {value: 8, lost: 2, entries: 20}}}
	old := costs{small: {{value: 1}, {value: 1}}, large: {{value: 16}, {value: 16}}}
	rows := growthTable([]scenario{{name: small}, {name: large}, {name: failed}}, own, old).Rows
	require.Len(t, rows, 4)
	assert.Equal(t, []figure{6, 16, 0.375, 3, 0, 15, 0}, rows[1].Values[:7])
	if slices.ContainsFunc(rows[2].Values, func(f figure) bool { return !math.IsNaN(float64(f)) }) {
		t.Errorf("a row that failed has figures: %v", rows[2].Values)
	}
	if got := rows[3]; got.Name != "failover, 50 services ÷ 5" || got.Values[0] != 6 || got.Values[1] != 16 {
		t.Errorf("%+v", got)
	}
}

// A join leaves one more node, so no row may follow it on the same cluster.
func TestScenariosShareClusters(t *testing.T) {
	groups := byShape(scenarios())
	if len(groups[0]) != 4 || len(slices.Concat(groups...)) != len(scenarios()) {
		t.Errorf("%+v", groups)
	}
	for _, group := range groups {
		for i, s := range group {
			followsJoin := i > 0 && strings.HasPrefix(group[i-1].name, "join")
			if followsJoin || s.shape != group[0].shape {
				t.Errorf("%q runs on the wrong cluster", s.name)
			}
		}
	}
}

func TestRowsChooseParts(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string // the parts, or the error
	}{
		{[]string{"-rows", "^failover, 5", "duel", "growth", "frames"}, "growth, frames"},
		{[]string{"-rows", "link flap", "duel", "growth"}, "duel"},
		{[]string{"-rows", "link flap", "growth", "frames"}, `-rows "link flap" chooses no row of growth, frames`},
		{[]string{"-repeats", "0", "growth"}, "-repeats 0: must be 1 or more"},
	} {
		o, err := parse(c.args, io.Discard)
		got := partNames(o.parts)
		if err != nil {
			got = err.Error()
		}
		assert.Equal(t, c.want, got, "%v", c.args)
	}
}

func TestMetricAddsItsSeries(t *testing.T) {
	const text = `# HELP dropped_total Dropped frames 7
dropped_total{service="a b",reason="foreign"} 2
dropped_total{service="c",reason="foreign"} 1e+03
dropped_total{service="c",reason="closed"} 40
dropped_total_other 500
index 9
`
	got := []float64{metric(text, "dropped_total"), metric(text, "dropped_total", `reason="foreign"`), metric(text, "index")}
	assert.Equal(t, []float64{1042, 1002, 9}, got)
}
