package raftstore

import (
	"errors"
	"testing"
	"time"

	"earshot/internal/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// recoveredWithoutVoter returns two stopped nodes: one had the only vote, and the cluster was
// recovered on the other one, which the voter may take for dead.
func recoveredWithoutVoter(t *testing.T, dead bool) (voter, survivor *node) {
	t.Helper()
	nodes, voter := newCluster(t, 2)
	survivor = follower(nodes, voter)
	if dead {
		kill(t, voter, survivor.options.Name)
	}
	for _, server := range voter.Servers() {
		if server.ID == survivor.ServerID() {
			if err := voter.Vote(t.Context(), server, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	testenv.Eventually(t, "the last command at the survivor", func() bool { return survivor.State().Index == voter.State().Index })
	voter.stop()
	survivor.stop()
	recoverNode(t, survivor)
	return voter, survivor
}

// The disk of the only voter is a whole cluster by itself. It must not lead beside the recovered one.
func TestTheOnlyVoterAsksWhetherItIsKnown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		voter, survivor := recoveredWithoutVoter(t, false)
		survivor.start()
		testenv.Eventually(t, "the recovered cluster", func() bool { return survivor.Leadership().Self })
		voter.start()
		testenv.Eventually(t, "the old cluster", func() bool { return voter.Leadership().Self })
		everyone := func(cluster.Node) bool { return true }
		testenv.Eventually(t, "the survivor's word at the old voter", func() bool {
			return errors.Is(voter.askForgotten(t.Context(), everyone), ErrForgotten)
		})
		if err := survivor.askForgotten(t.Context(), everyone); err != nil {
			t.Errorf("the survivor is told: %v", err)
		}
	})
}

// The only voter was first. It learns of the recovered cluster when that is back.
func TestTheOnlyVoterHearsOfARecoveryLater(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		voter, survivor := recoveredWithoutVoter(t, true)
		voter.start()
		testenv.Eventually(t, "the old cluster", func() bool { return voter.Leadership().Self })
		if err := voter.ConfirmVote(t.Context()); err != nil {
			t.Errorf("alone, it is told: %v", err)
		}
		survivor.start()
		if err := voter.wait(); !errors.Is(err, ErrForgotten) {
			t.Errorf("the old voter ends: %v", err)
		}
		if !survivor.Leadership().Self {
			t.Error("the survivor does not lead")
		}
	})
}

// Nobody else can lead, so a server with the only vote waits for no leader. Here that would take half an hour.
func TestTheOnlyVoterLeadsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t))
		n.options.Lease = time.Hour
		for range 2 { // a new cluster, and one that is on the disk
			n.start()
			testenv.Eventually(t, "a leader", func() bool { return n.Leadership().Self })
			n.stop()
		}
	})
}
