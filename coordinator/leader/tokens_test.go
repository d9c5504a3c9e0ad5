package leader

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// slowNetwork connects node b to the leader a. The next command that would pass is late: its sender
// hears nothing, and deliver brings it.
type slowNetwork struct {
	leader *Leader
	slow   bool
	late   protocol.FencedCommand
}

func (n *slowNetwork) Call(ctx context.Context, _, path string, request, answer any) (err error) {
	c, fenced := request.(protocol.FencedCommand)
	if path != protocol.PathProposeFenced || !fenced {
		return errors.New("not a command of an operator's")
	}
	if n.slow && c.Token != (protocol.FencingToken{}) {
		n.slow, n.late = false, c
		<-ctx.Done()
		return ctx.Err()
	}
	*answer.(*protocol.FencedAnswer), err = n.leader.ProposeFenced(ctx, c)
	return err
}

func pinned(t *testing.T, f *proposeFixture, want string) {
	t.Helper()
	if pin := f.State.Services["web"].Map.At(2).Pin; pin != want {
		t.Errorf("bucket 2 is pinned to %q, want %q", pin, want)
	}
}

func pin(node string) cluster.Command {
	return cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "2", Node: node}}
}

// An operator pins a bucket. The first try is late, the second one works. Then the operator unpins it.
// The first try comes after that.
func TestALateCommandUndoesNothingP25(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newProposeFixture(t)
		network := &slowNetwork{leader: a.Leader, slow: true}
		h := coordtest.NewHistory(t)
		store := coordtest.NewStore(h)
		store.Lead = cluster.Leadership{Term: coordtest.Term, Addr: "a:7440"}
		b := NewClient(newLeader(t, 300*time.Millisecond, store), network)
		if err := b.ExecuteInOrder(t.Context(), protocol.FencedCommand{Command: pin("a")}); err != nil || network.slow {
			t.Fatalf("error %v; a try was late: %v", err, !network.slow)
		}
		pinned(t, a, "a")
		require.NoError(t, b.ExecuteInOrder(t.Context(), protocol.FencedCommand{Command: pin("")}))
		if answer, err := a.ProposeFenced(t.Context(), network.late); err != nil || answer == (protocol.FencedAnswer{}) {
			t.Errorf("the late try is answered with %+v, %v", answer, err)
		}
		pinned(t, a, "")
	})
}

// Two operators' commands, given at the same time, are both carried out.
func TestCommandsOfTwoOperatorsPassP25(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newProposeFixture(t)
		c := NewClient(a.Leader, nil)
		results := make(chan error)
		for range 20 {
			go func() { results <- c.ExecuteInOrder(t.Context(), protocol.FencedCommand{Command: pin("a")}) }()
		}
		for range 20 {
			assert.NoError(t, <-results)
		}
		assert.EqualValues(t, 20, a.gate.passed, "the commands that passed")
	})
}

// A token of an earlier term is void: that term's leader may have taken other commands.
func TestATokenEndsWithItsTermP25(t *testing.T) {
	a := newProposeFixture(t)
	first, err := a.ProposeFenced(t.Context(), protocol.FencedCommand{Command: pin("a")})
	require.NoError(t, err)
	a.store.(*coordtest.Store).Elect()
	second, err := a.ProposeFenced(t.Context(), protocol.FencedCommand{Token: first.Token, Command: pin("a")})
	if err != nil || second == (protocol.FencedAnswer{}) || second == first {
		t.Errorf("answered with %+v, %v", second, err)
	}
	pinned(t, a, "")
}

// The network holds a command back until its sender has given up. Nobody has given another one since.
func TestATokenEndsSoonP25(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newProposeFixture(t)
		for _, tc := range []struct {
			late time.Duration
			want string
		}{{late: tokenLifetime}, {late: tokenLifetime - 1, want: "a"}} {
			answer, err := a.ProposeFenced(t.Context(), protocol.FencedCommand{Command: pin("a")})
			require.NoError(t, err)
			time.Sleep(tc.late)
			_, err = a.ProposeFenced(t.Context(), protocol.FencedCommand{Token: answer.Token, Command: pin("a")})
			require.NoError(t, err)
			pinned(t, a, tc.want)
		}
	})
}

// No time passes here, so the token's age refuses nothing.
func TestWhatVoidsAFreshTokenP25(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*leaderFixture, *protocol.FencingToken)
		pin    string
	}{
		"nothing":                {change: func(*leaderFixture, *protocol.FencingToken) {}, pin: "a"},
		"it was never given out": {change: func(_ *leaderFixture, token *protocol.FencingToken) { token.Given++ }},
		"a newer command": {change: func(f *leaderFixture, _ *protocol.FencingToken) {
			assert.NoError(f.t, NewClient(f.Leader, nil).ExecuteInOrder(f.t.Context(), protocol.FencedCommand{Command: pin("b")}), "newer command")
		}, pin: "b"},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			late := protocol.FencedCommand{Token: f.gate.token(fixtureTerm), Command: pin("a")}
			c.change(f, &late.Token)
			_, err := f.ProposeFenced(f.t.Context(), late)
			assert.NoError(f.t, err, "late command")
			assert.Equal(f.t, c.pin, f.history.State.Services["web"].Map.At(2).Pin, "pin")
		})
	}
}

func TestOnlyTheLeaderGivesOutTokensP25(t *testing.T) {
	withLeader(t, "a follower", func(f *leaderFixture) {
		f.raft.Lead.Self = false
		_, err := f.ProposeFenced(f.t.Context(), protocol.FencedCommand{Command: pin("a")})
		assert.ErrorIs(f.t, err, protocol.ErrNotLeader, "request for a token")
	})
}
