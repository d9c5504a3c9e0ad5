package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

func TestPendingInIsSettledByALaterCommandS24(t *testing.T) {
	out := func(node string) cluster.Command {
		return cluster.Command{SetOut: &cluster.SetOut{Node: node, Out: true}}
	}
	type entry struct {
		index, term uint64
		command     cluster.Command
	}
	for name, c := range map[string]struct {
		log     []entry
		last    uint64
		settled bool
	}{
		"the out that the node knew":   {log: []entry{{5, 2, out("a")}}, last: 5, settled: false},
		"the out of another node":      {log: []entry{{5, 2, out("a")}, {6, 3, out("b")}}, last: 6, settled: false},
		"a command of another kind":    {log: []entry{{5, 2, out("a")}, {6, 3, cluster.Command{NoOp: &cluster.NoOp{}}}}, last: 6, settled: false},
		"a later out":                  {log: []entry{{5, 2, out("a")}, {6, 2, out("a")}, {7, 3, out("b")}}, last: 7, settled: true},
		"a later in":                   {log: []entry{{5, 2, out("a")}, {6, 3, cluster.Command{SetOut: &cluster.SetOut{Node: "a"}}}}, last: 6, settled: true},
		"an out in a replaced end":     {log: []entry{{3, 2, out("b")}, {4, 3, out("a")}, {5, 3, out("b")}}, last: 5, settled: true},
		"a replaced end without one":   {log: []entry{{3, 2, out("a")}, {4, 3, out("b")}}, last: 4, settled: false},
		"a snapshot of known entries":  {log: []entry{{6, 3, out("b")}}, last: 6, settled: false},
		"a snapshot of unknown ones":   {log: []entry{{5, 2, out("a")}, {7, 3, out("b")}}, last: 7, settled: true},
		"nothing but such a snapshot":  {last: 6, settled: true},
		"nothing but the old snapshot": {last: 5, settled: false},
	} {
		log := raft.NewInmemStore()
		for _, e := range c.log {
			data, err := e.command.Encode()
			if err == nil {
				err = log.StoreLog(&raft.Log{Index: e.index, Term: e.term, Type: raft.LogCommand, Data: data})
			}
			require.NoError(t, err)
		}
		assert.Equal(t, c.settled, (pendingIn{Index: 5, Term: 2}).settledBy(log, c.last, "a"), "%s: settled", name)
	}
}

func TestPendingInSurvivesRestartsUntilSettledS24(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		n := follower(nodes, leader)
		name := n.options.Name
		requirePending := func(when string, pending bool) {
			t.Helper()
			require.NoError(t, n.AwaitLeadersLog(t.Context()), when)
			require.Equal(t, pending, n.PendingIn(), when)
		}
		setOut := func(node string, out bool) {
			t.Helper()
			_, err := settle(t, nodes).Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: node, Out: out}})
			require.NoError(t, err)
		}
		restart := func() {
			n.stop()
			n.start()
			settle(t, nodes)
		}
		setOut(name, true)
		requirePending("at first", false)
		require.NoError(t, n.SetPendingIn())
		requirePending("after the command", true)
		setOut(leader.options.Name, false)
		restart()
		requirePending("after a restart", true)
		setOut(name, true)
		requirePending("after another out", false)
		restart()
		requirePending("after the next restart", false)
	})
}

func TestARecoveryKeepsAPendingInS24(t *testing.T) {
	inBubble(t, func(t *testing.T) { recoversOut(t, true) })
}

func TestARecoveryLeavesANodeOutS24(t *testing.T) {
	inBubble(t, func(t *testing.T) { recoversOut(t, false) })
}

func recoversOut(t *testing.T, pending bool) {
	nodes, leader := newCluster(t, 3)
	name := leader.options.Name
	_, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: name, Out: true}})
	if err == nil && pending {
		err = leader.SetPendingIn()
	}
	if err == nil {
		err = leader.SetArmed(pending)
	}
	require.NoError(t, err)
	for _, n := range nodes {
		n.stop()
	}
	r, err := OpenRecovery(leader.options.DataDir, name)
	require.NoError(t, err)
	defer r.Close()
	if out := r.State.Nodes[name].Out; out == pending || r.Armed != pending {
		t.Errorf("pending and armed: %v; it is out: %v, and armed: %v", pending, out, r.Armed)
	}
}
