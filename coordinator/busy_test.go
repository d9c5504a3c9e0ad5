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
	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// On a node with very many flows a count takes long. Its drains and whoever
// asks for the status leave most of a processor to its servers.
func TestCountingFlowsLeavesTheProcessorAlone(t *testing.T) {
	const take, span = 500 * time.Millisecond, time.Minute
	const most = int(span/(10*take)) + 2
	for name, tc := range map[string]struct {
		history func(*testing.T) *coordtest.History
		ask     func(*testing.T, *single)
	}{
		"a drain":       {handedOver, func(*testing.T, *single) {}},
		"those who ask": {func(t *testing.T) *coordtest.History { return coordtest.NewHistory(t) }, func(t *testing.T, s *single) { askForFlows(t, s, span) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := runSparing(t, tc.history(t), &coordtest.ModelKernel{CountTime: take}, nil)
				defer s.stop()
				s.setFlows(3)
				began := time.Now()
				tc.ask(t, s)
				time.Sleep(span - time.Since(began))
				if counts := s.counts(); counts < 2 || counts > most {
					t.Errorf("flows were counted %d times in %v, want 2 to %d", counts, span, most)
				}
			})
		})
	}
}

// askForFlows has three ask all the time.
func askForFlows(t *testing.T, s *single, span time.Duration) {
	var asking sync.WaitGroup
	for range 3 {
		asking.Go(func() {
			for until := time.Now().Add(span); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
				_, err := s.handoff.Flows()
				assert.NoError(t, err)
			}
		})
	}
	asking.Wait()
}

// counts is how often the kernel has counted flows.
func (s *single) counts() int {
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	return s.kernel.Counts
}

// A process that is stopped in a count must not rest for nineteen times as long.
func TestADrainEndsSoonAfterAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runSparing(t, handedOver(t), &coordtest.ModelKernel{CountTime: 5 * time.Minute}, nil)
		defer s.stop()
		time.Sleep(10 * time.Minute)
		if counts := s.counts(); counts != 1 {
			t.Fatalf("%d counts ended", counts)
		}
		time.Sleep(40 * time.Second)
		if from := s.slot(0).FormerOwners; len(from) != 0 {
			t.Fatalf("the drain goes on: %v", s.slot(0))
		}
	})
}

// A node that takes long to count its flows costs the status that figure alone: the
// leader says that it leads, and the others hear it from the leader.
func TestStatusGoesWithoutALongCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := perform(t, 3, 30, plan.Damping{})
		defer p.stop()
		time.Sleep(time.Second)
		const take = time.Minute
		p.kernel.SetCountTime(take)
		defer time.Sleep(2 * take) // the bubble waits for no count
		asked := time.Now()
		told := p.c.server.Reporter.Status(t.Context())
		if took := time.Since(asked); took > 2*time.Second || !told.Cluster.Quorum {
			t.Errorf("the leader told %+v after %v", told.Cluster, took)
		}
		if share := told.Services[0].Nodes[0]; !share.Uncounted {
			t.Errorf("flows that were not counted are told as %+v", share)
		}
		if share := p.c.server.Reporter.Local().Services[0].Nodes[0]; !share.Uncounted {
			t.Errorf("without a leader, they are told as %+v", share)
		}
		follower := New(Config{Node: "b", Timing: p.timing}, &coordtest.Store{
			History: coordtest.NewHistory(t), Lead: cluster.Leadership{Term: coordtest.Term, Addr: "a:7440"},
		}, &coordtest.ModelKernel{}, leaderOnly{p.c}, slog.New(slog.DiscardHandler))
		if told := follower.server.Reporter.Status(t.Context()); !told.Cluster.Quorum || told.Cluster.Leader != "a" {
			t.Errorf("a follower told %+v, %q", told.Cluster, told.Warnings)
		}
	})
}

// leaderOnly is a network in which the leader can be asked for the status.
type leaderOnly struct{ *Coordinator }

func (l leaderOnly) Call(ctx context.Context, _, path string, _, answer any) error {
	if path != protocol.PathStatus {
		return errors.New("not asked for here: " + path)
	}
	told := make(chan api.Status, 1)
	go func() { told <- l.server.Reporter.Status(ctx) }()
	select {
	case *answer.(*api.Status) = <-told:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
