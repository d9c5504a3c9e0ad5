package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// These tests have no rule in their names, so that make mutants leaves their whole clusters out.

// image copies the data directory of a stopped node.
func (n *node) image() string {
	n.t.Helper()
	dir := filepath.Join(n.t.TempDir(), "image")
	require.NoError(n.t, os.CopyFS(dir, os.DirFS(n.options.DataDir)))
	return dir
}

// endsWith waits for the end of Run.
func (n *node) endsWith(want error) *node {
	n.t.Helper()
	if err := n.wait(); !errors.Is(err, want) {
		n.t.Fatalf("%s ends with %v, want %v", n.options.Name, err, want)
	}
	n.stop()
	return n
}

func (n *node) awaitLead() {
	n.t.Helper()
	testenv.Eventually(n.t, n.options.Name+" leads", func() bool { return n.Leadership().Self })
}

// usualCluster has the votes that agents would give: of two nodes, only the first has one.
func usualCluster(t *testing.T, size int) []*node {
	t.Helper()
	nodes, leader := newCluster(t, size)
	if size != 2 {
		return nodes
	}
	other := follower(nodes, leader)
	require.NoError(t, leader.Vote(t.Context(), cluster.Server{ID: other.ServerID(), Addr: other.addr(), Voter: true}, false))
	commitOn(t, leader, nodes, cluster.Command{NoOp: &cluster.NoOp{}})
	return []*node{leader, other}
}

func leaderOf(t *testing.T, nodes []*node) (leader *node) {
	t.Helper()
	testenv.Eventually(t, "a leader", func() bool {
		for _, n := range nodes {
			if n.Leadership().Self && n.State().Index == n.LastCommand() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

func stopAll(nodes []*node) {
	for _, n := range nodes {
		n.stop()
	}
}

func startAll(nodes []*node) {
	for _, n := range nodes {
		n.start()
	}
}

// commitOn has all these nodes apply some commands.
func commitOn(t *testing.T, leader *node, nodes []*node, commands ...cluster.Command) {
	t.Helper()
	for _, c := range commands {
		index, err := leader.Propose(t.Context(), c)
		require.NoError(t, err)
		for _, n := range nodes {
			testenv.Eventually(t, "the command", func() bool { return n.State().Index >= index })
		}
	}
}

func takeOut(name string) cluster.Command {
	return cluster.Command{SetOut: &cluster.SetOut{Node: name, Out: true}}
}

func TestLostNodesRejoinTheRecoveredClusterP39(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for _, lostFirst := range []bool{false, true} {
			t.Run(fmt.Sprint(size, lostFirst), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					nodes := usualCluster(t, size)
					survivor, lost := nodes[size-1], nodes[:size-1]
					stopAll(nodes)
					recoverNode(t, survivor)
					for _, n := range lost {
						n.options.Peers = nil // with an empty disk it would create a cluster
					}
					if lostFirst {
						startAll(lost)
						testenv.Eventually(t, "the old cluster", func() bool { return lost[0].Leadership().Addr != "" })
					}
					survivor.start().awaitLead()
					if !lostFirst {
						startAll(lost)
					}
					for _, n := range lost {
						n.endsWith(ErrRolledBack)
						kept := copiesIn(n.options.DataDir)
						if len(kept) != 1 {
							t.Fatalf("%s has kept %v", n.options.Name, kept)
						}
						old, err := OpenRecovery(filepath.Join(n.options.DataDir, kept[0]), n.options.Name)
						if err != nil || old.Close() != nil || len(old.Servers) != size {
							t.Fatalf("the copy has %+v: %v", old, err)
						}
					}
					startAll(lost)
					if leader := settle(t, nodes); leader != survivor {
						t.Errorf("%s has deposed the survivor", leader.options.Name)
					}
				})
			})
		}
	}
}

// The node with the newer history has restarted, too, so only its stamps say what is committed.
func TestARolledBackQuorumTakesTheNewerHistoryP39(t *testing.T) {
	for _, size := range []int{2, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := usualCluster(t, size)
				newer, old := nodes[size-1], nodes[:size-1]
				stopAll(nodes)
				images := map[*node]string{}
				for _, n := range old {
					images[n] = n.image()
				}
				startAll(nodes)
				commitOn(t, leaderOf(t, nodes), nodes, takeOut("n1"), cluster.Command{NoOp: &cluster.NoOp{}})
				stopAll(nodes)
				for n, dir := range images {
					n.options.DataDir = dir
				}
				for range 3 { // so that Raft prefers their log
					stopAll(old)
					startAll(old)
					testenv.Eventually(t, "the old history", func() bool { return old[0].State().Index > 0 })
				}
				newer.start()
				for _, n := range old {
					n.endsWith(ErrRolledBack)
				}
				startAll(old)
				leader := leaderOf(t, nodes)
				commitOn(t, leader, nodes, cluster.Command{NoOp: &cluster.NoOp{}})
				assert.True(t, leader.State().Nodes["n1"].Out, "the command is lost")
			})
		})
	}
}

