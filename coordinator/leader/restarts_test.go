package leader

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestWhenRestartsEndTheQuorumP33(t *testing.T) {
	restarting := cluster.Node{RestartLease: 10 * time.Second}
	var (
		runs     = attendance{voter: true, heard: true}
		unheard  = attendance{voter: true}
		expected = attendance{voter: true, expected: true}
		covered  = attendance{node: restarting, voter: true, heard: true, covered: true}
		away     = attendance{node: restarting, voter: true}
		leaves   = attendance{node: restarting, voter: true, heard: true, leaving: true, covered: true}
		shuts    = attendance{voter: true, heard: true, leaving: true}
		dead     = attendance{node: cluster.Node{Failed: true}, voter: true}
		nonVoter = attendance{heard: true}
	)
	leader := leaves
	leader.leader = true
	for name, tc := range map[string]struct {
		all             []attendance
		ends, uncovered bool
	}{
		"one of three leaves":                 {[]attendance{leaves, runs, runs}, false, false},
		"and a new leader has heard nobody":   {[]attendance{away, runs, unheard}, false, false},
		"the second of three leaves":          {[]attendance{away, leaves, runs}, true, true},
		"the third has its restart lease":     {[]attendance{away, leaves, covered}, true, false},
		"a non-voter has none":                {[]attendance{away, leaves, covered, nonVoter}, true, true},
		"nobody waits for it":                 {[]attendance{away, away, runs}, true, false},
		"a new leader has not heard it yet":   {[]attendance{away, leaves, expected}, true, true},
		"one is back":                         {[]attendance{away, covered, covered}, false, false},
		"one leaves beside a dead one":        {[]attendance{dead, leaves, runs}, true, true},
		"one shuts down beside a restart":     {[]attendance{away, shuts, runs}, true, true},
		"one shuts down beside a dead one":    {[]attendance{dead, shuts, covered}, false, false},
		"two of five leave":                   {[]attendance{away, leaves, runs, runs, runs}, false, false},
		"the leader could not pass it on":     {[]attendance{leader, runs, runs}, true, true},
		"the third of five, one still silent": {[]attendance{away, away, leaves, covered, unheard}, true, false},
	} {
		voters := 0
		for _, a := range tc.all {
			if a.voter {
				voters++
			}
		}
		if ends, uncovered := judgeRestarts(tc.all, voters); ends != tc.ends || uncovered != tc.uncovered {
			t.Errorf("%s: the quorum ends: %v, a node is uncovered: %v", name, ends, uncovered)
		}
	}
}
