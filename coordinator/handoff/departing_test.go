package handoff

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A bucket was just released to b, which still asks about each flow, and moves on to c. Until c has
// the map and the older packets are decided, b goes on asking. It releases nothing until then (rule
// P13).
func TestABucketThatMovesOnAtOnceIsAskedAboutUntilItsNewOwnerHasTheMap(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 2)
	h.Pin("0-1", "a")
	h.Pin("0", "b")
	web := map[string]hashmode.Set{"web": hashmode.NewSet(0)}
	first := desired(h.State, "b", localFacts{progress: coordtest.Released("a", 1000), fresh: web})
	if got := decidableIn(h.State, "b", coordtest.Released("a", 1000), openBuckets{}, first)["web"].String(); got != "0" {
		t.Fatalf("b asks about %q, want bucket 0", got)
	}
	if got := decidableIn(h.State, "b", nil, openBuckets{}, first)["web"].String(); got != "" {
		t.Fatalf("b asks about %q, which a has not released", got)
	}
	asks := openBuckets{index: h.State.Index, queued: web, decidable: web, hadLease: true}
	waits := asks
	waits.decidable = nil
	h.Pin("0", "c")
	moved := h.State.Index
	there := coordtest.Released("a", 1000, "c", int(moved))
	packet := spec.QueuedPacket{Service: "web", Bucket: 0, Opens: true, Flow: flowOf(spec.TCP, "10.0.0.1:1")}
	replayed := asks
	replayed.hadLease = false
	for name, tc := range map[string]struct {
		progress    protocol.ProgressOfAll
		opened      openBuckets
		busy        map[string]hashmode.Set
		take, drain string
		released    uint64
	}{
		"c is not there":         {progress: coordtest.Released("a", 1000), opened: asks, take: "0"},
		"a may not have let go":  {opened: waits, take: "0"},
		"a lets go late":         {progress: coordtest.Released("a", 1000), opened: waits, take: "0"},
		"packets from before":    {progress: there, opened: asks, busy: web, take: "0"},
		"c is there":             {progress: there, opened: asks, drain: "0", released: moved},
		"b never asked about it": {progress: coordtest.Released("a", 1000), opened: openBuckets{index: moved - 1, hadLease: true}, drain: "0", released: moved},
		"b replays its log":      {progress: coordtest.Released("a", 1000), opened: replayed, drain: "0", released: moved},
	} {
		rs := desired(h.State, "b", localFacts{progress: tc.progress, opened: tc.opened, busy: tc.busy})
		s := rs.Services[0]
		if s.TakingOver.String() != tc.take || s.Draining.String() != tc.drain || !s.Own.Union(s.TakenOver).Empty() {
			t.Errorf("%s: take %q, drain %q, own %q, inherit %q", name, s.TakingOver, s.Draining, s.Own, s.TakenOver)
		}
		now := openedBy(rs)
		now.decidable = decidableIn(h.State, "b", tc.progress, tc.opened, rs)
		if got := releasedBy(h.State, "b", now); got.Released != tc.released {
			t.Errorf("%s: released %+v, want map %d", name, got, tc.released)
		}
		want := stepKnown
		switch {
		case tc.take != "" && tc.progress == nil:
			want = stepWait
		case tc.take != "":
			want = stepAsk
		}
		got, whom := stepFor(h.State, "b", tc.progress, now, packet)
		if slices.Sort(whom); got != want || want == stepAsk && !slices.Equal(whom, []string{"a", "c"}) {
			t.Errorf("%s: a held SYN is %v, asked of %v", name, got, whom)
		}
	}
}

// A new owner waits for the nodes that had the bucket before it. A later owner waits for that new owner,
// even if it had the bucket before, too, and still has it open.
func TestANewOwnerWaitsOnlyForEarlierOwners(t *testing.T) {
	for name, tc := range map[string]struct {
		nextOwners []string // the next owners
		progress   protocol.ProgressOfAll
		asks       string
	}{
		"back to who has it open":        {nextOwners: []string{"a"}},
		"back to who has let go":         {nextOwners: []string{"a"}, progress: coordtest.Released("a", 1000), asks: "0"},
		"by way of c, which waits for b": {nextOwners: []string{"c", "a"}, progress: coordtest.Released("a", 1000), asks: "0"},
	} {
		t.Run(name, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			for _, n := range []string{"a", "b", "c"} {
				h.Join(n, 1)
			}
			h.Define("web", 1)
			h.Pin("0", "a")
			h.Pin("0", "b")
			first := desired(h.State, "b", localFacts{})
			o := openedBy(first)
			o.hadLease, o.slots = true, openBuckets{}.slotsIn(h.State, "b", first)
			for _, n := range tc.nextOwners {
				h.Pin("0", n)
				web := map[string]hashmode.Set{"web": hashmode.NewSet(0)} // packets wait
				next := desired(h.State, "b", localFacts{progress: tc.progress, opened: o, busy: web})
				if got := decidableIn(h.State, "b", tc.progress, o, next)["web"].String(); got != tc.asks {
					t.Errorf("given to %s: b decides about packets in %q, want %q", n, got, tc.asks)
				}
				now := openedBy(next)
				now.hadLease, now.slots = true, o.slotsIn(h.State, "b", next)
				o = now
			}
		})
	}
}

