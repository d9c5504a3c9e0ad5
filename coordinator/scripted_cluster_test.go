package coordinator

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// scriptedCluster is a cluster that a real node a leads, while the test plays the
// other nodes: they renew, fall ill, die and come back. Every command is kept
// with its time. The test runs in a synctest bubble.
type scriptedCluster struct {
	t             *testing.T
	c             *Coordinator
	kernel        *coordtest.ModelKernel
	timing        protocol.Timing
	damping       plan.Damping
	stop          func()
	rate          func(hashmode.Bucket) float64 // load of each bucket
	startFollower func(name string)             // has a node play
	following     sync.WaitGroup

	*coordtest.Store
	mu        sync.Mutex
	entries   []appliedCommand
	followers map[string]*fakeFollower
}

// appliedCommand is a command that was applied.
type appliedCommand struct {
	at            time.Time
	before, after *cluster.State
	command       cluster.Command
}

// fakeFollower is a node that the test plays.
type fakeFollower struct {
	alive   bool
	process int64
	ill     map[string]string
	renewed time.Time
	died    time.Time
	mute    bool // it does not tell its load
}

// startCluster starts a cluster of nodes a, b, c, … with even shares, past its
// first formation.
func startCluster(t *testing.T, nodes, buckets int, d plan.Damping) *scriptedCluster {
	h := coordtest.NewHistory(t)
	for i := range nodes {
		h.Join(string(rune('a'+i)), 1)
	}
	h.Define("web", buckets)
	h.Replan()
	h.Must(cluster.Command{Formed: &cluster.Formed{Term: coordtest.Term}})
	return startClusterFrom(t, h, d, func(hashmode.Bucket) float64 { return 0 })
}

// startClusterFrom goes on from a history.
func startClusterFrom(t *testing.T, h *coordtest.History, d plan.Damping, rate func(hashmode.Bucket) float64) *scriptedCluster {
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	sc := &scriptedCluster{t: t, kernel: &coordtest.ModelKernel{}, rate: rate, timing: timing, damping: d, followers: map[string]*fakeFollower{}, Store: coordtest.NewLeader(h)}
	sc.c = New(Config{Node: "a", Timing: timing, Damping: d, Load: sc}, sc, sc.kernel, loadPeers{sc}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- sc.c.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
	sc.startFollower = func(name string) {
		sc.mu.Lock()
		sc.followers[name] = &fakeFollower{alive: true, process: 1, ill: map[string]string{}}
		sc.mu.Unlock()
		sc.following.Go(func() { sc.runFollower(ctx, name) })
	}
	for _, name := range sc.Store.State().NodeNames() {
		if name != "a" {
			sc.startFollower(name)
		}
	}
	sc.stop = func() {
		cancel()
		sc.following.Wait()
		assert.NoError(t, <-done)
	}
	return sc
}

// join adds a node to the cluster.
func (sc *scriptedCluster) join(name string) {
	sc.t.Helper()
	join := cluster.Join{Name: name, ServerID: "id-" + name, Listen: name + ":7440", Weight: 1}
	_, err := sc.Propose(sc.t.Context(), cluster.Command{Join: &join})
	require.NoError(sc.t, err)
	sc.startFollower(name)
}

// Propose keeps what is applied.
func (sc *scriptedCluster) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	before := sc.Store.State()
	index, err := sc.Store.Propose(ctx, c)
	if err == nil && c.NoOp == nil {
		sc.entries = append(sc.entries, appliedCommand{time.Now(), before, sc.Store.State(), c})
	}
	return index, err
}

// runFollower renews the leases of one node while it lives. It follows at once.
func (sc *scriptedCluster) runFollower(ctx context.Context, name string) {
	ticker := time.NewTicker(sc.timing.Renew)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		sc.mu.Lock()
		follower := *sc.followers[name]
		held := sc.Store.State().Index
		r := protocol.Renewal{Node: name, ServerID: "id-" + name, Process: follower.process, Applied: held, Released: held, NotReady: maps.Clone(follower.ill)}
		sc.mu.Unlock()
		if !follower.alive {
			continue
		}
		sent := time.Now()
		if _, err := sc.c.node.leader.Grant(ctx, r); err == nil {
			sc.mu.Lock()
			sc.followers[name].renewed = sent
			sc.mu.Unlock()
		}
	}
}

