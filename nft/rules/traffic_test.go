package rules

import "testing"

func TestTrafficSumsSurviveResetsWithoutJumps(t *testing.T) {
	var c trafficCounts
	counted := func(handle, n uint64) map[trafficRule]reading {
		return map[trafficRule]reading{{countedOpened + "web", handle}: {n, 60 * n}}
	}
	for _, step := range []struct {
		what string
		now  map[trafficRule]reading
		want uint64
	}{
		{what: "the rules of an earlier process", now: counted(7, 1000), want: 0},
		{what: "more connections", now: counted(7, 1010), want: 10},
		{what: "the table was made anew", now: counted(7, 3), want: 13},
		{what: "the rule was replaced", now: counted(9, 5), want: 18},
		{what: "the table is gone", now: map[trafficRule]reading{}, want: 18},
		{what: "it is back", now: counted(9, 6), want: 24},
	} {
		if got := c.add(step.now)["web"].Connections; got != step.want {
			t.Errorf("%s: %d connections, want %d", step.what, got, step.want)
		}
	}
}
