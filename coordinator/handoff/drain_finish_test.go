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

// drainFixture is node a of two, which has released its only bucket to b. The test plays its loops.
type drainFixture struct {
	*Node
	t       *testing.T
	history *coordtest.History
	kernel  coordtest.ModelKernel
	deps    fakeDeps
	counts  bucketsBy[drain]
}

// withDrain runs a subtest with a fake clock.
func withDrain(t *testing.T, name string, test func(*drainFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 1)
			h.Change("web", survives)
			h.Pin("0", "a")
			h.Pin("0", "b")
			f := &drainFixture{t: t, history: h}
			f.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{} // nil is a count that has failed
			f.Node = newNode("a", protocol.Timing{Lease: drainLease}, h, &f.kernel, &f.deps)
			runCleaner(t, f.cleaner)
			f.apply()
			assert.Equal(t, h.State.Index, f.progress.own().Released, "released")
			test(f)
		})
	})
}

func (f *drainFixture) apply() { assert.NoError(f.t, f.applier.apply(), "error") }
func (f *drainFixture) count() { f.counts = f.drains.count(f.counts) }

func (f *drainFixture) setClaim(st *cluster.State) {
	f.applier.claimed, f.applier.inSync = st, false
	f.applier.graces.setClaim(st)
	f.apply()
}

func TestAClaimUndoesTheEndOfADrainP16(t *testing.T) {
	type events []func(*drainFixture)
	count, apply := (*drainFixture).count, (*drainFixture).apply
	begin := func(f *drainFixture) { f.setClaim(f.history.State) }
	end := func(f *drainFixture) { f.setClaim(nil) }
	logged := func(f *drainFixture) { f.applier.graces.unlogged = false }
	for name, c := range map[string]struct {
		events events
		ends   bool
	}{
		"no claim":                    {events: events{count, count}, ends: true},
		"decided before the claim":    {events: events{count, count, begin, end}, ends: false},
		"and closed":                  {events: events{count, count, apply, begin, end}, ends: false},
		"counted during it":           {events: events{begin, count, count, end}, ends: false},
		"an older count is forgotten": {events: events{count, begin, count, end, logged, count}, ends: false},
		"two counts after it":         {events: events{begin, count, end, logged, count, count}, ends: true},
	} {
		withDrain(t, name, func(f *drainFixture) {
			for _, happen := range c.events {
				happen(f)
			}
			f.apply()
			time.Sleep(time.Until(f.drains.askedUntil()))
			f.drains.finish(f.t.Context())
			assert.Equal(f.t, c.ends, f.kernel.Service("web").Draining.Empty(), "closed")
			assert.Equal(f.t, c.ends, len(f.deps.told) > 0, "reported")
		})
	}
}

// After `earshot out --now` each drain ends at once, and each such end would make the node ask again.
func TestAClaimantWhoseFlowsAreDroppedAsksForOneDrainG6(t *testing.T) {
	for name, c := range map[string]struct {
		dropFlows bool
		left      time.Duration
		asksAgain bool
	}{
		"it drains":             {left: drainLease, asksAgain: true},
		"its flows are dropped": {dropFlows: true, left: drainLease, asksAgain: false},
		"its state may be old":  {dropFlows: true, asksAgain: true},
	} {
		withDrain(t, name, func(f *drainFixture) {
			f.deps.left = c.left
			f.history.Change("web", func(d *cluster.Definition) { d.Grace = time.Second })
			f.history.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: c.dropFlows}})
			graces := f.applier.graces
			graces.accepted()
			graces.expectEnd()
			f.history.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: f.history.State.Index}})
			keep := []cluster.Command{{KeepFlows: &cluster.KeepFlows{Node: "a"}}}
			first, _ := graces.look()
			assert.Equal(f.t, keep, first, "the first request")
			second, _ := graces.look()
			assert.Equal(f.t, c.asksAgain, len(second) > 0, "a second request")
		})
	}
}

// recordingLeader notes when it gets a command.
type recordingLeader struct {
	fakeDeps
	at time.Time
}

func (l *recordingLeader) EndDrains(context.Context, []cluster.EndDrain) error {
	l.at = time.Now()
	return nil
}

func TestADrainThatCutsFlowsIsReportedAfterHalfALeaseP30(t *testing.T) {
	for name, c := range map[string]struct {
		cuts bool
		wait time.Duration
	}{
		"flows are left": {cuts: true, wait: drainLease / 2},
		"none is":        {cuts: false, wait: 0},
	} {
		withDrain(t, name, func(f *drainFixture) {
			st, leader := f.history.State, &recordingLeader{}
			f.drains.Leader = leader
			f.drains.ends.add(st.Services["web"], hashmode.NewSet(0), drainEnd{seen: st.Index, open: c.cuts})
			f.apply()
			closed := time.Now().Add(coordtest.BarrierTime)
			f.drains.finish(f.t.Context())
			assert.Equal(f.t, c.cuts, len(f.kernel.Resets) > 0, "reset")
			assert.Equal(f.t, c.wait, leader.at.Sub(closed), "reported after")
		})
	}
}

// stalledLeader keeps the first command, and never answers it. The node has a lease.
type stalledLeader struct {
	fakeDeps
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
	withDrain(t, "the leader stalls", func(f *drainFixture) {
		f.history.Change("web", func(d *cluster.Definition) { d.Grace = time.Minute })
		st, leader, graces := f.history.State, &stalledLeader{}, f.applier.graces
		f.drains.Leader, f.drains.Lease = leader, leader
		f.drains.ends.add(st.Services["web"], hashmode.NewSet(0), drainEnd{seen: st.Index})
		f.apply()
		f.drains.finish(f.t.Context())
		f.drains.finish(f.t.Context()) // the answer to a later one says nothing of the first
		time.Sleep(drainLease)
		f.setClaim(st)
		f.setClaim(nil)
		graces.look()

		f.history.Must(leader.got)
		f.apply()
		assert.Equal(f.t, "0", f.kernel.Service("web").Fenced.String(), "kept")
		due, _ := graces.look()
		for _, c := range due {
			f.history.Must(c)
		}
		time.Sleep(commitTime)
		graces.look()
		assert.False(f.t, graces.beyondMap(), "the log still lacks them")
	})
}