// set changes a follower.
func (sc *scriptedCluster) set(name string, change func(*fakeFollower)) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	change(sc.followers[name])
}

// mute reports whether a follower does not tell its load.
func (sc *scriptedCluster) mute(name string) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.followers[name].mute
}

func (sc *scriptedCluster) kill(name string) {
	sc.set(name, func(follower *fakeFollower) { follower.alive, follower.died = false, time.Now() })
}

func (sc *scriptedCluster) revive(name string) {
	sc.set(name, func(follower *fakeFollower) { follower.alive, follower.process = true, follower.process+1 })
}

func (sc *scriptedCluster) setIll(name, service string, ill bool) {
	if name == "a" {
		sc.kernel.Mu.Lock()
		sc.kernel.NoCarrier = ill
		sc.kernel.Mu.Unlock()
		sc.kernel.Drift()
		return
	}
	sc.set(name, func(follower *fakeFollower) {
		delete(follower.ill, service)
		if ill {
			follower.ill[service] = "ill"
		}
	})
}

// logged returns what has been applied since the start.
func (sc *scriptedCluster) logged() []appliedCommand {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return slices.Clone(sc.entries)
}

// rebalanceTimes lists the buckets that were moved though their owner served, with
// the time.
func rebalanceTimes(entries []appliedCommand) map[hashmode.Bucket][]time.Time {
	all := map[hashmode.Bucket][]time.Time{}
	for _, e := range entries {
		if e.command.Assign == nil {
			continue
		}
		for b, slot := range e.before.Services["web"].Map.All() {
			if owner, known := e.before.Nodes[slot.Owner]; known && owner.Serves("web") && e.after.Services["web"].Map.At(b).Owner != slot.Owner {
				all[b] = append(all[b], e.at)
			}
		}
	}
	return all
}

// assertMovesDamped demands that in no round more buckets were moved for evenness than
// the damping allows, and none twice.
func (sc *scriptedCluster) assertMovesDamped() {
	sc.t.Helper()
	var all []time.Time
	for b, times := range rebalanceTimes(sc.logged()) {
		for i := 1; i < len(times); i++ {
			if d := times[i].Sub(times[i-1]); d <= sc.damping.Round {
				sc.t.Errorf("bucket %d was moved twice within %v", b, d)
			}
		}
		all = append(all, times...)
	}
	slices.SortFunc(all, time.Time.Compare)
	for i := range all {
		if n := i + sc.damping.MovesPerRound; n < len(all) && all[n].Sub(all[i]) <= sc.damping.Round {
			sc.t.Errorf("more than %d buckets were moved within %v", sc.damping.MovesPerRound, all[n].Sub(all[i]))
			return
		}
	}
}

// assertNoRebalanceAfterDeath demands that nothing was evened out in the middle of a failure.
func (sc *scriptedCluster) assertNoRebalanceAfterDeath() {
	sc.t.Helper()
	var death time.Time
	for _, e := range sc.logged() {
		if e.command.NodeDead != nil {
			death = e.at
		}
		if len(rebalanceTimes([]appliedCommand{e})) > 0 && e.at.Sub(death) < pauseAfterFailure*sc.timing.Lease {
			sc.t.Errorf("shares were evened out %v after a death", e.at.Sub(death))
		}
	}
}

// requireLivingOwners demands that every bucket has an owner that lives (I2).
func (sc *scriptedCluster) requireLivingOwners() {
	sc.t.Helper()
	st := sc.Store.State()
	for b, slot := range st.Services["web"].Map.All() {
		if n, known := st.Nodes[slot.Owner]; !known || n.Failed {
			sc.t.Fatalf("bucket %d has no living owner: %+v", b, slot)
		}
	}
}

// losses counts how often each node was lost to the service.
func losses(entries []appliedCommand) map[string]int {
	n := map[string]int{}
	for _, e := range entries {
		if f := e.command.SetReadiness; f != nil && f.NotReady["web"] != "" && e.before.Nodes[f.Node].NotReady["web"] == "" {
			n[f.Node]++
		}
	}
	return n
}

// names are all nodes.
func (sc *scriptedCluster) names() []string { return sc.Store.State().NodeNames() }

// seeded returns random numbers that a seed repeats.
func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }
