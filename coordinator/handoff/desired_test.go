package handoff

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func TestRoleOfASlotP12P13(t *testing.T) {
	for name, tc := range map[string]struct {
		slot cluster.Slot
		know protocol.ProgressOfAll
		want map[string]Role
	}{
		"nobody yet":                    {cluster.Slot{}, nil, map[string]Role{"a": none}},
		"settled":                       {cluster.Slot{Owner: "a", MovedAt: 5}, nil, map[string]Role{"a": Own, "b": none}},
		"not released":                  {cluster.Slot{Owner: "a", MovedAt: 5, FormerOwners: []string{"b"}}, coordtest.Released("b", 4), map[string]Role{"a": TakingOver, "b": Draining}},
		"release unheard of":            {cluster.Slot{Owner: "a", MovedAt: 5, FormerOwners: []string{"b"}}, nil, map[string]Role{"a": TakingOver}},
		"released":                      {cluster.Slot{Owner: "a", MovedAt: 5, FormerOwners: []string{"b"}}, coordtest.Released("b", 5), map[string]Role{"a": TakenOver, "b": Draining}},
		"one of two released (P12)":     {cluster.Slot{Owner: "a", MovedAt: 5, FormerOwners: []string{"b", "c"}}, coordtest.Released("b", 9), map[string]Role{"a": TakingOver, "c": Draining}},
		"release of the move before":    {cluster.Slot{Owner: "a", MovedAt: 9, FormerOwners: []string{"b", "c"}}, coordtest.Released("b", 5, "c", 9), map[string]Role{"a": TakingOver}},
		"both released, one long since": {cluster.Slot{Owner: "a", MovedAt: 9, FormerOwners: []string{"b", "c"}}, coordtest.Released("b", 12, "c", 9), map[string]Role{"a": TakenOver}},
	} {
		for node, want := range tc.want {
			if got := roleOf(tc.slot, node, tc.know); got != want {
				t.Errorf("%s: %s is %d to it, want %d", name, node, got, want)
			}
		}
	}
}

// One pass over the map for all nodes finds the same as one pass for each.
func TestRolesOfAllNodes(t *testing.T) {
	know := coordtest.Released("a", 3, "c", 7)
	nodes := []string{"", "a", "b", "c"}
	var slots []cluster.Slot
	for i := range 400 {
		slot := cluster.Slot{Owner: nodes[i%4], MovedAt: uint64(i % 9)}
		for bit, former := range nodes[1:] {
			if i/36&(1<<bit) != 0 {
				slot.FormerOwners = append(slot.FormerOwners, former)
			}
		}
		slots = append(slots, slot)
	}
	m := coordtest.MapOf(slots...)
	all := Shares(m, know)
	for _, node := range append(nodes, "stranger") {
		if one := shareOf(m, node, know); !reflect.DeepEqual(one, all[node]) {
			t.Errorf("%q: %v in the pass for all, %v in its own", node, all[node], one)
		}
	}
}

