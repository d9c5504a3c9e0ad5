package plan_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

func TestNodeOnProbationGetsNothingThatAnotherCanHave(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 8)
	h.Replan()
	h.formed()
	h.Join("c", 1)
	h.Replan()
	h.requireCounts("c has just come", map[string]int{"a": 4, "b": 4})
	h.Die("a")
	h.requireCounts("a has died", map[string]int{"b": 8})
	h.Die("b")
	h.requireCounts("b has died, too, and there is only c", map[string]int{"c": 8})
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "a", Term: coordtest.Term}})
	h.Replan()
	h.requireCounts("a is back and on probation, as c is", map[string]int{"c": 4, "a": 4})
	h.trust("a")
	h.Replan()
	h.requireCounts("a is trusted: what c has got it keeps", map[string]int{"c": 4, "a": 4})
	h.trust("c")
	h.Replan()
	h.requireCounts("c is trusted", map[string]int{"c": 4, "a": 4})
}

// A node on probation that has more than its share gives the surplus to others.
func TestNodeOnProbationKeepsNoMoreThanItsShare(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 8)
	h.Replan()
	h.formed()
	h.Die("a")
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "a", Term: coordtest.Term}})
	h.Die("b")
	h.requireCounts("b has died", map[string]int{"a": 8})
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "b", Term: coordtest.Term}})
	h.trust("b")
	h.Replan()
	h.requireCounts("b is trusted before a", map[string]int{"a": 4, "b": 4})
}

// With a small budget the plan goes on in the next round. It needs less than twice the moves of a
// plan without a limit, though it decides anew each time.
func TestASmallBudgetTakesMoreRoundsAndFewMoreMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := evenCluster(t)
		if rapid.Bool().Draw(t, "a node comes") {
			h.Join("zz", rapid.IntRange(1, 3).Draw(t, "weight"))
		} else {
			h.weigh("n0", rapid.IntRange(0, 4).Draw(t, "weight"))
		}
		for _, name := range h.State.NodeNames() {
			h.randomPreference(t, name)
		}
		most := rapid.IntRange(1, 20).Draw(t, "most")
		total, needed := 0, movesIn(plan.Plan(h.State, nil, even()))
		for {
			moves := plan.Plan(h.State, nil, limited(most))
			n := movesIn(moves)
			if n == 0 {
				break
			}
			require.LessOrEqual(t, n, most, "moves")
			require.Empty(t, plan.Plan(h.State, nil, plan.MoveBudget{}), "buckets without an owner")
			h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
			if total += n; total > 2*needed {
				t.Fatalf("%d moves and no end: %d would do", total, needed)
			}
		}
		h.requireEven("web")
		require.Empty(t, plan.Plan(h.State, nil, even()), "not at rest")
		h.requirePreferences(t)
	})
}

func TestBucketsMovedThisRoundStay(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Define("web", 8)
	h.Replan()
	h.Join("b", 1)
	limiter, now := plan.MoveLimiter{Round: time.Minute, MovesPerRound: 8}, time.Now()
	limiter.Spend(now, h.State, []cluster.Move{{Service: "web", Buckets: "0-5", To: "a"}})
	moves := plan.Plan(h.State, nil, limiter.Budget(now))
	require.Len(t, moves, 1)
	require.Equal(t, "web 6-7 to b", moves[0].String())
	require.Empty(t, plan.Plan(h.State, nil, plan.MoveBudget{}), "moves without a budget")
	require.Equal(t, "[web 0-7 to b]", fmt.Sprint(plan.Plan(h.State.WithFailed("a"), nil, plan.MoveBudget{})), "buckets without an owner must not wait")
}

func TestOnlyTheDefaultLimitGrowsWithTheMap(t *testing.T) {
	for _, c := range []struct {
		buckets int
		scales  bool
		rounds  int
	}{
		{buckets: 256, scales: true, rounds: 1},
		{buckets: 1024, scales: true, rounds: 2},
		{buckets: 1536, scales: true, rounds: 2},
		{buckets: 16384, scales: true, rounds: 2},
		{buckets: 1024, scales: false, rounds: 2},
		{buckets: 16384, scales: false, rounds: 32},
	} {
		h := newHistory(t)
		h.Join("a", 1)
		h.Define("web", c.buckets)
		for h.counts("web")["a"] < c.buckets {
			h.Replan()
		}
		h.Join("b", 1)
		limiter := plan.MoveLimiter{Round: time.Second, MovesPerRound: 256, ScaleMoves: c.scales}
		rounds := 0
		for now := time.Now(); h.counts("web")["b"] < c.buckets/2; now = now.Add(time.Minute) {
			rounds++
			for moves := plan.Plan(h.State, nil, limiter.Budget(now)); len(moves) > 0; moves = plan.Plan(h.State, nil, limiter.Budget(now)) {
				limiter.Spend(now, h.State, moves)
				h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
			}
		}
		assert.Equal(t, c.rounds, rounds, "%+v: rounds until a node has its share", c)
	}
}

func TestProbationsDoubleUpToALimit(t *testing.T) {
	d := plan.Damping{Probation: 5 * time.Second}
	for failures, want := range []time.Duration{5, 5, 10, 20, 40, 80, 160, 320, 320} {
		assert.Equal(t, want*time.Second, d.ProbationAfter(failures), "%d failures", failures)
	}
	if d.ServiceProbationAfter(1, true) != 0 || d.ServiceProbationAfter(1, false) != 5*time.Second || d.ServiceProbationAfter(7, true) != 0 {
		t.Error("a service without another node waits")
	}
	assert.Zero(t, (plan.Damping{}).ProbationAfter(8), "no damping is some")
}
