package survivor

import (
	"strings"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestOnlyANodeThatStaysUnarmedWarnsS7(t *testing.T) {
	var u unarmedTimer
	now, peer := time.Now(), []string{"n2"}
	for i, step := range []struct {
		awaited []string
		want    int
	}{{peer, 0}, {peer, 1}, {nil, 0}, {peer, 0}} {
		now = now.Add(armsWithin * time.Second)
		got := u.warnings(now, time.Second, step.awaited)
		if len(got) != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
}

// unheardPeers are those that the node's warning names.
func unheardPeers(a *fakeAgent) any {
	for _, warning := range a.s.UnarmedWarnings(a.State()) {
		names, _, _ := strings.Cut(strings.TrimPrefix(warning.Text, "it gets no heartbeats from "), " on ")
		return "[" + names + "]"
	}
	return "[]"
}

func TestUnarmedWarningNamesUnheardPeersS7(t *testing.T) {
	notReady := func(n *cluster.Node) { n.NotReady = map[string]string{"web": "its check fails"} }
	cIsSilent := do(threeNodes, peerServes("b"), unarmed)
	const never = `10 Unheard []`
	stories{
		"a peer is silent":         {do(cIsSilent, wait(6100)), `10 Unheard []; 6010 Unheard [c]`},
		"it has no Neighbours":     {do(minimalConfig, cIsSilent, wait(6100)), `10 Unheard []; 6010 Unheard [b, c]`},
		"the node is armed":        {do(threeNodes, peerServes("b"), wait(6100)), never},
		"the peer restarts":        {do(cIsSilent, nodeIs("c", restarting), wait(6100)), never},
		"it serves nothing shared": {do(cIsSilent, nodeIs("c", notReady), wait(6100)), never},
		"the node may not serve":   {do(cIsSilent, serviceIs("web", func(v *cluster.Service) { v.Nodes = []string{"b", "c"} }), wait(6100)), never},
		"no service has last_node": {do(cIsSilent, serviceIs("web", surviving), wait(6100)), never},
		"the node is one of two":   {do(serviceIs("web", lastNodeServes), unarmed, wait(6100)), never},
		"it is one of a pair":      {do(pairAndThirdNode, unarmed, wait(6100)), never},
		"it was forgotten":         {do(cIsSilent, editsState(func(st *cluster.State) { delete(st.Nodes, "a") }), wait(6100)), never},
	}.check(t, "Unheard")
}