// The former owner goes on until the new owner has the map. If that never happens, no client
// notices.
func TestAFormerOwnerAnswersUntilTheNewOneHasTheMap(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 4)
	h.Pin("0-3", "a")
	all := map[string]hashmode.Set{"web": hashmode.NewSet(0, 1, 2, 3)}
	a := openBuckets{index: h.State.Index, open: all, own: all, hadLease: true}
	inherited := a
	inherited.own = map[string]hashmode.Set{"web": hashmode.NewSet(1, 2, 3)}
	h.Pin("0", "b")
	moved := h.State.Index
	for name, tc := range map[string]struct {
		progress            protocol.ProgressOfAll
		opened              openBuckets
		own, inherit, drain string
		released            uint64
	}{
		"b does not know":      {opened: a, own: "0-3", released: moved - 1},
		"and others had flows": {opened: inherited, own: "1-3", inherit: "0", released: moved - 1},
		"b holds an older map": {progress: protocol.ProgressOfAll{"b": {Applied: moved - 1}}, opened: a, own: "0-3", released: moved - 1},
		"b is there":           {progress: protocol.ProgressOfAll{"b": {Applied: moved}}, opened: a, own: "1-3", drain: "0", released: moved},
		"the kernel let through less": {opened: openBuckets{index: moved - 1, open: map[string]hashmode.Set{"web": hashmode.NewSet(1, 2)}, hadLease: true},
			own: "1-3", drain: "0", released: moved},
		"in an earlier life it did so": {opened: openBuckets{index: h.State.Nodes["a"].Changed - 1, open: a.open, hadLease: true},
			own: "1-3", drain: "0", released: moved},
		"it replays its log": {opened: openBuckets{index: a.index, open: a.open}, own: "1-3", drain: "0", released: moved},
	} {
		rs := desired(h.State, "a", localFacts{progress: tc.progress, opened: tc.opened})
		s := rs.Services[0]
		if s.Own.String() != tc.own || s.TakenOver.String() != tc.inherit || s.Draining.String() != tc.drain {
			t.Errorf("%s: own %q, inherit %q, drain %q", name, s.Own, s.TakenOver, s.Draining)
		}
		if got := releasedBy(h.State, "a", openedBy(rs)); got.Released != tc.released {
			t.Errorf("%s: released %+v, want map %d", name, got, tc.released)
		}
	}
	h.Pin("0", "c") // b has not taken it over
	if s := desired(h.State, "a", localFacts{opened: a}).Services[0]; s.Own.String() != "0-3" || s.TakenOver.String() != "" {
		t.Errorf("given on before b came: own %q, inherit %q", s.Own, s.TakenOver)
	}
}

// A bucket is released as soon as its own new owner has the map. If it waited for other nodes, its
// clients might have to wait until one of them is declared dead.
func TestBucketReleaseWaitsOnlyForItsOwnNewOwner(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 4)
	h.Define("mail", 2)
	h.Pin("0-3", "a")
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "mail", Buckets: "0-1", Node: "a"}})
	a := openBuckets{
		index: h.State.Index, hadLease: true,
		open: map[string]hashmode.Set{"web": hashmode.NewSet(0, 1, 2, 3), "mail": hashmode.NewSet(0, 1)},
	}
	h.Pin("0", "b")
	first := h.State.Index
	h.Pin("1", "c")
	second := h.State.Index
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "mail", Buckets: "0", Node: "b"}})
	third := h.State.Index
	all := protocol.ProgressOfAll{"b": {Applied: third}, "c": {Applied: third}}
	busy := func(service string) map[string]hashmode.Set {
		return map[string]hashmode.Set{service: hashmode.NewSet(0)}
	}
	for name, tc := range map[string]struct {
		know          protocol.ProgressOfAll
		busy          map[string]hashmode.Set
		drain, ofMail string
		released      protocol.Progress
	}{
		"nobody is there":               {released: protocol.Progress{Released: first - 1}},
		"the first is there":            {know: protocol.ProgressOfAll{"b": {Applied: first}}, drain: "0", released: protocol.Progress{Released: second - 1}},
		"the second alone is there":     {know: protocol.ProgressOfAll{"c": {Applied: third}}, drain: "1", released: protocol.Progress{Released: first - 1, ReleasedLater: []protocol.Handoff{{Since: second, To: "c"}}}},
		"the second is not there":       {know: protocol.ProgressOfAll{"b": {Applied: third}}, drain: "0", ofMail: "0", released: protocol.Progress{Released: second - 1, ReleasedLater: []protocol.Handoff{{Since: third, To: "b"}}}},
		"the second is there":           {know: protocol.ProgressOfAll{"b": {Applied: first}, "c": {Applied: second}}, drain: "0-1", released: protocol.Progress{Released: third - 1}},
		"all are there":                 {know: all, drain: "0-1", ofMail: "0", released: protocol.Progress{Released: third}},
		"packets wait in the last":      {know: all, busy: busy("mail"), drain: "0-1", released: protocol.Progress{Released: third - 1}},
		"packets wait in an older move": {know: all, busy: busy("web"), drain: "1", ofMail: "0", released: protocol.Progress{Released: first - 1, ReleasedLater: []protocol.Handoff{{Since: second, To: "c"}, {Since: third, To: "b"}}}},
	} {
		rs := desired(h.State, "a", localFacts{progress: tc.know, opened: a, busy: tc.busy})
		drains := map[string]string{}
		for _, s := range rs.Services {
			drains[s.Name] = s.Draining.String()
		}
		if drains["web"] != tc.drain || drains["mail"] != tc.ofMail {
			t.Errorf("%s: drains %q of web and %q of mail, want %q and %q", name, drains["web"], drains["mail"], tc.drain, tc.ofMail)
		}
		if got := releasedBy(h.State, "a", openedBy(rs)); !same(got, tc.released) {
			t.Errorf("%s: released %+v, want %+v", name, got, tc.released)
		}
	}
}

