package plan_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A change of one node's weight moves the buckets that this node gains or loses, and no others.
func TestSharesFollowWeightsWithTheFewestMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := evenCluster(t)
		name := rapid.SampledFrom(h.serving()).Draw(t, "node")
		before, counts := h.owners("web"), h.counts("web")
		h.weigh(name, rapid.IntRange(0, 7).Draw(t, "weight"))
		h.Replan()
		h.requireEven("web")
		moved, gained := 0, 0
		for b, owner := range h.owners("web") {
			if owner != before[b] {
				moved++
			}
		}
		for n, c := range h.counts("web") {
			gained += max(c-counts[n], 0)
		}
		require.Equal(t, gained, moved, "buckets moved between %v and %v", counts, h.counts("web"))
	})
}

func TestLastResortHasBucketsOnlyWhileNoOtherNodeServes(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 2)
	h.Join("b", 1)
	h.Join("sorry", 0)
	h.Define("web", 9)
	h.Replan()
	h.requireCounts("both serve", map[string]int{"a": 6, "b": 3})
	h.Die("a")
	h.requireCounts("a has died", map[string]int{"b": 9})
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b", NotReady: map[string]string{"web": "no carrier"}}})
	h.Replan()
	h.requireCounts("b cannot serve, either", map[string]int{"sorry": 9})
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b"}})
	h.Replan()
	h.requireCounts("b can serve again", map[string]int{"b": 9})
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-1", Node: "sorry"}})
	h.Replan()
	h.requireCounts("two are pinned to the last resort", map[string]int{"b": 7, "sorry": 2})
}

func TestLastResortsShareEvenly(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 0)
	h.Join("b", 0)
	h.Define("web", 10)
	h.Replan()
	h.requireEven("web")
}

func TestPreferSaysWhichBucketsAndNotHowMany(t *testing.T) {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 12)
	h.Replan()
	h.prefer("b", "0-2")
	h.Replan()
	h.requireEven("web")
	owners := h.owners("web")
	require.Equal(t, []string{"b", "b", "b"}, owners[:3], "b would rather have 0-2: %v", owners)
	h.prefer("c", "0-11")
	h.Replan()
	h.requireEven("web")
	h.Die("b")
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "b", Term: coordtest.Term}})
	h.Replan()
	h.requireEven("web")
	require.Equal(t, []string{"b", "b", "b"}, h.owners("web")[:3], "b is back, and prefers 0-2")
}

// The plan does not make shares even again that the load has made, whatever happens.
func TestPlanKeepsSharesByLoad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory(t)
		nodes := rapid.IntRange(2, 6).Draw(t, "nodes")
		for i := range nodes {
			h.Join(fmt.Sprintf("n%d", i), rapid.IntRange(0, 3).Draw(t, "weight"))
		}
		d := coordtest.Definition("web", rapid.IntRange(1, 200).Draw(t, "buckets"))
		d.Balance = cluster.BalanceLoad
		h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
		h.Replan()
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "load") {
				h.randomLoadMove(t)
				require.Empty(t, plan.Plan(h.State, nil, even()), "made even again: shares %v", h.State.Services["web"].Shares)
			} else {
				h.randomStep(t)
				h.Replan()
			}
			if moves := plan.Plan(h.State, nil, even()); len(moves) > 0 {
				t.Fatalf("not at rest: %v, shares %v, %v", moves, h.State.Services["web"].Shares, h.counts("web"))
			}
			total := 0
			for _, n := range h.serving() {
				total += h.counts("web")[n]
			}
			require.Equal(t, h.State.Services["web"].Map.Len(), total, "buckets with an owner that serves")
		}
	})
}

// randomLoadMove moves some buckets of one node to another because of the load.
func (h *history) randomLoadMove(t *rapid.T) {
	nodes := plan.Receivers(h.State, "web")
	from, to := rapid.SampledFrom(nodes).Draw(t, "from"), rapid.SampledFrom(nodes).Draw(t, "to")
	newOwners := map[hashmode.Bucket]string{}
	for b, slot := range h.State.Services["web"].Map.All() {
		if slot.Owner == from && from != to && rapid.Bool().Draw(t, "this") {
			newOwners[b] = to
		}
	}
	if len(newOwners) > 0 {
		moves, shares := plan.AssignLoad(h.State, "web", nodes, newOwners)
		h.Must(cluster.Command{Assign: &cluster.Assign{
			Epoch: h.State.Epoch, Moves: moves, Shares: map[string]map[string]cluster.Share{"web": shares},
		}})
	}
}
