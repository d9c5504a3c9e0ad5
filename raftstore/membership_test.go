package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// newCluster starts nodes and waits until they agree.
func newCluster(t *testing.T, count int) (nodes []*node, leader *node) {
	nodes = testCluster(t, count)
	for _, n := range nodes {
		n.start()
	}
	return nodes, settle(t, nodes)
}

// follower returns a node that does not lead.
func follower(nodes []*node, leader *node) *node {
	for _, n := range nodes {
		if n != leader {
			return n
		}
	}
	return nil
}

func TestFormingWaitsForAllPeers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := testCluster(t, 3)
		for _, i := range []int{2, 0} {
			nodes[i].start()
			testenv.Eventually(t, "a node that waits", func() bool { return strings.Contains(nodes[i].Outlook(t.Context()).Waits, nodes[1].options.Listen) })
		}
		for _, i := range []int{2, 0} {
			if self := nodes[i].ownInfo(); self.Member || self.Promise != (promise{}) {
				t.Errorf("%s acts without n2: %+v", self.Name, self)
			}
		}
		nodes[1].start()
		settle(t, nodes)
	})
}

// A node may crash at any time, also between its promise and the cluster. One cluster must form.
func TestFormingThroughCrashes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := testCluster(t, 3)
		for _, n := range nodes {
			n.start()
		}
		for round := range 6 {
			time.Sleep(time.Duration(round*60) * time.Millisecond) // the schedule of the crashes
			n := nodes[round%3]
			n.stop()
			n.start()
		}
		settle(t, nodes)
	})
}

// A crash may leave the term of a new cluster, and no log. raft.BootstrapCluster would refuse
// forever.
func TestFormingAfterACrashWithinBootstrap(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t))
		s, err := Open(n.options)
		require.NoError(t, err)
		require.NoError(t, errors.Join(s.disk.db.SetUint64(keyCurrentTerm, 1), s.Close()))
		settle(t, []*node{n.start()})
	})
}

func TestANewNodeJoinsThroughAnyMember(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 2)
		for i := range 4 {
			name := fmt.Sprint("new", i)
			// One that nobody lists, and that lists one that is no leader.
			n := newNode(t, leader.options.Key, name, freeAddress(t), follower(nodes, leader).options.Listen).start()
			nodes = append(nodes, n)
			leader = settle(t, nodes)
		}
		count := 0
		for _, s := range leader.Servers() {
			if s.Voter {
				count++
			}
		}
		if count != cluster.MaxVoters {
			t.Errorf("%d voters of %d", count, len(nodes))
		}
	})
}

func TestAMemberComesBackAsItIs(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	index, err := leader.Propose(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "n1", Out: true}})
	require.NoError(t, err)
	for _, n := range nodes {
		n.stop()
	}
	moved := nodes[0]
	moved.options.Listen, moved.options.Weight, moved.options.Peers = freeAddress(t), 5, nil
	nodes[1].options.Weight = 7
	for _, n := range nodes {
		n.start()
	}
	for _, n := range nodes {
		testenv.Eventually(t, "n2's weight", func() bool { return n.State().Nodes["n2"].Weight == 7 })
		testenv.Eventually(t, "n1 as it is now", func() bool {
			got := n.State().Nodes["n1"]
			return got.Listen == moved.addr() && got.Weight == 5 && got.Out
		})
	}
	leader = settle(t, nodes)
	testenv.Eventually(t, "the new address among the servers", func() bool {
		for _, s := range leader.Servers() {
			if s.ID == moved.ServerID() {
				return s.Addr == moved.addr()
			}
		}
		return false
	})
	assert.Greater(t, leader.State().Index, index)
}

// While they are stopped, all nodes may get new addresses. No two could reach each other at the
// addresses that the cluster knows.
func TestAllNodesGetOtherAddresses(t *testing.T) {
	if raceDetector { // updateLastAppended reads the peer's id, which stays the same, without the lock
		t.Skip("hashicorp/raft v1.8.0 has a data race of its own when a follower's address changes")
	}
	inBubble(t, func(t *testing.T) {
		nodes, _ := newCluster(t, 3)
		var addresses []string
		for _, n := range nodes {
			n.stop()
			n.options.Listen = freeAddress(t)
			addresses = append(addresses, n.options.Listen)
		}
		known := nodes[0].options.Peers[0]
		nodes[0].start() // with the old addresses in its config
		testenv.Eventually(t, "the old address", func() bool { return nodes[0].Outlook(t.Context()).Former == known })
		if o := nodes[0].Outlook(t.Context()); o.Listen != addresses[0] || slices.ContainsFunc(o.Contacts, func(c Contact) bool { return c.Address == known }) {
			t.Errorf("it misses itself: %+v", o)
		}
		nodes[0].stop()
		for _, n := range nodes {
			n.options.Peers = addresses
			n.start()
		}
		leader := settle(t, nodes)
		for _, n := range nodes {
			testenv.Eventually(t, "the new address of "+n.options.Name, func() bool {
				return leader.State().Nodes[n.options.Name].Listen == n.options.Listen && slices.ContainsFunc(leader.Servers(),
					func(s cluster.Server) bool { return s.ID == n.ServerID() && s.Addr == n.options.Listen })
			})
		}
	})
}