// A handoff is released as one. A bucket that was closed earlier would have no node for its new
// clients.
func TestABucketIsNotClosedBeforeItsReleaseCanBeTold(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 4)
	h.Pin("0-3", "a")
	a := openBuckets{index: h.State.Index, hadLease: true, open: map[string]hashmode.Set{"web": hashmode.NewSet(0, 1, 2, 3)}}
	h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: []cluster.Move{
		{Service: "web", Buckets: "0-1", To: "b"}, {Service: "web", Buckets: "2", To: "c"},
	}}})
	moved := h.State.Index
	rs := desired(h.State, "a", localFacts{
		progress: protocol.ProgressOfAll{"b": {Applied: moved}, "c": {Applied: moved}},
		opened:   a, busy: map[string]hashmode.Set{"web": hashmode.NewSet(0)},
	})
	if got := rs.Services[0].Draining.String(); got != "2" {
		t.Errorf("while packets wait in bucket 0 it drains %q", got)
	}
	want := protocol.Progress{Released: moved - 1, ReleasedLater: []protocol.Handoff{{Since: moved, To: "c"}}}
	if got := releasedBy(h.State, "a", openedBy(rs)); !same(got, want) {
		t.Errorf("released %+v, want %+v", got, want)
	}
}

// Node b gets a bucket of a's, in which c has flows, too. Node c still answers in another bucket,
// whose new owner does not have the map. That does not concern b.
func TestAThirdNodeDelaysNoMove(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c", "d"} {
		h.Join(n, 1)
	}
	h.Define("web", 2)
	h.Pin("0-1", "c")
	h.Pin("0", "a")
	c := openBuckets{index: h.State.Index, hadLease: true, open: map[string]hashmode.Set{"web": hashmode.NewSet(1)}}
	h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: []cluster.Move{
		{Service: "web", Buckets: "0", To: "b"}, {Service: "web", Buckets: "1", To: "d"},
	}}})
	moved := h.State.Index
	there := protocol.ProgressOfAll{"a": {Applied: moved, Released: moved}, "b": {Applied: moved}}
	rs := desired(h.State, "c", localFacts{progress: there, opened: c})
	there["c"] = releasedBy(h.State, "c", openedBy(rs))
	v := h.State.Services["web"]
	if got := shareOf(v.Map, "b", there)[TakenOver].String(); got != "0" {
		t.Errorf("b takes %q; c has released %+v", got, there["c"])
	}
	if got := shareOf(v.Map, "d", there)[TakingOver].String(); got != "1" {
		t.Errorf("d waits for %q, in which c answers", got)
	}
}

