package handoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const drainLease = 4 * time.Second

// A drainScene is node a of two, which has released its only bucket to b. The test plays its loops.
type drainScene struct {
	*Node
	t       *testing.T
	history *coordtest.History
	kernel  coordtest.ModelKernel
	around  surroundings
	counts  bucketsBy[drain]
}

// withDrain runs a subtest with a fake clock.
func withDrain(t *testing.T, name string, test func(*drainScene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 1)
			h.Change("web", survives)
			h.Pin("0", "a")
			h.Pin("0", "b")
			s := &drainScene{t: t, history: h}
			s.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{} // nil is a count that has failed
			s.Node = newNode("a", protocol.Timing{Lease: drainLease}, h, &s.kernel, &s.around)
			runCleaner(t, s.cleaner)
			s.apply()
			assert.Equal(t, h.State.Index, s.progress.own().Released, "released")
			test(s)
		})
	})
}

func (s *drainScene) apply() { assert.NoError(s.t, s.applier.apply(), "error") }
func (s *drainScene) count() { s.counts = s.drains.count(s.counts) }

func (s *drainScene) setClaim(st *cluster.State) {
	s.applier.claimed, s.applier.inSync = st, false
	s.applier.graces.setClaim(st)
	s.apply()
}

func TestAClaimUndoesTheEndOfADrainP16(t *testing.T) {
	type events []func(*drainScene)
	count, apply := (*drainScene).count, (*drainScene).apply
	begin := func(s *drainScene) { s.setClaim(s.history.State) }
	end := func(s *drainScene) { s.setClaim(nil) }
	logged := func(s *drainScene) { s.applier.graces.unlogged = false }
	for name, c := range map[string]struct {
		events events
		ends   bool
	}{
		"no claim":                    {events{count, count}, true},
		"decided before the claim":    {events{count, count, begin, end}, false},
		"and closed":                  {events{count, count, apply, begin, end}, false},
		"counted during it":           {events{begin, count, count, end}, false},
		"an older count is forgotten": {events{count, begin, count, end, logged, count}, false},
		"two counts after it":         {events{begin, count, end, logged, count, count}, true},
	} {
		withDrain(t, name, func(s *drainScene) {
			for _, happen := range c.events {
				happen(s)
			}
			s.apply()
			time.Sleep(time.Until(s.drains.askedUntil()))
			s.drains.finish(s.t.Context())
			assert.Equal(s.t, c.ends, s.kernel.Service("web").Draining.Empty(), "closed")
			assert.Equal(s.t, c.ends, len(s.around.told) > 0, "reported")
		})
	}
}

// stampedLeader notes when it gets a command.
type stampedLeader struct {
	surroundings
	at time.Time
}

func (l *stampedLeader) EndDrains(context.Context, []cluster.EndDrain) error {
	l.at = time.Now()
	return nil
}

func TestADrainThatCutsFlowsIsReportedAfterHalfALeaseP30(t *testing.T) {
	for name, c := range map[string]struct {
		cuts bool
		wait time.Duration
	}{
		"flows are left": {true, drainLease / 2},
		"none is":        {false, 0},
	} {
		withDrain(t, name, func(s *drainScene) {
			st, leader := s.history.State, &stampedLeader{}
			s.drains.Leader = leader
			s.drains.ends.add(st.Services["web"], hashmode.NewSet(0), drainEnd{seen: st.Index, open: c.cuts})
			s.apply()
			closed := time.Now().Add(coordtest.BarrierTime)
			s.drains.finish(s.t.Context())
			assert.Equal(s.t, c.cuts, len(s.kernel.Resets) > 0, "reset")
			assert.Equal(s.t, c.wait, leader.at.Sub(closed), "reported after")
		})
	}
}

// stalledLeader keeps the first command, and never answers it. The node has a lease.
type stalledLeader struct {
	surroundings
	got cluster.Command
}

func (l *stalledLeader) EndDrains(ctx context.Context, ends []cluster.EndDrain) error {
	return l.Execute(ctx, cluster.Command{EndDrain: &ends[0]})
}

func (l *stalledLeader) Execute(ctx context.Context, c cluster.Command) error {
	if l.got.EndDrain != nil {
		return nil
	}
	l.got = c
	<-ctx.Done()
	return ctx.Err()
}

func (*stalledLeader) Left(time.Time) time.Duration { return drainLease }

func TestALateEndOfADrainCutsNoConnectionOfAClaimG6(t *testing.T) {
	withDrain(t, "the leader stalls", func(s *drainScene) {
		s.history.Change("web", func(d *cluster.Definition) { d.Grace = time.Minute })
		st, leader, graces := s.history.State, &stalledLeader{}, s.applier.graces
		s.drains.Leader, s.drains.Lease = leader, leader
		s.drains.ends.add(st.Services["web"], hashmode.NewSet(0), drainEnd{seen: st.Index})
		s.apply()
		s.drains.finish(s.t.Context())
		s.drains.finish(s.t.Context()) // the answer to a later one says nothing of the first
		time.Sleep(drainLease)
		s.setClaim(st)
		s.setClaim(nil)
		graces.look()

		s.history.Must(leader.got)
		s.apply()
		assert.Equal(s.t, "0", s.kernel.Service("web").Fenced.String(), "kept")
		due, _ := graces.look()
		for _, c := range due {
			s.history.Must(c)
		}
		time.Sleep(commitTime)
		graces.look()
		assert.False(s.t, graces.beyondMap(), "the log still lacks them")
	})
}
