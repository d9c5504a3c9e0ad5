package plan_test

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// history is a replicated state, with questions about its buckets.
type history struct {
	*coordtest.History
	t coordtest.Failer
}

func newHistory(t coordtest.Failer) *history { return &history{coordtest.NewHistory(t), t} }

// even is a budget without a limit.
func even() plan.MoveBudget { return plan.MoveBudget{Even: true} }

// limited is a budget of so many moves.
func limited(moves int) plan.MoveBudget {
	l := plan.MoveLimiter{MovesPerRound: moves}
	return l.Budget(time.Time{})
}

// serving lists the nodes that can take buckets of web.
func (h *history) serving() []string {
	return slices.DeleteFunc(h.State.NodeNames(), func(name string) bool {
		return !h.State.Eligible("web")[name] || h.State.Nodes[name].Restarting()
	})
}

// requireEven demands that each bucket has an owner that serves, and that each share is right to less
// than a bucket (I2).
func (h *history) requireEven(service string) {
	nodes, counts := plan.Receivers(h.State, service), h.counts(service)
	total, sum := 0, 0
	for _, n := range nodes {
		total += h.State.Nodes[n].Weight
		sum += counts[n]
	}
	buckets := h.State.Services[service].Map.Len()
	if sum != buckets {
		h.t.Fatalf("%s: %d of %d buckets have an owner that serves: %v", service, sum, buckets, counts)
	}
	for _, n := range nodes {
		exact := float64(buckets) / float64(len(nodes))
		if total > 0 {
			exact = float64(buckets) * float64(h.State.Nodes[n].Weight) / float64(total)
		}
		if d := float64(counts[n]) - exact; d <= -1 || d >= 1 {
			h.t.Fatalf("%s: %s has %d buckets, and the exact share is %.2f: %v", service, n, counts[n], exact, counts)
		}
	}
}

// counts returns how many buckets of a service each node owns.
func (h *history) counts(service string) map[string]int {
	n := map[string]int{}
	for _, slot := range h.State.Services[service].Map.All() {
		n[slot.Owner]++
	}
	return n
}

// owners returns the owner of each bucket.
func (h *history) owners(service string) []string {
	var all []string
	for _, slot := range h.State.Services[service].Map.All() {
		all = append(all, slot.Owner)
	}
	return all
}

// randomStep changes one node: it joins, goes out or in, dies, comes back or gets another weight.
func (h *history) randomStep(t *rapid.T) {
	name := fmt.Sprintf("n%d", rapid.IntRange(0, 6).Draw(t, "node"))
	n, known := h.State.Nodes[name]
	switch {
	case !known:
		h.Join(name, rapid.IntRange(0, 4).Draw(t, "weight"))
	case n.Failed:
		h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: name, Term: coordtest.Term}})
	case n.Out:
		h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: name}})
	case rapid.Bool().Draw(t, "changes weight"):
		h.weigh(name, rapid.IntRange(0, 4).Draw(t, "weight"))
	case len(h.serving()) < 2:
	case rapid.Bool().Draw(t, "dies"):
		h.Die(name)
	default:
		h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: name, Out: true}})
	}
}

// evenCluster is a cluster of at least two nodes of weight 1 with even shares.
func evenCluster(t *rapid.T) *history {
	h := newHistory(t)
	for i := range rapid.IntRange(2, 9).Draw(t, "nodes") {
		h.Join(fmt.Sprintf("n%d", i), 1)
	}
	h.Define("web", rapid.IntRange(1, 300).Draw(t, "buckets"))
	h.Replan()
	return h
}

// formed has the cluster formed.
func (h *history) formed() {
	h.Must(cluster.Command{Formed: &cluster.Formed{Term: coordtest.Term}})
}

func (h *history) trust(name string) {
	h.Must(cluster.Command{EndProbation: &cluster.EndProbation{Node: name, Term: coordtest.Term, Since: h.State.Nodes[name].Changed, Trust: true}})
}

func (h *history) requireCounts(when string, counts map[string]int) {
	if got := h.counts("web"); !maps.Equal(got, counts) {
		h.t.Fatalf("%s: %v, not %v", when, got, counts)
	}
}

func movesIn(moves []cluster.Move) int {
	n := 0
	for _, m := range moves {
		set, _ := hashmode.ParseSet(m.Buckets, hashmode.MaxBuckets)
		n += set.Len()
	}
	return n
}

// randomPreference may have a node prefer some buckets.
func (h *history) randomPreference(t *rapid.T, name string) {
	if !rapid.Bool().Draw(t, name+" prefers") {
		return
	}
	first := rapid.IntRange(0, 50).Draw(t, "first")
	text := hashmode.Range(hashmode.Bucket(first), hashmode.Bucket(first+rapid.IntRange(0, 100).Draw(t, "more"))).String()
	h.prefer(name, text)
}

func (h *history) prefer(name, text string) {
	h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{
		Node: name, ServerID: "id-" + name, Weight: h.State.Nodes[name].Weight, Prefer: map[string]string{"web": text},
	}})
}

// requirePreferences demands that each node has as many of its preferred buckets as it can, apart
// from those that a node before it by name prefers, too.
func (h *history) requirePreferences(t *rapid.T) {
	m := h.State.Services["web"].Map
	wants := map[string]hashmode.Set{}
	for name, n := range h.State.Nodes {
		wants[name], _ = hashmode.ParseSet(n.Prefer["web"], hashmode.MaxBuckets)
	}
	receivers := plan.Receivers(h.State, "web")
	for i, name := range receivers {
		others := func(b hashmode.Bucket) bool { // they come first
			return slices.ContainsFunc(receivers[:i], func(o string) bool { return wants[o].Has(b) })
		}
		other, missing := -1, -1
		for b, slot := range m.All() {
			mine := wants[name].Has(b)
			switch {
			case slot.Owner == name && !mine:
				other = int(b)
			case slot.Owner != name && mine && !others(b):
				missing = int(b)
			}
		}
		if other >= 0 && missing >= 0 {
			t.Fatalf("%s has bucket %d and not %d, which it prefers", name, other, missing)
		}
	}
}

func (h *history) weigh(name string, weight int) {
	h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: name, ServerID: "id-" + name, Weight: weight}})
}
