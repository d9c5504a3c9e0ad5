package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func definitionOf(name string, address uint32) cluster.Definition {
	return addService(name, address).Define.Definition
}

// webAnew is the service web with another seed, as a config file gives it to a new cluster.
func webAnew() cluster.Command {
	return cluster.Command{Define: &cluster.Define{Seed: 9, Definition: definitionOf("web", 1)}}
}

// clusterWithWeb has the leader first.
func clusterWithWeb(t *testing.T, size int) []*node {
	t.Helper()
	nodes := usualCluster(t, size)
	first := slices.Index(nodes, leaderOf(t, nodes))
	nodes[0], nodes[first] = nodes[first], nodes[0]
	commitOn(t, nodes[0], nodes, addService("web", 1), takeOut(nodes[1].options.Name))
	return nodes
}

// reinstall leaves the node stopped. Its config has the service web, and names no other node.
func (n *node) reinstall() *node {
	n.t.Helper()
	n.stop()
	require.NoError(n.t, os.RemoveAll(n.options.DataDir))
	n.options.Peers, n.agent.file = []string{n.options.Listen}, []cluster.Definition{definitionOf("web", 1)}
	return n
}

// keepCalling has each leader commit, as an agent does while a node is silent.
func keepCalling(t *testing.T, nodes []*node) {
	t.Helper()
	for range 10 {
		for _, n := range nodes {
			_, _ = n.Propose(t.Context(), cluster.Command{NoOp: &cluster.NoOp{}}) // only a leader can
		}
		time.Sleep(testLease / 4)
	}
}

// assertFormerState demands that all nodes are one cluster with the state of clusterWithWeb.
func assertFormerState(t *testing.T, nodes []*node) {
	t.Helper()
	staysUp(t, nodes...)
	for _, n := range nodes {
		st := n.State()
		if !n.isKnown() || st.Services["web"].Seed != 1 || !st.Nodes[nodes[1].options.Name].Out {
			t.Errorf("%s is no member, or has the state %+v", n.options.Name, st)
		}
		n.assertLosses("")
	}
}

func onEachMember(t *testing.T, test func(t *testing.T, nodes []*node, n *node, others []*node)) {
	for _, m := range []struct{ size, node int }{{size: 2, node: 0}, {size: 2, node: 1}, {size: 3, node: 0}, {size: 3, node: 1}} {
		t.Run(fmt.Sprintf("node %d of %d", m.node+1, m.size), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := clusterWithWeb(t, m.size)
				test(t, nodes, nodes[m.node], slices.Delete(slices.Clone(nodes), m.node, m.node+1))
			})
		})
	}
}

func TestAReinstalledNodeCreatesNoCluster(t *testing.T) {
	onEachMember(t, func(t *testing.T, nodes []*node, n *node, others []*node) {
		hadOnlyVote := n.votesAlone()
		n.reinstall()
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		defer log.Close()
		n.options.Log = slog.New(slog.NewTextHandler(log, nil))
		keepCalling(t, others)
		n.start()
		keepCalling(t, others)
		assert.NotContains(t, string(readFile(t, log.Name())), "created a cluster")
		if hadOnlyVote {
			n.endsWith(ErrRolledBack).start()
		}
		assertFormerState(t, nodes)
	})
}

// The others are off at first, so the node creates a cluster. That gets the higher index.
func TestAReinstalledNodeGivesItsClusterUp(t *testing.T) {
	onEachMember(t, func(t *testing.T, nodes []*node, n *node, others []*node) {
		stopAll(nodes)
		settle(t, []*node{n.reinstall().start()})
		commitOn(t, n, nil, append(noOps(50), webAnew())...)
		startAll(others)
		n.endsWith(ErrRolledBack).start()
		assertFormerState(t, nodes)
	})
}

// No agent ends, although the new cluster does not know the nodes that ask it for a leader.
func TestANewClusterWithAServiceOfItsOwnStaysApart(t *testing.T) {
	onEachMember(t, func(t *testing.T, nodes []*node, n *node, others []*node) {
		n.reinstall().agent.file = []cluster.Definition{definitionOf("new", 2)}
		n.start()
		keepCalling(t, others)
		staysUp(t, nodes...)
		if !n.Leadership().Self || len(n.State().Nodes) != 1 {
			t.Errorf("it has no cluster of its own: %+v", n.State())
		}
	})
}

