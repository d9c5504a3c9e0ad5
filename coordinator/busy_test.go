package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// On a node with very many flows a count takes long. Its drains and whoever
// asks for the status leave most of a processor to its servers.
func TestFlowCountsAreRateLimited(t *testing.T) {
	const take, span = 500 * time.Millisecond, time.Minute
	const most = int(span/(10*take)) + 2
	for name, tc := range map[string]struct {
		history func(*testing.T) *coordtest.History
		ask     func(*testing.T, *coordinatorFixture)
	}{
		"a drain":       {handedOver, func(*testing.T, *coordinatorFixture) {}},
		"those who ask": {func(t *testing.T) *coordtest.History { return coordtest.NewHistory(t) }, func(t *testing.T, f *coordinatorFixture) { askForFlows(t, f, span) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startWithoutDeaths(t, tc.history(t), &coordtest.ModelKernel{CountTime: take}, nil)
				defer f.stop()
				f.setFlows(3)
				began := time.Now()
				tc.ask(t, f)
				time.Sleep(span - time.Since(began))
				if counts := f.counts(); counts < 2 || counts > most {
					t.Errorf("flows were counted %d times in %v, want 2 to %d", counts, span, most)
				}
			})
		})
	}
}

// askForFlows has three ask all the time.
func askForFlows(t *testing.T, f *coordinatorFixture, span time.Duration) {
	var asking sync.WaitGroup
	for range 3 {
		asking.Go(func() {
			for until := time.Now().Add(span); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
				_, err := f.handoff.Flows()
				assert.NoError(t, err)
			}
		})
	}
	asking.Wait()
}

// counts is how often the kernel has counted flows.
func (f *coordinatorFixture) counts() int {
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	return f.kernel.Counts
}

// A process that is stopped in a count must not rest for nineteen times as long.
func TestADrainEndsSoonAfterAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startWithoutDeaths(t, handedOver(t), &coordtest.ModelKernel{CountTime: 5 * time.Minute}, nil)
		defer f.stop()
		time.Sleep(10 * time.Minute)
		if counts := f.counts(); counts != 1 {
			t.Fatalf("%d counts ended", counts)
		}
		time.Sleep(40 * time.Second)
		if from := f.slot(0).FormerOwners; len(from) != 0 {
			t.Fatalf("the drain goes on: %v", f.slot(0))
		}
	})
}

// A node that takes long to count its flows costs the status that figure alone: the
// leader says that it leads, and the others hear it from the leader.
func TestStatusGoesWithoutALongCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startCluster(t, 3, 30, plan.Damping{})
		defer sc.stop()
		time.Sleep(time.Second)
		const take = time.Minute
		sc.kernel.SetCountTime(take)
		defer time.Sleep(2 * take) // the bubble waits for no count
		asked := time.Now()
		told := sc.c.server.Reporter.Status(t.Context())
		if took := time.Since(asked); took > 2*time.Second || !told.Cluster.Quorum {
			t.Errorf("the leader told %+v after %v", told.Cluster, took)
		}
		if share := told.Services[0].Nodes[0]; !share.Uncounted {
			t.Errorf("flows that were not counted are told as %+v", share)
		}
		if share := sc.c.server.Reporter.Local().Services[0].Nodes[0]; !share.Uncounted {
			t.Errorf("without a leader, they are told as %+v", share)
		}
		follower := New(Config{Node: "b", Timing: sc.timing}, &coordtest.Store{
			History: coordtest.NewHistory(t), Lead: cluster.Leadership{Term: coordtest.Term, Addr: "a:7440"},
		}, &coordtest.ModelKernel{}, statusPeers{sc.c}, slog.New(slog.DiscardHandler))
		if told := follower.server.Reporter.Status(t.Context()); !told.Cluster.Quorum || told.Cluster.Leader != "a" {
			t.Errorf("a follower told %+v, %q", told.Cluster, told.Warnings)
		}
	})
}

// statusPeers is a network in which the leader can be asked for the status.
type statusPeers struct{ *Coordinator }

func (p statusPeers) Call(ctx context.Context, _, path string, _, answer any) error {
	if path != protocol.PathStatus {
		return errors.New("not asked for here: " + path)
	}
	told := make(chan api.Status, 1)
	go func() { told <- p.server.Reporter.Status(ctx) }()
	select {
	case *answer.(*api.Status) = <-told:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
