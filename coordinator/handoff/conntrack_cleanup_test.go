package handoff

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// flushRecordingKernel says when it was told to forget flows.
type flushRecordingKernel struct {
	coordtest.ModelKernel
	takes   time.Duration
	fails   int
	mu      sync.Mutex
	deleted []hashmode.Set
}

func (k *flushRecordingKernel) forgot() []hashmode.Set {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.deleted)
}

func (k *flushRecordingKernel) DeleteFlows(_ []spec.Service, buckets map[string]hashmode.Set) error {
	time.Sleep(k.takes)
	if k.fails > 0 {
		k.fails--
		return errors.New("no conntrack")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.deleted = append(k.deleted, buckets["web"])
	return nil
}

// part is a ruleset in which a node has to do with some of 8 buckets.
func part(index uint64, own, inherit, drain, take hashmode.Set) spec.Ruleset {
	return spec.Ruleset{Index: index, Services: []spec.Service{{
		Name: "web", Hash: hashmode.Spec{Buckets: 8}, Own: own, TakenOver: inherit, Draining: drain, TakingOver: take,
	}}}
}

func cleaning(t *testing.T, k *flushRecordingKernel) *conntrackCleaner {
	cleaner := newConntrackCleaner(k, slog.New(slog.DiscardHandler), func(bucketSets) {})
	runCleaner(t, cleaner)
	return cleaner
}

func runCleaner(t *testing.T, d *conntrackCleaner) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- d.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-ended)
	})
}

func TestCleanupOfBucketsThatGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{}
		d := cleaning(t, k)
		none := hashmode.Set{}
		before := part(1, hashmode.NewSet(0), hashmode.NewSet(1), hashmode.NewSet(2, 3), hashmode.NewSet(4))
		after := part(2, hashmode.NewSet(1), none, hashmode.NewSet(0, 2), none)
		d.applied(before)
		d.applied(after)
		time.Sleep(time.Second)
		if len(k.forgot()) != 1 || k.forgot()[0].String() != "3-4" {
			t.Fatalf("cleaned up %v; 3 and 4 are given up", k.forgot())
		}
		d.applied(after)
		time.Sleep(time.Second)
		if len(k.forgot()) != 1 {
			t.Fatalf("cleaned up %v, though nothing more is given up", k.forgot())
		}
	})
}

// The first cleanup keeps connections that had ended just before.
func TestCleanupOnceMoreOfBucketsThatStayAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{}
		d := cleaning(t, k)
		none := hashmode.Set{}
		had, gone, back := part(1, hashmode.NewSet(0, 1, 2), none, none, none), part(2, none, none, none, none), part(3, none, none, none, hashmode.NewSet(1))
		d.applied(had)
		d.applied(gone)
		time.Sleep(time.Second)
		d.applied(back)
		time.Sleep(time.Minute)
		if len(k.forgot()) != 2 || k.forgot()[0].String() != "0-2" || k.forgot()[1].String() != "0,2" {
			t.Fatalf("cleaned up %v; 1 came back", k.forgot())
		}
	})
}

// Drains end one after another, for minutes. The first bucket does not wait for the last.
func TestCleanupOnceMoreWhileMoreBucketsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{}
		d := cleaning(t, k)
		none := hashmode.Set{}
		has := func(from hashmode.Bucket) spec.Ruleset { return part(1, none, none, hashmode.Range(from, 7), none) }
		d.applied(has(0))
		for b := range hashmode.Bucket(7) {
			d.applied(has(b + 1))
			time.Sleep(cleanupAgain / 4)
		}
		times := map[hashmode.Bucket]int{}
		for _, set := range k.forgot() {
			for b := range set.All() {
				times[b]++
			}
		}
		if times[0] != 2 || times[2] != 2 || times[6] != 1 {
			t.Errorf("told %v; the first buckets were given up longer than %v ago, the last one was not", k.forgot(), cleanupAgain)
		}
	})
}

