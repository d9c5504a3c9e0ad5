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
		"one of three leaves":                 {agents: []agentPresence{leaves, runs, runs}, ends: false, uncovered: false},
		"and a new leader has heard nobody":   {agents: []agentPresence{away, runs, unheard}, ends: false, uncovered: false},
		"the second of three leaves":          {agents: []agentPresence{away, leaves, runs}, ends: true, uncovered: true},
		"the third has its restart lease":     {agents: []agentPresence{away, leaves, covered}, ends: true, uncovered: false},
		"a non-voter has none":                {agents: []agentPresence{away, leaves, covered, nonVoter}, ends: true, uncovered: true},
		"nobody waits for it":                 {agents: []agentPresence{away, away, runs}, ends: true, uncovered: false},
		"a new leader has not heard it yet":   {agents: []agentPresence{away, leaves, expected}, ends: true, uncovered: true},
		"one is back":                         {agents: []agentPresence{away, covered, covered}, ends: false, uncovered: false},
		"one leaves beside a dead one":        {agents: []agentPresence{dead, leaves, runs}, ends: true, uncovered: true},
		"one shuts down beside a restart":     {agents: []agentPresence{away, shuts, runs}, ends: true, uncovered: true},
		"one shuts down beside a dead one":    {agents: []agentPresence{dead, shuts, covered}, ends: false, uncovered: false},
		"two of five leave":                   {agents: []agentPresence{away, leaves, runs, runs, runs}, ends: false, uncovered: false},
		"the leader could not pass it on":     {agents: []agentPresence{leader, runs, runs}, ends: true, uncovered: true},
		"the third of five, one still silent": {agents: []agentPresence{away, away, leaves, covered, unheard}, ends: true, uncovered: false},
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
