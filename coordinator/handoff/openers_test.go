package handoff

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// openersModel is a model of a cluster's kernels: whatever maps they hold, and
// whatever stale news each node has, no two open flows in one bucket (I1).
type openersModel struct {
	*rapid.T
	*coordtest.History
	nodes  []string
	states []*cluster.State
	kernel map[string]spec.Ruleset
	news   map[string]protocol.ProgressOfAll
	leased map[string]bool
	// hadLease: the kernel has had a lease since it came up.
	hadLease map[string]bool
}

func TestNeverTwoOpenersP3P13(t *testing.T) {
	for range 20 { // a hundred histories each, because one in some hundred finds a missing rule
		rapid.Check(t, neverTwoOpeners)
	}
}

func neverTwoOpeners(t *rapid.T) {
	o := &openersModel{T: t, History: coordtest.NewHistory(t), nodes: []string{"a", "b", "c"}, kernel: map[string]spec.Ruleset{}, news: map[string]protocol.ProgressOfAll{}, leased: map[string]bool{}, hadLease: map[string]bool{}}
	for _, n := range o.nodes {
		o.Join(n, 1)
		o.news[n] = protocol.ProgressOfAll{}
	}
	o.Define("web", 2)
	o.states = append(o.states, o.State)
	t.Repeat(map[string]func(*rapid.T){
		"move": func(t *rapid.T) {
			to := rapid.SampledFrom(o.nodes).Draw(t, "to")
			_ = o.Apply(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: rapid.StringMatching(`[01]`).Draw(t, "bucket"), Node: to}})
		},
		// All packets change their buckets.
		"another hash": func(t *rapid.T) {
			mode := rapid.SampledFrom([]hashmode.Mode{hashmode.SourceIP, hashmode.SourceIPSourcePort}).Draw(t, "mode")
			if o.State.Services["web"].Hash != mode {
				o.Change("web", func(d *cluster.Definition) { d.Hash = mode })
			}
		},
		// Kernels follow, as far as their nodes have got.
		"follow": func(t *rapid.T) {
			for _, n := range o.nodes {
				if rapid.Bool().Draw(t, n) {
					o.follow(t, n)
				}
			}
		},
		"hear": func(t *rapid.T) {
			n := rapid.SampledFrom(append(o.nodes, "all")).Draw(t, "node")
			for _, other := range o.nodes {
				said := o.level(other)
				if rapid.Bool().Draw(t, "late") { // and so older
					said.Applied -= min(said.Applied, 1)
					said.Released = min(said.Released, said.Applied)
				}
				for _, to := range o.nodes {
					if n == to || n == "all" {
						o.news[to][other] = o.news[to][other].Max(said)
					}
				}
			}
		},
		// The first lease is for the newest map. It goes on under older ones until a death (P3).
		"lease": func(*rapid.T) {
			for _, n := range o.nodes {
				self := o.State.Nodes[n]
				goesOn := o.hadLease[n] && !self.Failed && o.kernel[n].Index >= self.Changed
				o.leased[n] = o.leased[n] || goesOn || o.kernel[n].Index == o.State.Index
				o.hadLease[n] = o.hadLease[n] || o.leased[n]
			}
		},
		"lose":    func(t *rapid.T) { o.leased[rapid.SampledFrom(o.nodes).Draw(t, "node")] = false },
		"restart": func(t *rapid.T) { o.news[rapid.SampledFrom(o.nodes).Draw(t, "node")] = protocol.ProgressOfAll{} },
		"reboot": func(t *rapid.T) {
			n := rapid.SampledFrom(o.nodes).Draw(t, "node")
			o.kernel[n], o.news[n], o.leased[n], o.hadLease[n] = spec.Ruleset{}, protocol.ProgressOfAll{}, false, false
		},
		// A node without a lease is declared dead, and comes back with the map.
		"die": func(t *rapid.T) {
			n := rapid.SampledFrom(o.nodes).Draw(t, "node")
			if o.leased[n] || o.State.Nodes[n].Failed {
				t.Skip("not to be declared dead")
			}
			o.Die(n)
		},
		"return": func(t *rapid.T) {
			n := rapid.SampledFrom(o.nodes).Draw(t, "node")
			if !o.State.Nodes[n].Failed || o.kernel[n].Index < o.State.Nodes[n].Changed {
				t.Skip("not to return")
			}
			o.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: n, Term: coordtest.Term}})
		},
		// With a new disk it comes back without having held that map.
		"new disk": func(t *rapid.T) {
			n := rapid.SampledFrom(o.nodes).Draw(t, "node")
			if !o.State.Nodes[n].Failed {
				t.Skip("may be alive")
			}
			o.Must(cluster.Command{Join: &cluster.Join{Name: n, ServerID: o.State.Nodes[n].ServerID + "+", Listen: n + ":7440", Weight: 1}})
			o.news[n] = protocol.ProgressOfAll{}
		},
		"end of a drain": func(t *rapid.T) {
			n := rapid.SampledFrom(o.nodes).Draw(t, "node")
			_ = o.Apply(cluster.Command{EndDrain: &cluster.EndDrain{Node: n, Service: "web", Buckets: "0-1", Seen: o.level(n).Released}})
		},
		"": func(t *rapid.T) {
			if o.states[len(o.states)-1] != o.State {
				o.states = append(o.states, o.State)
			}
			o.requireOneOpener(t)
		},
	})
}

func (o *openersModel) follow(t *rapid.T, node string) {
	first, last := 0, len(o.states)-1
	for o.states[first].Index < o.kernel[node].Index { // from the beginning, if the kernel has just started
		first++
	}
	if !rapid.Bool().Draw(t, "to the end") {
		last = rapid.IntRange(first, last).Draw(t, "state")
	}
	before := openedBy(o.kernel[node])
	before.hadLease = o.hadLease[node]
	o.kernel[node] = desired(o.states[last], node, localFacts{progress: o.news[node], opened: before})
}

// level is how far the node's kernel is.
func (o *openersModel) level(node string) protocol.Progress {
	rs := o.kernel[node]
	i := slices.IndexFunc(o.states, func(s *cluster.State) bool { return s.Index == rs.Index })
	if i < 0 {
		return protocol.Progress{}
	}
	l := releasedBy(o.states[i], node, openedBy(rs))
	l.Applied = rs.Index
	return l
}

func (o *openersModel) requireOneOpener(t *rapid.T) {
	opens := map[string]hashmode.Set{}
	for n, rs := range o.kernel {
		if o.leased[n] {
			opens[n] = openedBy(rs).open["web"]
		}
	}
	for i, x := range o.nodes {
		for _, y := range o.nodes[i+1:] {
			both := opens[x].Intersect(opens[y])
			if hashOf(o.kernel[x]) != hashOf(o.kernel[y]) && !opens[x].Empty() && !opens[y].Empty() {
				both = opens[x].Union(opens[y]) // by two hashes, any flow may be in a bucket of each
			}
			if !both.Empty() {
				t.Fatalf("%s with map %d and %s with map %d both open buckets %s", x, o.kernel[x].Index, y, o.kernel[y].Index, both)
			}
		}
	}
}

func hashOf(rs spec.Ruleset) (h hashmode.Spec) {
	for _, s := range rs.Services {
		h = s.Hash
	}
	return h
}
