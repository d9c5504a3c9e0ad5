package main

import (
	"strings"
	"testing"

	"earshot/cmd/earshot/config"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

func TestRecoverSaysWhatThisNodeWouldServe(t *testing.T) {
	const (
		afterIn = "run `earshot in`, and it serves these without a recovery: web\n"
		alone   = "can serve these without a recovery: web\n"
	)
	for name, c := range map[string]struct {
		self        cluster.Node
		web         cluster.Definition
		unarmed     bool
		then, notes string
	}{
		"in":                {then: "then serves all clients", notes: alone},
		"out":               {self: cluster.Node{Out: true}, then: "no client until `earshot in`", notes: afterIn},
		"out, with fence":   {self: cluster.Node{Out: true}, web: cluster.Definition{QuorumLoss: cluster.QuorumLossFence}, then: "until `earshot in`"},
		"not armed":         {unarmed: true, then: "then serves all clients"},
		"not among `nodes`": {web: cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive, Nodes: []string{"n2"}}},
		"a witness":         {self: cluster.Node{Witness: true}, then: "a witness serves no clients"},
	} {
		if c.web.QuorumLoss == "" {
			c.web.QuorumLoss = cluster.QuorumLossLastNode
		}
		r := &raftstore.Recovery{Armed: !c.unarmed, State: &cluster.State{
			Nodes: map[string]cluster.Node{"n1": c.self, "n2": {}}, Services: map[string]cluster.Service{"web": {Definition: c.web}},
		}}
		var plan, notes strings.Builder
		describeRecovery(&plan, config.Config{Node: "n1"}, r, "backup")
		noteClaimable(&notes, r, "n1")
		if !strings.Contains(plan.String(), c.then) || !strings.HasSuffix(notes.String(), c.notes) || c.notes == "" && notes.Len() > 0 {
			t.Errorf("%s:\n%s%s", name, &plan, &notes)
		}
	}
}