// A process that starts does not know what conntrack remembers of buckets that other nodes had
// meanwhile.
func TestCleanupAtTheStartOfBucketsThatWereNotOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{}
		d := cleaning(t, k)
		now := part(9, hashmode.NewSet(0), hashmode.NewSet(1), hashmode.NewSet(2), hashmode.NewSet(3, 4))
		d.begin(now, map[string]hashmode.Set{"web": hashmode.NewSet(0, 3, 5)})
		time.Sleep(time.Second)
		if len(k.forgot()) != 1 || k.forgot()[0].String() != "4-7" {
			t.Fatalf("cleaned up %v; 0 to 2 are this node's, and 3 was taken before", k.forgot())
		}
	})
}

func TestABucketWaitsForItsCleanup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{takes: 40 * time.Millisecond}
		d := cleaning(t, k)
		all := hashmode.Range(0, 7)
		none := hashmode.Set{}
		d.applied(part(1, none, none, all, none))
		d.applied(part(2, none, none, none, none))
		synctest.Wait()
		began := time.Now()
		d.await(part(3, hashmode.NewSet(1), none, none, none), time.Second)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("a bucket that nobody else has flows in waits for %v", waited)
		}
		d.await(part(3, none, none, none, hashmode.NewSet(1)), time.Second)
		if waited, want := time.Since(began), 60*time.Millisecond; waited != want {
			t.Errorf("a bucket to take waits for %v, want %v: the barrier's 20 ms and 40 ms", waited, want)
		}
	})
}

func TestCleanupIsTriedAgainAndNotWaitedForWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &flushRecordingKernel{fails: 2}
		d := cleaning(t, k)
		all := hashmode.Range(0, 7)
		none := hashmode.Set{}
		d.applied(part(1, none, none, all, none))
		d.applied(part(2, none, none, none, none))
		began := time.Now()
		d.await(part(3, none, none, none, all), 75*time.Millisecond)
		if waited := time.Since(began); waited != 75*time.Millisecond || len(k.forgot()) != 0 {
			t.Fatalf("waited for %v, cleaned up %v", waited, k.forgot())
		}
		time.Sleep(3 * cleanupRetry)
		if len(k.forgot()) != 1 || k.forgot()[0].Len() != 8 {
			t.Fatalf("cleaned up after two tries that failed: %v", k.forgot())
		}
	})
}

// A node dies and gets its buckets back before its kernel has had a map without them. Their UDP flows have gone on
// at the other node, so conntrack must forget them before the next map.
func TestCleanupAfterADeathThatTheKernelHasMissed(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h, k := coordtest.NewHistory(t), &flushRecordingKernel{}
			h.Join("a", 1)
			h.Define("web", 4)
			h.Replan()
			h.Join("b", 1)
			start := func() *Node {
				n := newNode("a", protocol.Timing{Lease: time.Second}, h, k, &fakeDeps{})
				n.applier.opened.index = k.Index
				runCleaner(t, n.cleaner)
				return n
			}
			n := start()
			require.NoError(t, n.applier.apply())
			h.Die("a")
			h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "a", Term: coordtest.Term}})
			h.Pin("0-3", "a")
			h.Pin("2-3", "b") // these drain here
			if restarts {
				n = start()
			}
			require.NoError(t, n.applier.apply())
			assert.Equal(t, "0-3", hashmode.UnionOf(k.forgot()...).String(), "the buckets cleaned up, with a restart: %v", restarts)
		})
	}
}

func TestADrainingBucketThatReturnsDuringARestartKeepsItsFlows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, k := coordtest.NewHistory(t), &flushRecordingKernel{}
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Pin("0-1", "a")
		h.Pin("0-3", "b")
		first := newNode("a", protocol.Timing{}, h, k, &fakeDeps{})
		assert.NoError(t, first.applier.apply())
		assert.Equal(t, "0-1", k.Service("web").Draining.String(), "draining")

		h.Pin("0-3", "a")
		next := newNode("a", protocol.Timing{Lease: time.Second}, h, k, &fakeDeps{})
		next.applier.opened.index = k.Index
		runCleaner(t, next.cleaner)
		assert.NoError(t, next.applier.apply())
		assert.Equal(t, "2-3", hashmode.UnionOf(k.forgot()...).String(), "cleaned up")
	})
}