// One of three nodes cannot admit anybody, and the reinstalled node must not take the vote of its former disk (P9).
func TestAReinstalledNodeAndAClusterWithoutAQuorum(t *testing.T) {
	for _, hasCluster := range []bool{false, true} {
		t.Run(fmt.Sprint(hasCluster), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := clusterWithWeb(t, 3)
				stopAll(nodes)
				n := nodes[0].reinstall()
				if hasCluster {
					settle(t, []*node{n.start()})
				}
				nodes[1].start()
				if !hasCluster {
					n.start()
				}
				staysUp(t, nodes[:2]...)
				if n.Leadership().Self != hasCluster || nodes[1].Leadership().Addr != "" {
					t.Errorf("the leaders are %+v and %+v", n.Leadership(), nodes[1].Leadership())
				}
				nodes[2].start()
				if hasCluster {
					n.endsWith(ErrRolledBack).start()
				}
				assertFormerState(t, nodes)
			})
		})
	}
}

func TestAnotherClusterForgetsNobody(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := clusterWithWeb(t, 2)
		anew, old := nodes[0].reinstall(), nodes[1]
		anew.agent.file = []cluster.Definition{definitionOf("new", 2)}
		settle(t, []*node{anew.start()})
		err := old.sendJoin(t.Context(), anew.addr(), old.ownJoin(), false)
		if err == nil || isRefusal(err) {
			t.Errorf("the new cluster replies: %v", err)
		}
		anew.histories.looks.Store(old.addr(), lastLook{until: time.Now().Add(time.Hour)}) // so it refuses
		staysUp(t, nodes...)
	})
}

// With last_node it would claim beside the new cluster.
func TestANodeThatReturnsToMembersOfANewClusterEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := clusterWithWeb(t, 3)
		old, anew := nodes[2], nodes[:2]
		old.stop()
		for _, n := range anew {
			n.reinstall().options.Peers = []string{anew[0].options.Listen, anew[1].options.Listen}
		}
		settle(t, []*node{anew[0].start(), anew[1].start()})
		if err := old.start().wait(); !errors.Is(err, ErrForgotten) {
			t.Errorf("the old node ends with %v", err)
		}
	})
}

func TestALoneNodeAsksItsCallerP39(t *testing.T) {
	const named = "127.0.0.3:7440"
	for name, c := range map[string]struct {
		nodes int
		serve func(*Store, http.ResponseWriter, *http.Request)
		body  string
		asked []string
	}{
		"it names its address":  {nodes: 1, serve: (*Store).serveLog, body: `{"listen":"` + named + `"}`, asked: []string{named}},
		"it asks to compare":    {nodes: 1, serve: (*Store).serveCompare, body: `{"address":"` + named + `"}`, asked: []string{named}},
		"it is the node itself": {nodes: 1, serve: (*Store).serveLog, body: `{"listen":"OWN"}`},
		"it fetches the state":  {nodes: 1, serve: (*Store).serveLog, body: `{"with_state":true}`},
		"the node has a peer":   {nodes: 2, serve: (*Store).serveLog, body: `{"listen":"` + named + `"}`},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := usualCluster(t, c.nodes)[0]
				n.histories.looks.Clear()
				body := strings.Replace(c.body, "OWN", n.addr(), 1)
				c.serve(n.Store, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))

				var asked []string
				for address := range n.histories.looks.Range {
					asked = append(asked, fmt.Sprint(address))
				}
				assert.Equal(t, c.asked, asked)
			})
		})
	}
}

func TestOnlyANodeThatMayBeReinstalledWaitsForACall(t *testing.T) {
	for name, c := range map[string]struct {
		file          []cluster.Definition
		byInit, waits bool
	}{
		"a config by hand": {file: []cluster.Definition{definitionOf("web", 1)}, waits: true},
		"no service":       {waits: false},
		"init":             {file: []cluster.Definition{definitionOf("web", 1)}, byInit: true, waits: false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := testCluster(t, 1)[0]
				n.agent.file, n.options.JoinOnly = c.file, c.byInit
				err := errors.Join(os.Mkdir(n.options.DataDir, 0o700), os.WriteFile(n.options.DataDir+"/"+LeaveToForm, nil, 0o600))
				require.NoError(t, err)
				n.start()
				testenv.Eventually(t, "a cluster", n.logs.used.Load)
				waited := time.Since(n.began) > time.Second
				assert.Equal(t, c.waits, waited, "it has waited")
			})
		})
	}
}

// stateAfter has the nodes a and b.
func stateAfter(t *testing.T, commands ...cluster.Command) *cluster.State {
	t.Helper()
	st := historyOf("a", "a", "ab").state
	for _, c := range commands {
		var err error
		st, err = st.Apply(st.Index+1, 1, c)
		require.NoError(t, err)
	}
	return st
}

