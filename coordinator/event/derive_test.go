package event

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func set(t *testing.T, text string) hashmode.Set {
	t.Helper()
	s, err := hashmode.ParseSet(text, 64)
	require.NoError(t, err)
	return s
}

func buckets(first, last hashmode.Bucket) hashmode.Set { return hashmode.Range(first, last) }

// healthy is a view of three nodes that all serve, as a sees it. Each call makes a new value.
func healthy() View {
	return View{
		Self: "a", Epoch: 7, Leader: "a", Quorum: true, Lease: true,
		Nodes: map[string]cluster.Node{"a": {ServerID: "1"}, "b": {ServerID: "2"}, "c": {ServerID: "3"}},
		Services: map[string]Service{"web": {
			Definition: cluster.Definition{Hash: hashmode.SourceIP, Ports: []string{"tcp/80"}},
			Hash:       hashmode.Spec{Mode: hashmode.SourceIP, Buckets: 6, Seed: 1},
			Shares:     map[string]Share{"a": {Open: buckets(0, 1)}, "b": {Open: buckets(2, 3)}, "c": {Open: buckets(4, 5)}},
		}},
	}
}

// say writes the events on one line.
func say(events []Event) string {
	var all []string
	for _, e := range events {
		var parts []string
		for _, p := range []string{string(e.Type), e.Node, e.Service, e.Buckets} {
			if p != "" {
				parts = append(parts, p)
			}
		}
		text := strings.Join(parts, " ")
		if e.Reason != "" {
			text += " (" + e.Reason + ")"
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func TestDerive(t *testing.T) {
	node := func(v *View, name string, edit func(*cluster.Node)) {
		n := v.Nodes[name]
		edit(&n)
		v.Nodes[name] = n
	}
	web := func(v *View, edit func(*Service)) {
		s := v.Services["web"]
		edit(&s)
		v.Services["web"] = s
	}
	warns := func(all ...warning.Warning) func(*View) { return func(v *View) { v.Details = all } }
	web1, web2 := warning.NotReady("web1", "refused").On("a"), warning.NotReady("web2", "refused").On("a")
	tests := []struct {
		name   string
		before func(*View)
		after  func(*View)
		want   string
	}{
		{name: "nothing"},
		{name: "a later map that changes nothing", after: func(v *View) { v.Epoch++ }},
		{name: "join", after: func(v *View) { v.Nodes["d"] = cluster.Node{ServerID: "4"} }, want: "join d"},
		{name: "a node that joins out", after: func(v *View) { v.Nodes["d"] = cluster.Node{Out: true} }, want: "join d; out d"},
		{name: "another disk", after: func(v *View) { node(v, "b", func(n *cluster.Node) { n.ServerID = "9" }) }, want: "join b (with an empty disk)"},
		{name: "death", after: func(v *View) {
			node(v, "c", func(n *cluster.Node) { n.Failed = true })
			web(v, func(s *Service) {
				s.Shares = map[string]Share{"a": {Open: set(t, "0-1,4")}, "b": {Open: set(t, "2-3,5")}}
			})
		}, want: "fail c (it stopped responding); lose c web 4-5 (the node failed); gain a web 4; gain b web 5"},
		{name: "back", before: func(v *View) { node(v, "c", func(n *cluster.Node) { n.Failed = true }) }, want: "back c"},
		{name: "out, with a handoff", after: func(v *View) {
			node(v, "c", func(n *cluster.Node) { n.Out = true })
			web(v, func(s *Service) {
				s.Shares = map[string]Share{"a": {Open: set(t, "0-1,4")}, "b": {Open: set(t, "2-3,5")}, "c": {Drain: set(t, "4-5")}}
			})
		}, want: "out c; lose c web 4-5 (the node is out); drain c web 4-5; gain a web 4; gain b web 5"},
		{name: "in", before: func(v *View) { node(v, "c", func(n *cluster.Node) { n.Out = true }) }, want: "in c"},
		{name: "the end of a drain", before: func(v *View) {
			web(v, func(s *Service) {
				s.Shares["b"] = Share{Open: buckets(2, 3), Drain: buckets(0, 1)}
			})
		}, want: "drained b web 0-1"},
		{name: "sick", after: func(v *View) {
			node(v, "b", func(n *cluster.Node) { n.NotReady = map[string]string{"web": "no carrier"} })
			web(v, func(s *Service) { s.Shares["b"] = Share{} })
		}, want: "sick b web (no carrier); lose b web 2-3 (no carrier)"},
		{name: "another reason",
			before: func(v *View) {
				node(v, "b", func(n *cluster.Node) { n.NotReady = map[string]string{"web": "no carrier"} })
			},
			after: func(v *View) {
				node(v, "b", func(n *cluster.Node) { n.NotReady = map[string]string{"web": "status 500"} })
			},
			want: "sick b web (status 500)"},
		{name: "well", before: func(v *View) {
			node(v, "b", func(n *cluster.Node) { n.NotReady = map[string]string{"web": "no carrier"} })
		}, want: "well b web"},
		{name: "forgotten", after: func(v *View) {
			delete(v.Nodes, "c")
			web(v, func(s *Service) { delete(s.Shares, "c") })
		}, want: "leave c; lose c web 4-5 (the node was forgotten)"},
		{name: "leader", after: func(v *View) { v.Leader = "b" }, want: "leader b"},
		{name: "no leader is no event", after: func(v *View) { v.Leader = "" }},
		{name: "quorum lost", after: func(v *View) { v.Quorum, v.Lease, v.WhyNoLease = false, false, "nobody answers" },
			want: "no_quorum a (nobody answers); no_lease a (nobody answers)"},
		{name: "quorum regained", before: func(v *View) { v.Quorum, v.Lease = false, false }, want: "quorum a; lease a"},
		{name: "repair", after: func(v *View) { v.Repairs += 2 }, want: "repair a"},
		{name: "one warning in place of another", before: warns(web1), after: warns(web2),
			want: "warning a web2 (a: cannot serve web2: refused); cleared a web1 (a: cannot serve web1: refused)"},
		{name: "the same of another node", before: warns(web1), after: warns(web1, warning.NotReady("web1", "refused").On("b")),
			want: "warning b web1 (b: cannot serve web1: refused)"},
		{name: "the same of another service", before: warns(web1), after: warns(web1, web2), want: "warning a web2 (a: cannot serve web2: refused)"},
		{name: "one of two services is well again", before: warns(web1, web2), after: warns(web2), want: "cleared a web1 (a: cannot serve web1: refused)"},
		{name: "a warning with another text", before: warns(web1), after: warns(warning.NotReady("web1", "timeout").On("a"))},
		{name: "another entry", before: func(v *View) { v.Entries = map[string]string{"192.0.2.1": "a", "192.0.2.2": "c"} },
			after: func(v *View) { v.Entries = map[string]string{"192.0.2.1": "b", "192.0.2.2": "c"} }, want: "entry b (it follows a)"},
		{name: "define", after: func(v *View) {
			v.Services["dns"] = Service{Shares: map[string]Share{"b": {Open: buckets(0, 3)}}}
		}, want: "define dns; gain b dns 0-3"},
		{name: "remove", after: func(v *View) { delete(v.Services, "web") },
			want: "remove web; lose a web 0-1 (the service was removed); lose b web 2-3 (the service was removed); lose c web 4-5 (the service was removed)"},
		{name: "change", after: func(v *View) {
			web(v, func(s *Service) { s.Definition.Ports = []string{"tcp/443", "tcp/80"} })
		}, want: "change web (ports: tcp/80 → tcp/443,tcp/80)"},
		{name: "another hash makes other buckets", before: func(v *View) {
			web(v, func(s *Service) { s.Shares = map[string]Share{"a": {Open: buckets(0, 5)}, "b": {Drain: buckets(0, 1)}} })
		}, after: func(v *View) {
			web(v, func(s *Service) {
				s.Definition.Hash, s.Hash.Mode = hashmode.SourceIPSourcePort, hashmode.SourceIPSourcePort
				s.Shares = map[string]Share{"a": {Open: buckets(0, 5)}, "b": {Drain: buckets(0, 5)}}
			})
		}, want: "change web (hash: sourceip → sourceip-sourceport); lose a web 0-5 (the service's hash changed); drain b web 0-5; gain a web 0-5"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			before, after := healthy(), healthy()
			if tt.before != nil {
				tt.before(&before)
			}
			if tt.after != nil {
				tt.after(&after)
			}
			events := Derive(before, after)
			assert.Equal(t, tt.want, say(events))
			for _, e := range events {
				if e.By != "a" || e.Epoch != after.Epoch || e.Buckets != "" && e.Count == 0 {
					t.Errorf("%+v", e)
				}
			}
		})
	}
}

// The types are a promise to programs.
func TestTypesAreStable(t *testing.T) {
	want := "[join leave fail stop back hiccup out in sick well leader quorum no_quorum lease no_lease survive survived define change remove gain lose drain drained entry active standby repair warning cleared reload missed]"
	assert.Equal(t, want, fmt.Sprint(Types()))
}

// Both views are used again.
func TestDeriveLeavesViewsAlone(t *testing.T) {
	before, after := healthy(), healthy()
	after.Nodes["d"] = cluster.Node{}
	delete(after.Services, "web")
	Derive(before, after)
	if !reflect.DeepEqual(before, healthy()) {
		t.Errorf("before is now %+v", before)
	}
	if got := slices.Sorted(maps.Keys(after.Nodes)); len(got) != 4 || len(after.Services) != 0 {
		t.Errorf("after is now %+v", after)
	}
}

func TestUsersTextInAnEventStaysOneLine(t *testing.T) {
	assert.Equal(t, "service web was changed: OK  [2J x", (Event{Type: Change, Service: "web", Reason: "OK\n\x1b[2J\u202ex"}).Describe())
}

func TestAChangeHasItsUndo(t *testing.T) {
	after := healthy()
	after.Services["web"] = Service{Definition: cluster.Definition{Name: "web", Hash: hashmode.SourceIP}}
	before := healthy()
	before.Services["web"] = Service{Definition: cluster.Definition{Name: "web", Hash: hashmode.SourceIP, Ports: []string{"tcp/80"}}}
	assert.Equal(t, "&[earshot service set web ports=tcp/80]", fmt.Sprint(Derive(before, after)[0].Undo))
}