func TestAForgottenNodeStaysOutAfterItsOwnRecoveryP39(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		gone := follower(nodes, leader)
		id := gone.ServerID()
		gone.stop()
		kill(t, leader, gone.options.Name)
		commitOn(t, leader, nil, cluster.Command{Forget: &cluster.Forget{Node: gone.options.Name, Term: leader.Term(), Epoch: leader.State().Epoch}})
		require.NoError(t, leader.Expel(t.Context(), id))
		recoverNode(t, gone)
		gone.start().endsWith(ErrForgotten)
		commitOn(t, leader, nil, takeOut(leader.options.Name))
	})
}

func TestTheVoterFromBeforeAJoinGivesWayP39(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, voter := newCluster(t, 1)
		voter.stop()
		before := voter.image()
		nodes := []*node{voter, newNode(t, voter.options.Key, "n2", freeAddress(t), voter.options.Listen)}
		startAll(nodes)
		settle(t, nodes)
		testenv.Eventually(t, "n2 is a member", func() bool { return nodes[1].disk.record().Joined })
		voter.stop()
		voter.options.DataDir = before
		voter.start().endsWith(ErrRolledBack).start()
		settle(t, nodes)
	})
}

func TestACloneEndsBeforeItsRaftRunsP40(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := usualCluster(t, 2)
		voter := nodes[0]
		voter.stop()
		clone := newNode(t, voter.options.Key, voter.options.Name, freeAddress(t))
		clone.options.DataDir = voter.image()
		voter.start().awaitLead()
		if index := clone.start().endsWith(ErrCopied).State().Index; index > 0 {
			t.Errorf("it has led up to entry %d", index)
		}
	})
}

// The cluster needs the votes of the disks that these images have replaced.
func TestAQuorumFromBeforeTheRecoveryStandsInP41(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := usualCluster(t, 3)
		survivor, lost := nodes[2], nodes[:2]
		stopAll(nodes)
		images := []string{lost[0].image(), lost[1].image()}
		recoverNode(t, survivor)
		survivor.start().awaitLead()
		for _, n := range lost {
			n.start().endsWith(ErrRolledBack).start()
		}
		settle(t, nodes)
		stopAll(lost)
		testenv.Eventually(t, "no quorum", func() bool { return survivor.Leadership().Addr == "" })
		for i, n := range lost {
			n.options.DataDir = images[i]
		}
		startAll(lost)
		for _, n := range lost {
			n.endsWith(ErrRolledBack)
		}
		startAll(lost)
		for _, n := range lost { // or they might elect each other, and replace entries that the survivor has applied
			taken, err := n.disk.snapshots.List()
			if err != nil || taken[0].Index < survivor.raft().CommitIndex() {
				t.Errorf("%s lacks committed entries: %v", n.options.Name, err)
			}
		}
		commitOn(t, leaderOf(t, nodes), nodes, takeOut("n1"))
	})
}

func TestALostNodeWithoutStampsRejoins(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := usualCluster(t, 3)
		stopAll(nodes)
		r, err := OpenRecovery(nodes[0].options.DataDir, "n1")
		require.NoError(t, err)
		var last raft.Log
		err = r.disk.db.GetLog(r.State.Index, &last)
		last.Extensions = nil
		err = errors.Join(err, r.disk.db.StoreLog(&last), r.Close())
		require.NoError(t, err)
		recoverNode(t, nodes[2])
		nodes[2].start().awaitLead()
		nodes[0].start().endsWith(ErrRolledBack)
	})
}

// The leader still sends from where the node was, and has only an older snapshot for what came before.
func TestAFollowerKeepsTheStateThatItHasTaken(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := usualCluster(t, 2)
		leader, n := nodes[0], nodes[1]
		stopAll(nodes)
		recoverNode(t, leader)
		leader.start().awaitLead()
		n.start().endsWith(ErrRolledBack).start()
		testenv.Eventually(t, "the rejoin", n.isKnown)
		n.stop()
		commitOn(t, leader, nil, takeOut("n2"))
		newer, errOwn := leader.ownHistory(true)
		s, err := Open(n.options)
		if err == nil {
			err = errors.Join(errOwn, s.takeState(newer), s.Close())
		}
		require.NoError(t, err)
		n.start()
		commitOn(t, leader, nodes, cluster.Command{NoOp: &cluster.NoOp{}})
		if first, _ := n.logs.FirstIndex(); first <= newer.state.Index {
			t.Errorf("it has gone back from %d to %d", newer.state.Index, first)
		}
	})
}
