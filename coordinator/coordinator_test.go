package coordinator

import (
	"context"
	"log/slog"
	"slices"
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

// single is node a of a cluster whose other nodes the test plays: a leads.
type single struct {
	*Coordinator
	*thisNode
	store  *coordtest.Store
	kernel *coordtest.ModelKernel
	stop   func()
}

// run starts node a. The test runs in a synctest bubble.
func run(t *testing.T, h *coordtest.History) *single {
	return runWith(t, h, &coordtest.ModelKernel{}, nil)
}

// runWith starts node a on a kernel, with checks.
func runWith(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, checks readiness.Health) *single {
	return runConfig(t, h, kernel, Config{Health: checks})
}

// runSparing does the same with a leader that declares no node dead: the other nodes, which the test
// plays, ask for no lease.
func runSparing(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, checks readiness.Health) *single {
	cfg := Config{Health: checks}
	cfg.Timing.FormerLeaderWait = time.Hour
	s := runConfig(t, h, kernel, cfg)
	time.Sleep(100 * time.Millisecond) // it has begun its term
	return s
}

func runConfig(t *testing.T, h *coordtest.History, kernel *coordtest.ModelKernel, cfg Config) *single {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	timing.FormerLeaderWait = max(timing.FormerLeaderWait, cfg.Timing.FormerLeaderWait)
	cfg.Node, cfg.Timing = "a", timing
	s := &single{kernel: kernel, store: coordtest.NewLeader(h)}
	s.Coordinator = New(cfg, s.store, s.kernel, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	s.thisNode = s.Coordinator.node
	s.stop = s.begin(t)
	return s
}

// begin runs node a until the function that it returns is called.
func (s *single) begin(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
	return func() {
		cancel()
		assert.NoError(t, <-done)
	}
}

// slot returns the committed slot of a bucket.
func (s *single) slot(b hashmode.Bucket) cluster.Slot {
	return s.store.State().Services["web"].Map.At(b)
}

// own is what the kernel of node a opens.
func (s *single) own() hashmode.Set {
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	if len(s.kernel.Rules.Services) == 0 {
		return hashmode.Set{}
	}
	v := s.kernel.Rules.Services[0]
	return v.Own.Union(v.TakenOver)
}

func TestLoneNodeTakesEverythingAndHoldsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 16)
		s := run(t, h)
		defer s.stop()
		time.Sleep(time.Second)
		if got := s.own().String(); got != "0-15" {
			t.Fatalf("the kernel opens %q", got)
		}
		if left, _ := s.kernel.LeaseLeft(); left < 200*time.Millisecond || left > 270*time.Millisecond {
			t.Fatalf("lease of %v", left)
		}
		if len(s.kernel.Announced) == 0 {
			t.Fatal("the address was not announced")
		}
	})
}

func TestSilentNodesBucketsAreTakenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 16)
		h.Replan()
		s := run(t, h)
		defer s.stop()
		time.Sleep(startGrace*300*time.Millisecond - 10*time.Millisecond)
		if n := s.own().Len(); n != 8 {
			t.Fatalf("%d buckets while b may be starting", n)
		}
		time.Sleep(60 * time.Millisecond)
		if n := s.own().Len(); n != 16 {
			t.Fatalf("%d buckets after b's time is over", n)
		}
		if !s.store.State().Nodes["b"].Failed {
			t.Fatal("b is not marked failed")
		}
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
		s := runSparing(t, h, &coordtest.ModelKernel{}, nil)
		defer s.stop()
		s.setFlows(1)
		time.Sleep(2500 * time.Millisecond)
		if from := s.slot(0).FormerOwners; len(from) != 1 {
			t.Fatalf("the drain ended with a flow left: %v", s.slot(0))
		}
		s.setFlows(0)
		time.Sleep(drainPoll + 50*time.Millisecond)
		if from := s.slot(0).FormerOwners; len(from) != 1 {
			t.Fatal("the drain ended after a single look without a flow")
		}
		time.Sleep(drainPoll)
		if from := s.slot(0).FormerOwners; len(from) != 0 {
			t.Fatalf("the drain goes on without a flow: %v", s.slot(0))
		}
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
		s := runSparing(t, handedOver(t), &coordtest.ModelKernel{}, nil)
		defer s.stop()
		s.setFlows(3)
		time.Sleep(55 * time.Second)
		if from := s.slot(0).FormerOwners; len(from) != 1 {
			t.Fatal("the drain ended before its limit of a minute")
		}
		time.Sleep(10 * time.Second)
		if from := s.slot(0).FormerOwners; len(from) != 0 {
			t.Fatal("the drain goes on beyond its limit")
		}
		s.kernel.Mu.Lock()
		defer s.kernel.Mu.Unlock()
		if !slices.Equal(s.kernel.Resets, []string{"web 0"}) {
			t.Errorf("connections reset: %q, want those of bucket 0", s.kernel.Resets)
		}
	})
}

// setFlows has the kernel count n flows in bucket 0.
func (s *single) setFlows(n int) {
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	s.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{"web": {0: {Active: n}}}
}

func TestNodeWithoutCarrierGivesUpItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		s := runSparing(t, h, &coordtest.ModelKernel{}, nil)
		defer s.stop()
		s.progress.Learn(coordtest.Released("b", 1000)) // b follows, silently
		time.Sleep(time.Second)
		if n := s.own().Len(); n != 2 {
			t.Fatalf("%d buckets to begin with", n)
		}
		s.kernel.Mu.Lock()
		s.kernel.NoCarrier = true
		s.kernel.Mu.Unlock()
		s.kernel.Drift() // the kernel tells of the link
		time.Sleep(200 * time.Millisecond)
		if n := s.own().Len(); n != 0 {
			t.Fatalf("%d buckets without carrier", n)
		}
	})
}
