package plan_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func TestPlanKeepsSharesEvenOverRandomHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory(t)
		h.Join("n0", 1)
		buckets := rapid.IntRange(1, 200).Draw(t, "buckets")
		h.Define("web", buckets)
		h.Define("mail", rapid.IntRange(1, 64).Draw(t, "buckets of mail"))
		h.Replan()
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			h.randomStep(t)
			h.Replan()
			h.requireEven("web")
			h.requireEven("mail")
			require.Empty(t, plan.Plan(h.State, nil, even()), "a second plan still moves")
		}
	})
}

func TestOutMovesTheLeavingNodesBucketsAndNoOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := evenCluster(t)
		leaver := rapid.SampledFrom(h.serving()).Draw(t, "leaver")
		before := h.owners("web")
		h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: leaver, Out: true}})
		h.Replan()
		h.requireEven("web")
		for b, owner := range h.owners("web") {
			if owner != before[b] && before[b] != leaver {
				t.Fatalf("bucket %d moved from %s to %s, though %s left", b, before[b], owner, leaver)
			}
		}
	})
}

func TestDeathMovesTheDeadNodesBucketsAndNoOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := evenCluster(t)
		dead := rapid.SampledFrom(h.serving()).Draw(t, "dead")
		before := h.owners("web")
		h.Die(dead)
		h.requireEven("web")
		for b, slot := range h.State.Services["web"].Map.All() {
			if slot.Owner != before[b] && before[b] != dead {
				t.Fatalf("bucket %d moved from %s to %s, though %s died", b, before[b], slot.Owner, dead)
			}
			require.NotContains(t, slot.FormerOwners, dead, "bucket %d waits for a dead node (P14)", b)
		}
	})
}

func TestInMovesOnlyWhatEvensTheShares(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := evenCluster(t)
		before, counts := h.owners("web"), h.counts("web")
		h.Join("zz", 1)
		h.Replan()
		h.requireEven("web")
		after := h.counts("web")
		for b, owner := range h.owners("web") {
			if owner != before[b] && owner != "zz" {
				t.Fatalf("bucket %d moved from %s to %s, though zz came", b, before[b], owner)
			}
		}
		for n, had := range counts {
			require.LessOrEqual(t, after[n], had, "%s gained buckets, though zz came", n)
		}
	})
}

func TestInDuringADrainTurnsBackCleanly(t *testing.T) {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 90)
	h.Replan()
	before := h.owners("web")
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	h.Replan()
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b"}})
	h.Replan()
	require.Equal(t, before, h.owners("web"), "b gets back the buckets in which it has flows")
}

func TestPlanLeavesBusyBucketsUnlessTheirOwnerFailed(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Define("web", 8)
	h.Replan()
	h.Join("b", 1)
	busy := map[string]hashmode.Set{"web": hashmode.Range(2, 7)}
	for _, m := range plan.Plan(h.State, busy, even()) {
		set, _ := hashmode.ParseSet(m.Buckets, 8)
		for b := range set.All() {
			require.Less(t, int(b), 2, "a bucket moves though its last move is not taken yet (P15)")
		}
	}
	moves := plan.Plan(h.State.WithFailed("a"), busy, plan.MoveBudget{})
	if len(moves) != 1 || moves[0].Buckets != "0-7" || moves[0].To != "b" {
		t.Fatalf("the dead node's buckets do not all move at once: %v", moves)
	}
}

func TestPinnedBucketsStayWithTheirNodeWhileItServes(t *testing.T) {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 9)
	h.Replan()
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-5", Node: "c"}})
	h.Replan()
	if got := h.counts("web"); !maps.Equal(got, map[string]int{"a": 2, "b": 1, "c": 6}) &&
		!maps.Equal(got, map[string]int{"a": 1, "b": 2, "c": 6}) {
		t.Fatalf("shares with six pinned buckets: %v", got)
	}
	h.Die("c")
	if got := h.counts("web"); got["c"] != 0 || got["a"] < 4 || got["b"] < 4 {
		t.Fatalf("shares after the death of the node with pinned buckets: %v", got)
	}
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "c", Term: coordtest.Term}})
	h.Replan()
	for b := range hashmode.Bucket(6) {
		require.Equal(t, "c", h.State.Services["web"].Map.At(b).Owner, "pinned bucket %d, after its node came back", b)
	}
}

func TestPlanMovesNothingWithoutANodeThatServes(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	require.Empty(t, plan.AfterDeath(h.State, "a"), "moves without a node that could take them")
}

func TestNodeThatIsNotReadyGivesUpThatServiceAlone(t *testing.T) {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 9)
	h.Define("mail", 9)
	h.Replan()
	mail := h.owners("mail")
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b", NotReady: map[string]string{"web": "no carrier"}}})
	h.Replan()
	if got := h.counts("web"); got["b"] != 0 || got["a"]+got["c"] != 9 {
		t.Fatalf("shares of the service that b cannot serve: %v", got)
	}
	require.Equal(t, mail, h.owners("mail"), "the buckets of the service that b can serve must stay")
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b"}})
	h.Replan()
	h.requireEven("web")
}

func TestServiceThatNoNodeCanServeStaysWhereItIs(t *testing.T) {
	h := newHistory(t)
	h.Join("a", 1)
	h.Define("web", 9)
	h.Replan()
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a", NotReady: map[string]string{"web": "no carrier"}}})
	require.Empty(t, plan.Plan(h.State, nil, even()), "moves without a node that serves")
}

// A large map is dealt in several commits, so that the kernels can follow. So are the buckets of a
// dead node.
func TestLargeMapsMoveInParts(t *testing.T) {
	const buckets, nodes = hashmode.MaxBuckets, 3
	h := newHistory(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		h.Join(name, 1)
	}
	h.Define("web", buckets)
	most := plan.AtOnce(h.State)
	fits := func(moves []cluster.Move) {
		t.Helper()
		for _, m := range moves {
			if n := movesIn([]cluster.Move{m}); n > most || n == 0 {
				t.Fatalf("%s has to install %d buckets at once", m.To, n)
			}
		}
	}
	deal := func(steps int) {
		t.Helper()
		for range steps {
			moves := plan.Plan(h.State, nil, even())
			fits(moves)
			h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
		}
		h.requireEven("web")
	}
	// In a new cluster, nobody waits for a smaller step.
	h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: plan.Plan(h.State, nil, even())}})
	h.requireEven("web")
	fits(plan.AfterDeath(h.State, "n1"))
	h.Die("n1")
	deal(buckets / nodes / (nodes - 1) / most)
	// A node that gives buckets away has to install that, too.
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}})
	fits(plan.Plan(h.State, nil, even()))
	h.Join("n4", 1)
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "n2"}})
	if n := movesIn(plan.Plan(h.State, nil, even())); n > most {
		t.Fatalf("n3 has to install that %d buckets have gone", n)
	}
}
