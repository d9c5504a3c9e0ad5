package e2e

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A small setup as for CLUSTERIP: two nodes, sourceip, TCP port 80 at one address. `earshot out`
// and `earshot in` replace `echo -1` and `echo +1`.
func TestTwoNodesShareOneAddress(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	first, second := l.Nodes[0], l.Nodes[1]
	w := watch(t, l)
	half := allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort)).Summary().Nodes
	if half[first.Name] < clients/3 || half[second.Name] < clients/3 {
		t.Errorf("not about half each: %v", half)
	}

	command(t, first, "out", "--wait")
	if got := ask(t, second).node(first.Name); got.State != "out" || !got.Alive {
		t.Errorf("after out: %+v", got)
	}
	if alone := allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort)).Summary().Nodes; alone[second.Name] != clients {
		t.Errorf("%s is out: %v", first.Name, alone)
	}

	command(t, second, "in", first.Name)
	// The second half of a node's buckets may come a second after the first.
	shareBecomes(t, second, first.Name, func(own int) bool { return own == 512 })
	again := allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort)).Summary().Nodes
	if again[first.Name] < clients/3 || again[second.Name] < clients/3 {
		t.Errorf("after in: %v", again)
	}
	answeredOnce(t, w, load.TCP)
}

// leaderOf returns the node that leads, and the other one of two.
func leaderOf(t *testing.T, l *lab.Lab) (leader, other *lab.Node) {
	t.Helper()
	leader, other = l.Nodes[0], l.Nodes[1]
	if ask(t, leader).Cluster.Leader != leader.Name {
		leader, other = other, leader
	}
	return leader, other
}

// Of two nodes, each can be restarted and each machine shut down, and no request fails. The node
// without a vote can die: the other one answers its clients.
func TestTwoNodesStandInForEachOther(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	for _, n := range l.Nodes {
		withSystemctl(t, n)
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	singleVote(t, l)
	w := watch(t, l)
	news := generate(t, l, newConnections(l))
	for _, shutdown := range []bool{false, true} {
		for range l.Nodes {
			n, other := leaderOf(t, l)
			wait(t, news)
			if shutdown {
				machineStops(t, n)
			}
			require.NoError(t, n.Stop())
			if s := ask(t, other); s.Cluster.Leader != other.Name || !s.Cluster.Quorum {
				t.Errorf("%s is stopped, and %s sees %+v", n.Name, other.Name, s.Cluster)
			}
			wait(t, news)
			if shutdown {
				require.NoError(t, os.Remove(n.Path("bin/systemctl")))
			}
			require.NoError(t, n.Start())
			t.Logf("%s stopped (shutdown: %v), whole after %v", n.Name, shutdown, whole(t, l, formLimit))
			singleVote(t, l)
		}
	}
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}

	leader, dies := leaderOf(t, l)
	require.NoError(t, dies.Kill())
	becomes(t, moveLimit, leader, leader.Name+" alone", alone(leader))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// singleVote waits until one of two nodes votes.
func singleVote(t *testing.T, l *lab.Lab) {
	t.Helper()
	becomes(t, formLimit, l.Nodes[0], "a single vote", func(s status) error {
		votes := 0
		for _, n := range s.Nodes {
			if n.Voter {
				votes++
			}
		}
		if votes != 1 {
			return errors.New(fmt.Sprint(votes, " votes"))
		}
		return nil
	})
}