// A node with an empty disk comes back under its name as a new server. The old disk is not let in
// again (P9).
func TestWipedDiskJoinsAndTheOldDiskIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		wiped := follower(nodes, leader)
		wiped.stop()
		former, id := wiped.options.DataDir, wiped.ServerID()
		wiped.options.DataDir = filepath.Join(t.TempDir(), "new")
		wiped.start()
		testenv.Eventually(t, "the new disk in the state", func() bool {
			return leader.State().Nodes[wiped.options.Name].ServerID == wiped.ServerID()
		})
		settle(t, nodes)
		assert.NotEqual(t, id, wiped.ServerID(), "a new disk has the old id")
		old := newNode(t, leader.options.Key, wiped.options.Name, freeAddress(t), wiped.options.Peers...)
		old.options.DataDir = former
		assert.ErrorIs(t, old.start().wait(), ErrReplaced, "the former disk")
	})
}

// A copied disk has the name, the vote and the log of its node. The machine that runs keeps them
// (P9). A node that has moved is no copy.
func TestACopyOfANodeIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		for _, original := range []*node{follower(nodes, leader), leader} {
			original.stop()
			copied := newNode(t, leader.options.Key, original.options.Name, freeAddress(t), original.options.Peers...)
			copied.copyDisk(original)
			original.start()
			settle(t, nodes)
			if err := copied.start().wait(); !errors.Is(err, ErrCopied) {
				t.Errorf("a copy of %s ends with %v", original.options.Name, err)
			}
			lead := settle(t, nodes)
			if !slices.ContainsFunc(lead.Servers(), func(s cluster.Server) bool { return s.ID == original.ServerID() && s.Addr == original.addr() }) {
				t.Errorf("%s is not where it was: %+v", original.options.Name, lead.Servers())
			}
		}
	})
}

// copyDisk gives a node the data directory of another, which is stopped.
func (n *node) copyDisk(original *node) {
	n.t.Helper()
	require.NoError(n.t, os.CopyFS(n.options.DataDir, os.DirFS(original.options.DataDir)))
}

// Machines may be copies of one on which the agent has run without finding others. With names of
// their own they form one cluster. Of two with the same name, one gives up.
func TestClonesOfAnUnformedNodeFormACluster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := testCluster(t, 3)
		nodes[0].start()
		id := nodes[0].ServerID()
		nodes[0].stop()
		higher := strings.Replace(freeAddress(t), "127.0.0.1", "127.0.0.2", 1)
		namesake := newNode(t, nodes[0].options.Key, nodes[0].options.Name, higher, nodes[0].addr())
		for _, n := range []*node{nodes[1], nodes[2], namesake} {
			n.copyDisk(nodes[0])
		}
		nodes[0].start()
		if err := namesake.start().wait(); !errors.Is(err, ErrCopied) {
			t.Errorf("of two with one name one ends with %v", err)
		}
		nodes[1].start()
		nodes[2].start()
		settle(t, nodes)
		if nodes[0].ServerID() != id || nodes[1].ServerID() == nodes[2].ServerID() {
			t.Errorf("servers %s, %s, %s; the first was %s", nodes[0].ServerID(), nodes[1].ServerID(), nodes[2].ServerID(), id)
		}
	})
}

// A cluster of one node elects its leader at once, on the copy, too.
func TestACopyOfAClusterOfOneIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, original := newCluster(t, 1)
		original.stop()
		copied := newNode(t, original.options.Key, original.options.Name, freeAddress(t))
		copied.copyDisk(original)
		original.start()
		settle(t, nodes)
		if err := copied.start().wait(); !errors.Is(err, ErrCopied) {
			t.Errorf("the copy ends with %v", err)
		}
	})
}

// When Run returns, no goroutine is left, even if there were open proposals.
func TestRunLeavesNoGoroutines(t *testing.T) {
	before := runtime.NumGoroutine()
	nodes, leader := newCluster(t, 3)
	for range 20 {
		go func() { _, _ = leader.Propose(context.Background(), cluster.Command{NoOp: &cluster.NoOp{}}) }()
	}
	for _, n := range nodes {
		n.stop()
	}
	testenv.Eventually(t, "the end of all goroutines", func() bool { return runtime.NumGoroutine() <= before })
}
