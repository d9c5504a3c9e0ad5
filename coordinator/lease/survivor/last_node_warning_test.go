package survivor

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestOnlyANodeThatStaysUnarmedWarnsS7(t *testing.T) {
	var u unarmedTimer
	now, peer := time.Now(), []string{"n2"}
	for i, step := range []struct {
		awaited  []string
		warnings int
	}{
		{awaited: peer, warnings: 0},
		{awaited: peer, warnings: 1},
		{awaited: nil, warnings: 0},
		{awaited: peer, warnings: 0},
	} {
		now = now.Add(20 * time.Second)
		assert.Len(t, u.warnings(now, time.Second, step.awaited), step.warnings, "step %d", i)
	}
}

// unheardPeers are those that the node's warning names.
func unheardPeers(a *fakeAgent) any {
	for _, warning := range a.s.UnarmedWarnings(a.State()) {
		names, _, _ := strings.Cut(strings.TrimPrefix(warning.Text, "it gets no heartbeats from "), " on ")
		return names
	}
	return "none"
}

func TestUnarmedWarningNamesUnheardPeersS7(t *testing.T) {
	notReady := func(n *cluster.Node) { n.NotReady = map[string]string{"web": "its check fails"} }
	cIsSilent := do(threeNodes, peerServes("b"), unarmed)
	g := newGoldenTest(t, "peers in UnarmedWarnings")
	g.run("a peer is silent", cIsSilent, wait(6100*ms), assertAt("peers in UnarmedWarnings = c", queryInterval+20*L))
	g.run("it has no Neighbours", minimalConfig, cIsSilent, wait(6100*ms))
	g.run("the node is armed", threeNodes, peerServes("b"), wait(6100*ms))
	g.run("the peer restarts", cIsSilent, nodeIs("c", restarting), wait(6100*ms))
	g.run("it serves nothing shared", cIsSilent, nodeIs("c", notReady), wait(6100*ms))
	g.run("the node may not serve", cIsSilent, serviceIs("web", func(v *cluster.Service) { v.Nodes = []string{"b", "c"} }), wait(6100*ms))
	g.run("no service has last_node", cIsSilent, serviceIs("web", surviving), wait(6100*ms))
	g.run("the node is one of two", serviceIs("web", lastNodeServes), unarmed, wait(6100*ms))
	g.run("it is one of a pair", pairAndThirdNode, unarmed, wait(6100*ms))
	g.run("it was forgotten", cIsSilent, editsState(func(st *cluster.State) { delete(st.Nodes, "a") }), wait(6100*ms))
}
