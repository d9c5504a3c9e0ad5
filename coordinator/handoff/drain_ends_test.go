package handoff

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Each end is told with what was released when its flows were counted. An end that was counted
// before another bucket moved must not hide that bucket's end.
func TestDrainEndsAreReportedWithTheirOwnRelease(t *testing.T) {
	e := newDrainEnds()
	slots := []cluster.Slot{
		{Owner: "b", MovedAt: 10, FormerOwners: []string{"a"}},
		{Owner: "b", MovedAt: 20, FormerOwners: []string{"a"}},
		{Owner: "a", MovedAt: 20},
	}
	v := cluster.Service{Name: "web", Map: coordtest.MapOf(slots...)}
	e.add(v, hashmode.NewSet(0), drainEnd{seen: 12})
	e.add(v, hashmode.NewSet(1), drainEnd{seen: 25})
	st := &cluster.State{Services: map[string]cluster.Service{"web": v}}
	ended, lost := e.of(st, "a")
	if got := ended["web"].String(); got != "0-1" || len(lost) > 0 {
		t.Fatalf("to be closed: %q, lost: %v", got, lost)
	}
	if closedOf(e).any() || !e.raise(ended, endDecided, endClosed) || e.raise(ended, endDecided, endClosed) {
		t.Error("closed once, and not before the kernel says so")
	}
	e.raise(ended, endClosed, endReset)
	told, _ := e.toCommit(time.Now())
	if len(told) != 2 || !told[12]["web"].Has(0) || !told[25]["web"].Has(1) {
		t.Errorf("%v", told)
	}
	// A bucket that has moved again has a new drain.
	slots[1].MovedAt = 30
	v.Map = coordtest.MapOf(slots...)
	st.Services["web"] = v
	if left, lost := e.of(st, "a"); left["web"].String() != "0" || lost["web"].String() != "1" {
		t.Errorf("after another move: %q, lost: %q", left["web"], lost["web"])
	}
	rs := spec.Ruleset{Services: []spec.Service{{Name: "web", Draining: hashmode.Range(0, 1)}}}
	if got := without(rs, ended).Services[0].Draining; !got.Empty() || rs.Services[0].Draining.Len() != 2 {
		t.Errorf("without the ended: %s, of %s", got, rs.Services[0].Draining)
	}
}

func closedOf(e *drainEnds) bucketSets {
	closed, _ := e.closed()
	return closed
}

// A node is taken out with --now, and brought in again at once. It learns of the end of its drain
// and of the bucket's return together. Other nodes may have had the flows in between.
func TestABucketThatComesBackAsItsDrainEndsIsCleanedUp(t *testing.T) {
	slot := cluster.Slot{Owner: "b", MovedAt: 10, FormerOwners: []string{"a"}}
	for name, tc := range map[string]struct {
		stage     endStage
		nextSlots []cluster.Slot
		lost      string
		remaps    uint64
	}{
		"it is back":                {stage: endCommitted, nextSlots: []cluster.Slot{{Owner: "a", MovedAt: 12, FormerOwners: []string{"b"}}}, lost: "0"},
		"back, perhaps not told":    {stage: endClosed, nextSlots: []cluster.Slot{{Owner: "a", MovedAt: 12, FormerOwners: []string{"b"}}}, lost: "0"},
		"back before it was closed": {stage: endDecided, nextSlots: []cluster.Slot{{Owner: "a", MovedAt: 12, FormerOwners: []string{"b"}}}},
		"back, and gone on":         {stage: endCommitted, nextSlots: []cluster.Slot{{Owner: "c", MovedAt: 13, FormerOwners: []string{"a", "b"}}}, lost: "0"},
		"over":                      {stage: endCommitted, nextSlots: []cluster.Slot{{Owner: "b", MovedAt: 10}}},
		"the service is gone":       {stage: endCommitted},
		"of other packets":          {stage: endCommitted, nextSlots: []cluster.Slot{{Owner: "a", MovedAt: 12, FormerOwners: []string{"b"}}}, remaps: 12},
	} {
		e := newDrainEnds()
		v := cluster.Service{Name: "web", Map: coordtest.MapOf(slot)}
		st := &cluster.State{Services: map[string]cluster.Service{"web": v}}
		e.add(v, hashmode.NewSet(0), drainEnd{seen: 11})
		set := map[string]hashmode.Set{"web": hashmode.NewSet(0)}
		for stage := endDecided; stage < tc.stage; stage++ {
			e.raise(set, stage, stage+1)
		}
		v.Map, v.Remapped = coordtest.MapOf(tc.nextSlots...), tc.remaps
		st.Services["web"] = v
		left, lost := e.of(st, "a")
		if got := lost["web"].String(); got != tc.lost || !left["web"].Empty() || len(e.all) > 0 {
			t.Errorf("%s: lost %q, want %q; still to end: %q", name, got, tc.lost, left["web"])
		}
	}
}

// The kernel forgets those flows before it takes the bucket over.
func TestABucketThatComesBackIsCleanedUpFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{takes: 10 * time.Millisecond}
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 1)
		h.Pin("0", "a")
		h.Pin("0", "b")
		n := newNode("a", protocol.Timing{Lease: 4 * time.Second}, h, k, &fakeDeps{granted: true})
		runCleaner(t, n.cleaner)
		apply := func() {
			t.Helper()
			require.NoError(t, n.applier.apply())
			time.Sleep(100 * time.Millisecond)
		}
		apply()
		k.mu.Lock()
		k.deleted = nil
		k.mu.Unlock()
		n.drains.ends.add(h.State.Services["web"], hashmode.NewSet(0), drainEnd{seen: h.State.Index})
		apply()
		require.Empty(t, k.forgot(), "cleaned up before the end of the drain")
		h.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: h.State.Index}})
		h.Pin("0", "a")
		require.NoError(t, n.applier.apply())
		if len(k.forgot()) != 1 || !k.forgot()[0].Has(0) || k.Service("web").TakingOver.String() != "0" {
			t.Errorf("cleaned up %v when the kernel has %+v", k.forgot(), k.Service("web"))
		}
	})
}
