package raftstore

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func TestVotesComeAndGoP38(t *testing.T) {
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
		assert.ErrorIs(t, leader.Vote(t.Context(), server, false), errAdmitting, "while a node is admitted")
		<-leader.admitting
		assert.ErrorIs(t, other.Vote(t.Context(), server, false), cluster.ErrNotLeader, "on a follower")
	})
}

// A voter was away when another node got its vote. Both must be able to elect a leader without the
// one that knew.
func TestElectionWorksAfterAMissedChangeOfVoters(t *testing.T) {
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
		require.NoError(t, leader.Vote(t.Context(), server, false))
		testenv.Eventually(t, "the lost vote at the other node", knowsVote(away, false))
		away.stop()
		require.NoError(t, leader.Vote(t.Context(), server, true))
		testenv.Eventually(t, "the vote at its owner", knowsVote(voter, true))
		leader.stop()
		away.start()
		testenv.Eventually(t, "a leader", func() bool { return voter.Leadership().Self })
	})
}

// Each way to change the voters asks those that it would leave, and does nothing without their majority.
func TestEveryChangeOfVotersIsConfirmedP38(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := newCluster(t, 3)
		var asked []cluster.Server
		var askedIn uint64
		for _, n := range nodes {
			n.stop()
			n.agent.confirms = func(term uint64, voters []cluster.Server) error {
				askedIn, asked = term, voters
				return errors.New("1 of 2")
			}
			n.start()
		}
		leader := settle(t, nodes)
		other, before := follower(nodes, leader), leader.Servers()
		voter := cluster.Server{ID: other.ServerID(), Addr: other.addr(), Voter: true}
		spare := cluster.Server{ID: "id9", Addr: at(9), Voter: true}
		without := slices.DeleteFunc(slices.Clone(before), func(s cluster.Server) bool { return s == voter })
		for name, c := range map[string]struct {
			change func() error
			leaves []cluster.Server
		}{
			"demote": {func() error { return leader.Vote(t.Context(), voter, false) }, without},
			"expel":  {func() error { return leader.Expel(t.Context(), voter.ID) }, without},
			"replace": {func() error {
				return leader.replaceServers(t.Context(), admission{remove: []string{voter.ID}}, joinRequest{})
			}, without},
			"promote": {func() error { return leader.Vote(t.Context(), spare, true) }, append(slices.Clone(before), spare)},
		} {
			asked = nil
			err := c.change()
			if !errors.Is(err, errUnconfirmed) || errors.Is(err, cluster.ErrOutcomeUnknown) || !slices.Equal(asked, c.leaves) || !slices.Equal(leader.Servers(), before) {
				t.Errorf("%s: %v, asked %v, servers %v", name, err, asked, leader.Servers())
			}
			assert.Equal(t, leader.Term(), askedIn, "%s: the term of the request", name)
		}
		assert.NoError(t, leader.addServer(t.Context(), cluster.Server{ID: spare.ID, Addr: spare.Addr}), "a server without a vote")
	})
}

// Raft begins no change while the one before is not committed.
func TestAChangeThatWaitsIsConfirmedAgainP38(t *testing.T) {
	inComparison(t, "four times in a lease", []setup{bothVote}, func(f *compareFixture) {
		f.raft().AddNonvoter("d", "d", 0, 0) // b never answers
		confirmations := 0
		f.confirms = func(uint64, []cluster.Server) error {
			confirmations++
			return nil
		}
		for _, agent := range []Coordinator{f, nil} {
			f.agent = agent
			ctx, cancel := context.WithCancel(f.t.Context())
			time.AfterFunc(testLease*7/8, cancel)
			require.ErrorIs(f.t, f.addServer(ctx, cluster.Server{ID: "c", Addr: "c", Voter: true}), context.Canceled)
			time.Sleep(testLease) // no further attempt follows
			synctest.Wait()
			assert.Equal(f.t, 4, confirmations, "confirmations")
		}
	})
}