func TestAddsToFindsChangesOfANewClusterP39(t *testing.T) {
	web, other := definitionOf("web", 1), definitionOf("web", 1)
	other.Drain = time.Hour
	moved := web
	moved.Address = netip.MustParsePrefix("192.0.2.7/24")
	change := func(to *cluster.Definition) cluster.Command {
		return cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "web", Was: &web, Definition: to}}}}
	}
	withWeb := func(commands ...cluster.Command) *cluster.State {
		return stateAfter(t, append([]cluster.Command{webAnew()}, commands...)...)
	}
	pin := cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: "a"}}
	renamed := webAnew()
	renamed.Define.Definition.Name = "www"
	file := []cluster.Definition{web}
	for name, c := range map[string]struct {
		former, fresh *cluster.State
		file          []cluster.Definition
		want          bool
	}{
		"nothing yet":                      {former: withWeb(), fresh: stateAfter(t), file: file, want: false},
		"the same service":                 {former: withWeb(), fresh: withWeb(), want: false},
		"the former cluster changed it":    {former: withWeb(change(&other)), fresh: withWeb(), file: file, want: false},
		"the former cluster removed it":    {former: withWeb(change(nil)), fresh: withWeb(), file: file, want: false},
		"both removed it":                  {former: withWeb(change(nil)), fresh: withWeb(change(nil)), file: file, want: false},
		"the node is out in both":          {former: withWeb(takeOut("a")), fresh: withWeb(takeOut("a")), file: file, want: false},
		"another service in the file":      {former: withWeb(), fresh: stateAfter(t), file: []cluster.Definition{definitionOf("new", 2)}, want: true},
		"another address in the file":      {former: withWeb(), fresh: stateAfter(t), file: []cluster.Definition{moved}, want: true},
		"another service by a command":     {former: withWeb(), fresh: withWeb(addService("new", 2)), file: file, want: true},
		"the service under another name":   {former: withWeb(), fresh: stateAfter(t, renamed), file: file, want: true},
		"a setting":                        {former: withWeb(), fresh: withWeb(change(&other)), file: file, want: true},
		"a service with other settings":    {former: withWeb(change(&other)), fresh: withWeb(), want: true},
		"the new cluster removed it":       {former: withWeb(), fresh: withWeb(change(nil)), file: file, want: true},
		"a pin":                            {former: withWeb(), fresh: withWeb(pin), file: file, want: true},
		"the node is out in the new state": {former: withWeb(), fresh: withWeb(takeOut("a")), file: file, want: true},
	} {
		if addsTo(c.former, c.fresh, c.file) != c.want {
			t.Errorf("%s: it counts as its own: %v", name, !c.want)
		}
	}
}

func TestWhichClusterAwaitsAReinstalledNodeP39(t *testing.T) {
	pair := historyOf("b", "a", "ab").leaderless()
	pair.Servers = configuration("ab")
	pair.Servers.Servers[1].Suffrage = raft.Nonvoter
	if !pair.hasNodeAt("a", "a") || pair.hasNodeAt("a", "elsewhere") || pair.hasNodeAt("b", "b") || historyOf("b", "a", "a").hasNodeAt("a", "a") {
		t.Error("the name and the address do not decide")
	}
	led, moreNodes, moreServers := pair, pair, pair
	led.Leaderless = false
	moreNodes.state = historyOf("b", "a", "abc").state
	moreServers.Servers.Servers = append(slices.Clone(pair.Servers.Servers), raft.Server{ID: "c", Suffrage: raft.Nonvoter})
	assert.True(t, pair.isPairWithVoteOf("a"))
	assert.False(t, pair.isPairWithVoteOf("b"))
	for name, h := range map[string]history{"a leader": led, "a third node": moreNodes, "a third server": moreServers} {
		assert.False(t, h.isPairWithVoteOf("a"), "the node takes its former vote despite %s", name)
	}
}

func TestAReinstalledVoterTakesNoRoleWithDataP39(t *testing.T) {
	for _, c := range []struct {
		roleBy, quorumLoss string
		want               bool
	}{
		{roleBy: cluster.RoleByDatabase, quorumLoss: cluster.QuorumLossSurvive, want: true},
		{roleBy: cluster.RoleByHook, quorumLoss: cluster.QuorumLossFence, want: true},
		{roleBy: cluster.RoleByHook, quorumLoss: cluster.QuorumLossSurvive, want: false},
		{roleBy: cluster.RoleByEarshot, quorumLoss: cluster.QuorumLossFence, want: false},
	} {
		db := addService("db", 2)
		d := &db.Define.Definition
		d.Active, d.Buckets, d.RoleBy, d.QuorumLoss = cluster.ActiveOne, 1, c.roleBy, c.quorumLoss
		d.MACMode, d.OnFail, d.Fallback = cluster.MACModeUnicast, cluster.OnFailCut, cluster.FallbackRefuse
		st := stateAfter(t, db)
		st, err := st.Apply(st.Index+1, 1, cluster.Command{SetRole: &cluster.SetRole{Service: "db", Epoch: st.Epoch, Active: "a"}})
		if err != nil || keepsDataRole(st, "a") != c.want || keepsDataRole(st, "b") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
