package raftstore

import (
	"errors"
	"slices"
	"testing"

	"earshot/internal/testenv"
	"earshot/raftstore/cluster"
)

func TestVotesComeAndGo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		other := follower(nodes, leader)
		vote := func() bool {
			for _, s := range leader.Servers() {
				if s.ID == other.ServerID() {
					return s.Voter
				}
			}
			t.Fatal("the server is gone")
			return false
		}
		server := cluster.Server{ID: other.ServerID(), Addr: other.addr()}
		if err := leader.Vote(t.Context(), server, false); err != nil || vote() {
			t.Errorf("take the vote: %v, votes %v", err, vote())
		}
		if err := leader.Vote(t.Context(), server, true); err != nil || !vote() {
			t.Errorf("give the vote: %v, votes %v", err, vote())
		}
		leader.admitting <- struct{}{}
		if err := leader.Vote(t.Context(), server, false); !errors.Is(err, errAdmitting) {
			t.Errorf("while a node is admitted: %v", err)
		}
		<-leader.admitting
		if err := other.Vote(t.Context(), server, false); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("on a follower: %v", err)
		}
	})
}

// A voter was away when another node got its vote. Both must be able to elect a leader without the
// one that knew.
func TestANodeThatMissedAVoteElectsItsOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, leader := newCluster(t, 3)
		var others []*node
		for _, n := range nodes {
			if n != leader {
				others = append(others, n)
			}
		}
		away, voter := others[0], others[1]
		server := cluster.Server{ID: voter.ServerID(), Addr: voter.addr()}
		knowsVote := func(n *node, vote bool) func() bool {
			return func() bool {
				return slices.Contains(n.Servers(), cluster.Server{ID: server.ID, Addr: server.Addr, Voter: vote})
			}
		}
		if err := leader.Vote(t.Context(), server, false); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the lost vote at the other node", knowsVote(away, false))
		away.stop()
		if err := leader.Vote(t.Context(), server, true); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the vote at its owner", knowsVote(voter, true))
		leader.stop()
		away.start()
		testenv.Eventually(t, "a leader", func() bool { return voter.Leadership().Self })
	})
}
