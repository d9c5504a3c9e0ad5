package leader

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestWhenRestartsEndTheQuorumP33(t *testing.T) {
	restarting := cluster.Node{RestartLease: 10 * time.Second}
	var (
		runs     = agentPresence{voter: true, heard: true}
		unheard  = agentPresence{voter: true}
		expected = agentPresence{voter: true, expected: true}
		covered  = agentPresence{node: restarting, voter: true, heard: true, covered: true}
		away     = agentPresence{node: restarting, voter: true}
		leaves   = agentPresence{node: restarting, voter: true, heard: true, leaving: true, covered: true}
		shuts    = agentPresence{voter: true, heard: true, leaving: true}
		dead     = agentPresence{node: cluster.Node{Failed: true}, voter: true}
		nonVoter = agentPresence{heard: true}
	)
	leader := leaves
	leader.leader = true
	for name, tc := range map[string]struct {
		agents          []agentPresence
		ends, uncovered bool
	}{
		"one of three leaves":                 {[]agentPresence{leaves, runs, runs}, false, false},
		"and a new leader has heard nobody":   {[]agentPresence{away, runs, unheard}, false, false},
		"the second of three leaves":          {[]agentPresence{away, leaves, runs}, true, true},
		"the third has its restart lease":     {[]agentPresence{away, leaves, covered}, true, false},
		"a non-voter has none":                {[]agentPresence{away, leaves, covered, nonVoter}, true, true},
		"nobody waits for it":                 {[]agentPresence{away, away, runs}, true, false},
		"a new leader has not heard it yet":   {[]agentPresence{away, leaves, expected}, true, true},
		"one is back":                         {[]agentPresence{away, covered, covered}, false, false},
		"one leaves beside a dead one":        {[]agentPresence{dead, leaves, runs}, true, true},
		"one shuts down beside a restart":     {[]agentPresence{away, shuts, runs}, true, true},
		"one shuts down beside a dead one":    {[]agentPresence{dead, shuts, covered}, false, false},
		"two of five leave":                   {[]agentPresence{away, leaves, runs, runs, runs}, false, false},
		"the leader could not pass it on":     {[]agentPresence{leader, runs, runs}, true, true},
		"the third of five, one still silent": {[]agentPresence{away, away, leaves, covered, unheard}, true, false},
	} {
		voters := 0
		for _, a := range tc.agents {
			if a.voter {
				voters++
			}
		}
		if ends, uncovered := assessRestarts(tc.agents, voters); ends != tc.ends || uncovered != tc.uncovered {
			t.Errorf("%s: the quorum ends: %v, a node is uncovered: %v", name, ends, uncovered)
		}
	}
}
