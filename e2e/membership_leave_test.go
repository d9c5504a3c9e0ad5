package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// leave runs `earshot leave` on a node.
func leave(t *testing.T, n *lab.Node) {
	t.Helper()
	t.Log(command(t, n, "leave", "--yes", "--config", n.ConfigFile()))
}

// hasLeft demands that nothing is left of a node, on its machine and in the cluster of the others.
func hasLeft(t *testing.T, n *lab.Node, others ...*lab.Node) {
	t.Helper()
	lab.Eventually(t, moveLimit, "the cluster goes on without "+n.Name, func() error {
		if n.Running() {
			return errors.New("its agent runs")
		}
		for _, other := range others {
			s, err := statusOf(other)
			if err != nil {
				return err
			}
			if !s.Cluster.Quorum || len(s.Nodes) != len(others) || len(s.Warnings) > 0 {
				return fmt.Errorf("%s says %+v", other.Name, s)
			}
		}
		return nil
	})
	if tables, err := n.Tables(); err != nil || len(tables) > 0 {
		t.Errorf("the kernel of %s has the tables %v, %v", n.Name, tables, err)
	}
	if _, err := os.Stat(n.Path("data/raft.db")); err == nil {
		t.Errorf("%s has its state", n.Name)
	}
}

// The leader of two nodes, which has the only vote, leaves. Its unit does not bring it back, but `join` does.
func TestLeaveAndJoinAgain(t *testing.T) {
	t.Parallel()
	l, n1, n2 := newMachines(t)
	serveOn(t, l.Nodes...)
	first := n1.sh("earshot init " + serviceAddr.String() + " 80")
	if again := n1.sh("earshot init " + serviceAddr.String() + " 80"); nextCommand(t, again)[2] != nextCommand(t, first)[2] {
		t.Error("the same command has opened another invitation")
	}
	if text, code := n1.try("earshot leave --yes"); code != failed || !strings.Contains(text, "it is the last node") {
		t.Errorf("the last node: status %d\n%s", code, text)
	}
	n2.join(first)
	awaitShares(t, "both serve", n1, n2)
	question, code := n1.try("earshot leave")
	if code == 0 || !strings.Contains(question, "--yes") {
		t.Fatalf("leave does not ask first: status %d\n%s", code, question)
	}
	testenv.Contains(t, n1.sh("earshot leave --yes"), "disabled earshot.service", "earshot key rotate")
	assert.Equal(t, "nothing to remove\n", n1.sh("earshot flush"), "left in the kernel")
	if text, code := n1.try("earshot agent"); code != 2 || !strings.Contains(text, "has left its cluster") {
		t.Errorf("the agent of a node that has left: status %d\n%s", code, text)
	}
	n1.sh("earshot leave --yes")
	lab.Eventually(t, moveLimit, "n2 is the whole cluster", func() error { _, err := settledKey(n2.Node); return err })
	n2.sh("earshot key rotate --yes")
	n1.join(n2.sh("earshot invite"))
	awaitShares(t, "both serve again", n1, n2)
	assert.Equal(t, n2.sh("earshot key show"), n1.file("/etc/earshot/key"), "the invitation has not given the rotated key")
}

// A cluster shrinks to one node, each time by its leader, and no request fails. A node that has left cannot
// return with the key from before a rotation.
func TestLeaveUnderLoad(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	l := newLab(t, lab.Options{Nodes: 5, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	witness := l.Nodes[4]
	rest := l.Nodes[:4]
	witness.Config.Role, witness.Config.Services = "witness", nil
	require.NoError(t, l.StartAll())
	lab.Eventually(t, formLimit, "five voters", func() error {
		s, err := statusOf(witness)
		if err == nil && !s.node(witness.Name).Voter {
			err = errors.New("the witness has no vote")
		}
		return err
	})
	for _, n := range rest {
		shareBecomes(t, witness, n.Name, func(own int) bool { return own == 256 })
	}
	w, news := watch(t, l), generate(t, l, newConnections(l))
	leave(t, witness)
	hasLeft(t, witness, rest...)
	var gone *lab.Node
	for len(rest) > 1 {
		gone = l.Node(ask(t, rest[0]).Cluster.Leader)
		rest = allBut(rest, gone)
		before := len(gone.Log())
		leave(t, gone)
		if said := gone.Log()[before:]; strings.Contains(said, "no_quorum") || strings.Contains(said, "lease lost") {
			t.Errorf("%s raises a false alarm:\n%s", gone.Name, said)
		}
		hasLeft(t, gone, rest...)
	}
	rotateKey(t, rest[0])
	gone.Config.Peers = []string{rest[0].Address()}
	require.NoError(t, gone.Wipe())
	endsSaying(t, gone, "another cluster key")
	noFailure(t, "new connections", finish(t, "new connections", news))
	answeredOnce(t, w, load.TCP)
}

func allBut(nodes []*lab.Node, one *lab.Node) (others []*lab.Node) {
	for _, n := range nodes {
		if n != one {
			others = append(others, n)
		}
	}
	return others
}

// With a dead voter, the third node would be without a quorum. With two, there is none.
func TestLeaveIsRefusedWithoutASafeQuorum(t *testing.T) {
	longTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1 := l.Nodes[0]
	refused := func(words string) {
		t.Helper()
		if text := refusedCommand(t, n1, "leave", "--yes", "--config", n1.ConfigFile()); !strings.Contains(text, words) {
			t.Errorf("the refusal lacks %q:\n%s", words, text)
		}
	}
	require.NoError(t, l.Nodes[2].Kill())
	becomes(t, moveLimit, n1, "n3 has failed", func(s status) error {
		if s.node("n3").State != "failed" {
			return errors.New("not yet")
		}
		return nil
	})
	refused("would lose its quorum without n3")
	require.NoError(t, l.Nodes[1].Kill())
	becomes(t, moveLimit, n1, "no quorum", func(s status) error {
		if s.Cluster.Quorum {
			return errors.New("not yet")
		}
		return nil
	})
	refused("not part of a cluster with a quorum")
	require.NoError(t, l.Nodes[1].Start())
	require.NoError(t, l.Nodes[2].Start())
	whole(t, l, 2*formLimit)
}

// The command is killed at a random moment, and half the time the agent with it. Then it is run again.
func TestInterruptedLeave(t *testing.T) {
	longTest(t)
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			l := newCluster(t, lab.Options{Nodes: nodes, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
			for round := range 15 {
				n := l.Nodes[rand.IntN(nodes)]
				args := []string{"leave", "--yes", "--config", n.ConfigFile()}
				first := beginCommand(t, n, args...)
				after, crash := rand.N(2500*time.Millisecond), rand.IntN(2) == 0
				t.Logf("round %d: %s is interrupted after %v; its agent is killed: %v", round, n.Name, after, crash)
				time.Sleep(after)
				_ = first.Kill() // it may have ended
				if crash && n.Running() {
					_ = n.Kill() // as above
					require.NoError(t, n.Start())
				}
				lab.Eventually(t, 2*moveLimit, "the command finishes", func() error { // the agent may be starting
					_, err := n.Command(args...)
					return err
				})
				hasLeft(t, n, allBut(l.Nodes, n)...)
				require.NoError(t, n.Wipe())
				require.NoError(t, n.Start())
				whole(t, l, formLimit)
			}
		})
	}
}
