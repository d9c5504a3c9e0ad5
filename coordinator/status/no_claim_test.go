package status

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// fakeIsolation says whether the node is isolated.
type fakeIsolation bool

func (i fakeIsolation) Isolated() bool { return bool(i) }

func TestTheStatusSaysWhyANodeDoesNotTakeOver(t *testing.T) {
	lost := trouble(api.NoQuorum, "start them", "2 of 3 voters are missing")
	lost.offersRecover = true
	for name, c := range map[string]struct {
		node, quorumLoss   string
		isolated, peersRun bool
		why, next          string
	}{
		"isolated": {node: "a", quorumLoss: cluster.QuorumLossLastNode, isolated: true, why: "is isolated",
			next: "repair the network between the nodes, and look for port isolation on the switch"},
		"out":              {node: "b", quorumLoss: cluster.QuorumLossLastNode, why: "is out", next: inLetsItServe + "; then start them"},
		"out beside peers": {node: "b", quorumLoss: cluster.QuorumLossLastNode, peersRun: true, why: "is out", next: "start them" + orRecover},
		"out with fence":   {node: "b", quorumLoss: cluster.QuorumLossFence, why: "only after `earshot in`", next: "start them" + orRecover},
		"any other":        {node: "a", quorumLoss: cluster.QuorumLossLastNode, why: "are missing", next: "start them" + orRecover},
	} {
		st := &cluster.State{
			Nodes:    map[string]cluster.Node{"a": {}, "b": {Out: true}, "c": {}},
			Services: map[string]cluster.Service{"web": {Definition: cluster.Definition{QuorumLoss: c.quorumLoss}}},
		}
		r := Reporter{Name: c.node, Node: &slowNode{}, Store: idleStore{st}, Survivor: fakeIsolation(c.isolated)}
		got := r.withoutClaim(lost, c.peersRun)
		if got.OthersMayServe != (c.isolated || c.peersRun) || got.Next != c.next || !strings.Contains(got.Why[len(got.Why)-1], c.why) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOutageStatusSuggestsEarshotInIfThatHelps(t *testing.T) {
	ill := func(node string) cluster.Command {
		return cluster.Command{SetReadiness: &cluster.SetReadiness{Node: node, NotReady: map[string]string{"web": "refused"}}}
	}
	for name, c := range map[string]struct {
		ill, dead []string
		named     bool
	}{
		"the other one is dead": {dead: []string{"b"}, named: true},
		"the other one is ill":  {ill: []string{"b"}, named: true},
		"both are ill":          {ill: []string{"a", "b"}},
		"both are dead":         {dead: []string{"a", "b"}},
	} {
		h := coordtest.NewHistory(t)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Replan()
		h.Join("a", 1)
		h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}})
		for _, node := range c.ill {
			h.Must(ill(node))
		}
		for _, node := range c.dead {
			h.State = h.State.WithFailed(node)
		}
		said := warning.Texts(serviceWarnings(h.State, byLeader))
		if len(said) != 1 || strings.HasSuffix(said[0], "a is out, and serves after `earshot in a`") != c.named {
			t.Errorf("%s: %q", name, said)
		}
	}
}
