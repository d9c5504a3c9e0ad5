package handoff

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/metrics"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// A new owner measures the time until the former owner has released the bucket.
func TestATakeoverIsMeasuredUntilTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Pin("0-3", "b")
		n := newNode("a", protocol.Timing{}, h, &coordtest.ModelKernel{}, &fakeDeps{granted: true})
		apply := func() {
			require.NoError(t, n.applier.apply())
		}
		apply()
		h.Pin("0-1", "a")
		apply()
		time.Sleep(300 * time.Millisecond)
		n.shared.Board.Learn(coordtest.Released("b", int(h.State.Index)))
		apply()
		var page metrics.Text
		page.Histogram("handoff_seconds", "", n.TakeoverTimes())
		if text := string(page.Bytes()); !strings.Contains(text, "_sum 0.3\n") || !strings.Contains(text, "_count 1\n") {
			t.Errorf("one move took 300 ms, but:\n%s", text)
		}
	})
}

func TestFlowsInBucketsThatWereGivenAwayAreCounted(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Pin("0-3", "a")
	h.Pin("1", "b")
	kernel := &coordtest.ModelKernel{FlowCounts: map[string]map[hashmode.Bucket]spec.FlowCount{
		"web": {0: {Active: 3, Closing: 9}, 1: {Active: 2, Other: 1}},
	}}
	n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
	n.drains.resetIn(nil, bucketSets{"web": hashmode.NewSet(1, 2)})
	got, err := n.Measure()
	if want := (Measured{Open: 6, Draining: 3, Cut: 2}); err != nil || got["web"] != want {
		t.Errorf("measured %+v, %v; want %+v", got["web"], err, want)
	}
}

// A count for the status waits a moment for a handoff. If it takes long, the status gets the one before.
func TestTheStatusCountsBehindAHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 1)
		h.Pin("0", "a")
		h.Pin("0", "b")
		kernel := &coordtest.ModelKernel{}
		n := newNode("b", protocol.Timing{}, h, kernel, &fakeDeps{})
		time.AfterFunc(25*time.Millisecond, func() { n.shared.Board.Learn(coordtest.Released("a", int(h.State.Index))) })
		for _, want := range []time.Duration{3 * handoffPoll, countWait} {
			began := time.Now()
			if _, err := n.Flows(); err != nil || time.Since(began) != want {
				t.Errorf("the flows are told after %v, want %v: %v", time.Since(began), want, err)
			}
			kernel.SetCountTime(2 * time.Second)
			time.Sleep(3 * time.Second)
		}
	})
}

// Metrics are read all day, and programs may ask for the status all the time. Few of them have the kernel list
// its flows.
func TestACountOfFlowsLastsForItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		kernel := &coordtest.ModelKernel{CountTime: 20 * time.Millisecond}
		n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
		metrics := func() error { _, err := n.Measure(); return err }
		status := func() error { _, err := n.Flows(); return err }
		for _, step := range []struct {
			name   string
			after  time.Duration
			ask    func() error
			counts int
		}{
			{name: "the first metrics", ask: metrics, counts: 1},
			{name: "metrics again", after: 9 * time.Second, ask: metrics, counts: 1},
			{name: "later metrics", after: time.Second, ask: metrics, counts: 2},
			{name: "the status", after: 900 * time.Millisecond, ask: status, counts: 2},
			{name: "a later status", after: 100 * time.Millisecond, ask: status, counts: 3},
			{name: "the status of another map", after: 500 * time.Millisecond, ask: func() error { h.Define("other", 4); return status() }, counts: 4},
		} {
			time.Sleep(step.after)
			require.NoError(t, step.ask())
			assert.Equal(t, step.counts, kernel.Counts, "%s: counts of flows", step.name)
		}
	})
}