// Node a still answers in a bucket that moved to b, and on to c before b had the map. If a released
// it, b would take it over by the older map, which is the newest that it knows (I1).
func TestABucketThatMovesOnIsNotReleasedToTheNodeInBetween(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 2)
	h.Pin("0-1", "a")
	all := map[string]hashmode.Set{"web": hashmode.NewSet(0, 1)}
	a := openBuckets{index: h.State.Index, open: all, own: all, hadLease: true}
	h.Pin("0-1", "b")
	between := h.State
	h.Pin("0", "c")
	there := protocol.ProgressOfAll{"b": {Applied: between.Index}} // so that bucket 1 is given to it
	rs := desired(h.State, "a", localFacts{progress: there, opened: a})
	if got := rs.Services[0]; got.Own.String() != "0" || got.Draining.String() != "1" {
		t.Fatalf("a has %q and drains %q", got.Own, got.Draining)
	}
	there["a"] = releasedBy(h.State, "a", openedBy(rs))
	if got := shareOf(between.Services["web"].Map, "b", there)[TakingOver].String(); got != "0-1" {
		t.Errorf("b waits for %q; a has released %+v", got, there["a"])
	}
}

// A node was declared dead when no other node could get its buckets, so the map still has them
// there. It may get a lease again, while other nodes get the buckets without waiting for it (rule
// P14).
func TestADeadNodeOpensNothing(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	h.Die("a")
	if s := desired(h.State, "a", localFacts{}).Services[0]; !s.Own.Union(s.TakenOver).Union(s.Draining).Empty() {
		t.Fatalf("a dead node opens %s, inherits %s, drains %s", s.Own, s.TakenOver, s.Draining)
	}
	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "a", Term: coordtest.Term}})
	if s := desired(h.State, "a", localFacts{}).Services[0]; s.Own.String() != "0-3" {
		t.Fatalf("back, it opens %q", s.Own)
	}
}

// A new process knows of no release. The one before it knew when it took the bucket over (rule
// P13).
func TestRestartKeepsWhatTheKernelHasTaken(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 3)
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-2", Node: "a"}})
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-1", Node: "b"}})
	before := openBuckets{index: h.State.Index, open: map[string]hashmode.Set{"web": hashmode.NewSet(0, 1)}}
	if got := desired(h.State, "b", localFacts{opened: before}).Services[0].TakenOver.String(); got != "0-1" {
		t.Fatalf("b keeps %q of buckets 0-1, which it had taken", got)
	}
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "1", Node: "a"}})
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "1", Node: "b"}})
	if got := desired(h.State, "b", localFacts{opened: before}).Services[0].TakenOver.String(); got != "0" {
		t.Fatalf("b keeps %q, though bucket 1 was a's in between", got)
	}
}

// With `fallback: refuse`, the owner of a bucket refuses new flows while no node can serve the
// service. The rules for that are in the kernel before.
func TestAServiceThatNobodyCanServeIsRefused(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b"} {
		h.Join(n, 1)
	}
	h.Define("web", 4)
	h.Replan()
	ill := func(node string) {
		h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{
			Node: node, NotReady: map[string]string{"web": "refused"}, FallbackReady: map[string]bool{"web": false},
		}})
	}
	assertRefusal := func(when string, stands, refuses bool) {
		t.Helper()
		all := hashmode.Set{}
		for _, node := range []string{"a", "b"} {
			s := desired(h.State, node, localFacts{}).Services[0]
			assert.Equal(t, stands, s.MayRefuse, "%s, %s: MayRefuse", when, node)
			assert.Equal(t, refuses, s.Refuse, "%s, %s: Refuse", when, node)
			all = all.Union(s.Own)
		}
		assert.Equal(t, 4, all.Len(), "%s: %v have an owner", when, all)
	}
	ill("a")
	ill("b")
	assertRefusal("it is to be kept", false, false)
	h.Change("web", func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse })
	assertRefusal("nobody serves it", true, true)
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b"}})
	assertRefusal("b serves it", true, false)
}

func same(a, b protocol.Progress) bool { return a.Reaches(b) && b.Reaches(a) }
