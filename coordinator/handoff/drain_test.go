package handoff

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Buckets are released one after another. The connections of each are reset once, as soon as it is
// released. The end of its drain is told when no new owner asks about earlier SYNs any more.
func TestReleasedBucketsAreResetAtOnceAndReportedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Pin("0-3", "a")
		h.Pin("0-3", "b")
		h.Change("web", func(d *cluster.Definition) { d.OnFail = cluster.OnFailCut })
		h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a", NotReady: map[string]string{"web": "ill"}}})
		begin := time.Now()
		kernel, deps := &coordtest.ModelKernel{}, &fakeDeps{}
		n := newNode("a", protocol.Timing{AskNewBuckets: 40 * time.Minute}, h, kernel, deps) // asks for an hour
		d := n.drains
		for _, step := range []struct {
			after    time.Duration
			released hashmode.Set
			cut      []string
			told     []string
			next     time.Duration
		}{
			{released: hashmode.Range(0, 1), cut: []string{"web 0-1"}, next: time.Hour},
			{after: 30 * time.Minute, cut: []string{"web 0-1"}, next: time.Hour},
			{after: 50 * time.Minute, released: hashmode.Range(2, 3), cut: []string{"web 0-1", "web 2-3"}, next: time.Hour},
			{after: time.Hour, cut: []string{"web 0-1", "web 2-3"}, told: []string{"0-1"}, next: 110 * time.Minute},
			{after: 110 * time.Minute, cut: []string{"web 0-1", "web 2-3"}, told: []string{"0-1", "2-3"}},
		} {
			time.Sleep(time.Until(begin.Add(step.after)))
			n.progress.lastReported = time.Now()
			d.ends.add(h.State.Services["web"], step.released, drainEnd{seen: 1000, due: d.askedUntil(), open: true})
			d.ends.raise(map[string]hashmode.Set{"web": step.released}, endDecided, endClosed)
			next := d.finish(t.Context())
			if !slices.Equal(kernel.Resets, step.cut) || !slices.Equal(deps.told, step.told) {
				t.Errorf("after %v: reset %q, told %q; want %q, %q", step.after, kernel.Resets, deps.told, step.cut, step.told)
			}
			if late := next.Sub(begin) - step.next; step.next > 0 && (late < 0 || late > time.Second) || step.next == 0 && !next.IsZero() {
				t.Errorf("after %v: the next is due after %v, want %v", step.after, next.Sub(begin), step.next)
			}
		}
	})
}

// An idle agent has no timer for drains. One that begins after a rest is looked at like any other.
func TestDrainAfterIdleTimeHasItsFlowsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Pin("0-3", "a")
		kernel := &coordtest.ModelKernel{}
		n := newNode("a", protocol.Timing{}, h, kernel, &fakeDeps{})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- n.drains.run(ctx) }()
		counts := func() int {
			time.Sleep(10 * drainPoll)
			kernel.Mu.Lock()
			defer kernel.Mu.Unlock()
			return kernel.Counts
		}
		assert.Zero(t, counts(), "counts of flows while no bucket drains")
		n.shared.Store.(*coordtest.Store).Change(func() { h.Pin("0-3", "b") })
		assert.GreaterOrEqual(t, counts(), 9, "counts of flows in %v", 10*drainPoll)
		cancel()
		assert.NoError(t, <-done)
	})
}