// fixedQueue has the packets that a test says.
type fixedQueue undecided

func (q *fixedQueue) undecided() undecided { return undecided(*q) }

// This node may not decide about the packets, because it waits for another node. That one may be
// waiting for this node.
func TestPacketsWithoutADecisionKeepABucketForAMoment(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 1)
	h.Pin("0", "a")
	h.Pin("0", "b")
	web := map[string]hashmode.Set{"web": hashmode.NewSet(0)}
	o := openBuckets{index: h.State.Index, queued: web, hadLease: true}
	h.Pin("0", "c")
	d := departing{queue: &fixedQueue{7, 7, map[bucketID]spec.PacketID{{"web", 0}: 7}}, undecidableWait: queueLimit / 10}
	there, now := protocol.ProgressOfAll{"c": {Applied: h.State.Index}}, time.Now()
	for _, look := range []struct {
		after time.Duration
		want  string
	}{{want: "0"}, {after: d.undecidableWait - 1, want: "0"}, {after: d.undecidableWait}} {
		if got := d.look(h.State, "b", there, o, now.Add(look.after))["web"].String(); got != look.want {
			t.Errorf("after %v %q is kept, want %q", look.after, got, look.want)
		}
	}
}

// Only packets that came before the new owner had the map keep a bucket open, even if they are not
// read yet. None keeps it for ever.
func TestDepartingBucketStaysOpenForEarlierPackets(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 2)
	h.Pin("0-1", "a")
	o := openBuckets{index: h.State.Index, open: map[string]hashmode.Set{"web": hashmode.NewSet(0, 1)}, hadLease: true}
	h.Pin("0", "b")
	there := protocol.ProgressOfAll{"b": {Applied: h.State.Index}}
	type look struct {
		progress     protocol.ProgressOfAll
		after        time.Duration // since the look before
		newest, read spec.PacketID
		oldest       spec.PacketID // of bucket 0; 0: none
		want         string
	}
	const soon = 10 * time.Millisecond
	for name, looks := range map[string][]look{
		"nothing waits": {{progress: there, newest: 7, read: 7}},
		"one from before": {
			{newest: 7, read: 7, oldest: 7},
			{progress: there, after: soon, newest: 7, read: 7, oldest: 7, want: "0"},
			{progress: there, after: soon, newest: 9, read: 9, oldest: 7, want: "0"},
			{progress: there, after: soon, newest: 9, read: 9},
		},
		"one from after": {
			{progress: there, newest: 7, read: 7, oldest: 5, want: "0"},
			{progress: there, after: soon, newest: 8, read: 8, oldest: 8},
		},
		"one is still unread": {
			{progress: there, newest: 8, read: 7, want: "0"},
			{progress: there, after: soon, newest: 9, read: 8, oldest: 8, want: "0"},
			{progress: there, after: soon, newest: 10, read: 8},
		},
		"what is unread is another bucket's": {
			{progress: there, newest: 8, read: 7, want: "0"},
			{progress: there, after: soon, newest: 9, read: 8},
		},
		"one is never read": {
			{progress: there, newest: 8, read: 7, want: "0"},
			{progress: there, after: queueLimit - 1, newest: 8, read: 7, want: "0"},
			{progress: there, after: 1, newest: 8, read: 7},
		},
		"the new owner is gone for a while": {
			{progress: there, newest: 7, read: 7, oldest: 7, want: "0"},
			{after: soon, newest: 8, read: 8, oldest: 7},
			{progress: there, after: soon, newest: 8, read: 8, oldest: 8, want: "0"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			queue := &fixedQueue{}
			d := departing{queue: queue}
			for i := range looks {
				tc := looks[i]
				now = now.Add(tc.after)
				oldest := map[bucketID]spec.PacketID{{"web", 1}: 1} // which stays
				if tc.oldest > 0 {
					oldest[bucketID{"web", 0}] = tc.oldest
				}
				*queue = fixedQueue{tc.newest, tc.read, oldest}
				got := d.look(h.State, "a", tc.progress, o, now)["web"].String()
				if got != tc.want || d.waits != (tc.want != "") {
					t.Errorf("look %d: %q, want %q", i, got, tc.want)
				}
			}
		})
	}
}

func TestAnEndingAgentClosesNoBucketP13(t *testing.T) {
	_, st := oneActive(t, cluster.Slot{Owner: "a", MovedAt: 5})
	bucket := hashmode.Range(0, 0)
	busy := bucketSets{"db": bucket}
	var d departing
	kept, done := d.kept(st, busy)
	assert.Equal(t, busy, kept, "while it runs")
	assert.True(t, d.closing.Load(), "its end would wait for this map")
	done()
	assert.False(t, d.closing.Load(), "also when that is written")

	d.agentEnds.Store(true)
	kept, _ = d.kept(st, busy)
	assert.Equal(t, bucketSets{"db": bucket, "admin": bucket}, kept, "when it ends")
	assert.False(t, d.closing.Load(), "it waits for a later map")
}
