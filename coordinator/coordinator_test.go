package coordinator

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// coordinatorFixture is node a of a cluster whose other nodes the test plays: a leads.
type coordinatorFixture struct {
	*Coordinator
	*thisNode
	store  *coordtest.Store
	kernel *coordtest.ModelKernel
	stop   func()
}

// startCoordinator starts node a. The test runs in a synctest bubble.
func startCoordinator(t *testing.T, h *coordtest.History) *coordinatorFixture {
	return startWithChecks(t, h, &coordtest.ModelKernel{}, nil)
}

// startWithChecks starts node a on a kernel, with checks.
func startWithChecks(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, checks readiness.Health) *coordinatorFixture {
	return startWithConfig(t, h, kernel, Config{Health: checks})
}

// startWithoutDeaths does the same with a leader that declares no node dead: the other nodes, which the test
// plays, ask for no lease.
func startWithoutDeaths(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, checks readiness.Health) *coordinatorFixture {
	cfg := Config{Health: checks}
	cfg.Timing.FormerLeaderWait = time.Hour
	f := startWithConfig(t, h, kernel, cfg)
	time.Sleep(100 * time.Millisecond) // it has begun its term
	return f
}

func startWithConfig(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, cfg Config) *coordinatorFixture {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	timing.FormerLeaderWait = max(timing.FormerLeaderWait, cfg.Timing.FormerLeaderWait)
	cfg.Node, cfg.Timing = "a", timing
	f := &coordinatorFixture{kernel: kernel, store: coordtest.NewLeader(h)}
	f.Coordinator = New(cfg, f.store, f.kernel, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	f.thisNode = f.Coordinator.node
	f.stop = f.begin(t)
	return f
}

// begin runs node a until the function that it returns is called.
func (f *coordinatorFixture) begin(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
	return func() {
		cancel()
		assert.NoError(t, <-done)
	}
}

// slot returns the committed slot of a bucket.
func (f *coordinatorFixture) slot(b hashmode.Bucket) cluster.Slot {
	return f.store.State().Services["web"].Map.At(b)
}

// own is what the kernel of node a opens.
func (f *coordinatorFixture) own() hashmode.Set {
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	if len(f.kernel.Rules.Services) == 0 {
		return hashmode.Set{}
	}
	v := f.kernel.Rules.Services[0]
	return v.Own.Union(v.TakenOver)
}

func TestLoneNodeTakesEverythingAndHoldsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 16)
		f := startCoordinator(t, h)
		defer f.stop()
		time.Sleep(time.Second)
		require.Equal(t, "0-15", f.own().String(), "the buckets that the kernel opens")
		if left, _ := f.kernel.LeaseLeft(); left < 200*time.Millisecond || left > 270*time.Millisecond {
			t.Fatalf("lease of %v", left)
		}
		require.NotEmpty(t, f.kernel.Announced, "the address was not announced")
	})
}

func TestSilentNodesBucketsAreTakenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 16)
		h.Replan()
		f := startCoordinator(t, h)
		defer f.stop()
		time.Sleep(startGrace*300*time.Millisecond - 10*time.Millisecond)
		require.Equal(t, 8, f.own().Len(), "buckets while b may be starting")
		time.Sleep(60 * time.Millisecond)
		require.Equal(t, 16, f.own().Len(), "buckets after b's time is over")
		require.True(t, f.store.State().Nodes["b"].Failed, "b is not marked failed")
	})
}

// drainPoll is the time between two counts of the flows in draining buckets.
const drainPoll = 1100 * time.Millisecond

// TestDrainEndsWhenTwoLooksFindNoFlow is rule P16.
func TestDrainEndsWhenTwoLooksFindNoFlowP16(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 2)
		h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: "a"}})
		h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-1", Node: "b"}})
		f := startWithoutDeaths(t, h, &coordtest.ModelKernel{}, nil)
		defer f.stop()
		f.setFlows(1)
		time.Sleep(2500 * time.Millisecond)
		require.Len(t, f.slot(0).FormerOwners, 1, "the drain ended with a flow left: %v", f.slot(0))
		f.setFlows(0)
		time.Sleep(drainPoll + 50*time.Millisecond)
		require.Len(t, f.slot(0).FormerOwners, 1, "the drain ended after a single look without a flow")
		time.Sleep(drainPoll)
		require.Empty(t, f.slot(0).FormerOwners, "the drain goes on without a flow: %v", f.slot(0))
	})
}

// handedOver is a cluster of a and b in which the one bucket goes from a to b.
func handedOver(t *testing.T) *coordtest.History {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 1)
	for _, node := range []string{"a", "b"} {
		h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: node}})
	}
	return h
}

func TestDrainEndsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startWithoutDeaths(t, handedOver(t), &coordtest.ModelKernel{}, nil)
		defer f.stop()
		f.setFlows(3)
		time.Sleep(55 * time.Second)
		require.Len(t, f.slot(0).FormerOwners, 1, "the drain ended before its limit of a minute")
		time.Sleep(10 * time.Second)
		require.Empty(t, f.slot(0).FormerOwners, "the drain goes on beyond its limit")
		f.kernel.Mu.Lock()
		defer f.kernel.Mu.Unlock()
		assert.Equal(t, []string{"web 0"}, f.kernel.Resets, "the connections that were reset")
	})
}

// setFlows has the kernel count n flows in bucket 0.
func (f *coordinatorFixture) setFlows(n int) {
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	f.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{"web": {0: {Active: n}}}
}

func TestNodeWithoutCarrierGivesUpItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		f := startWithoutDeaths(t, h, &coordtest.ModelKernel{}, nil)
		defer f.stop()
		f.progress.Learn(coordtest.Released("b", 1000)) // b follows, silently
		time.Sleep(time.Second)
		if n := f.own().Len(); n != 2 {
			t.Fatalf("%d buckets to begin with", n)
		}
		f.kernel.Mu.Lock()
		f.kernel.NoCarrier = true
		f.kernel.Mu.Unlock()
		f.kernel.Drift() // the kernel tells of the link
		time.Sleep(200 * time.Millisecond)
		if n := f.own().Len(); n != 0 {
			t.Fatalf("%d buckets without carrier", n)
		}
	})
}
