package status

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestTheStatusSaysWhyALastNodeDoesNotTakeOver(t *testing.T) {
	st := &cluster.State{
		Nodes:    map[string]cluster.Node{"a": {}, "b": {Out: true}, "c": {}},
		Services: map[string]cluster.Service{"web": {Definition: cluster.Definition{QuorumLoss: cluster.QuorumLossLastNode}}},
	}
	lost := trouble(api.NoQuorum, "earshot recover", "2 of 3 voters are missing")
	if got := withoutClaim(lost, st, "a", true); strings.Contains(got.Next, "recover") || len(got.Why) != 2 {
		t.Errorf("an isolated node: %+v", got)
	}
	if got := withoutClaim(lost, st, "b", false); !strings.Contains(strings.Join(got.Why, " "), "is out") {
		t.Errorf("one that is out: %+v", got)
	}
	if got := withoutClaim(lost, st, "a", false); got.Next != lost.Next || len(got.Why) != 1 {
		t.Errorf("any other: %+v", got)
	}
}
