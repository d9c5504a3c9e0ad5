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
		{"the rules of an earlier process", counted(7, 1000), 0},
		{"more connections", counted(7, 1010), 10},
		{"the table was made anew", counted(7, 3), 13},
		{"the rule was replaced", counted(9, 5), 18},
		{"the table is gone", map[trafficRule]reading{}, 18},
		{"it is back", counted(9, 6), 24},
	} {
		if got := c.add(step.now)["web"].Connections; got != step.want {
			t.Errorf("%s: %d connections, want %d", step.what, got, step.want)
		}
	}
}
