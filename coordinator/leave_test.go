package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A node that stops while it takes buckets stops when it has: in those that it
// is taking, nobody would ask whose the flows are.
func TestLeavingNodeFinishesTaking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		pin := &cluster.Pin{Service: "web", Buckets: "0-3", Node: "a"}
		require.NoError(t, f.client.Execute(t.Context(), cluster.Command{Pin: pin}))
		time.Sleep(10 * time.Millisecond)
		require.False(t, f.kernel.Service("web").TakingOver.Empty(), "nothing is being taken")
		leaving, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		f.Leave(leaving)
		if got := f.kernel.Service("web").TakingOver; !got.Empty() || leaving.Err() != nil {
			t.Errorf("%s are still being taken (%v)", got, leaving.Err())
		}
	})
}

// A node that has given buckets away answers the questions about them before it
// stops: for a lease their new owners ask about every SYN. One that has given
// nothing away lately does not wait.
func TestLeavingNodeAnswersTheLastQuestions(t *testing.T) {
	for name, tc := range map[string]struct {
		before      time.Duration // from the move until the stop
		least, most time.Duration
	}{
		"at once":     {before: 5 * time.Millisecond, least: 450 * time.Millisecond, most: 600 * time.Millisecond},
		"soon":        {before: 250 * time.Millisecond, least: 200 * time.Millisecond, most: 350 * time.Millisecond},
		"much later":  {before: time.Second, most: 100 * time.Millisecond},
		"long before": {before: time.Minute, most: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
				defer f.stop()
				f.setFlows(1)
				require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}}))
				time.Sleep(tc.before)
				began := time.Now()
				leaving, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				f.Leave(leaving)
				if took := time.Since(began); took < tc.least || took > tc.most {
					t.Errorf("stopped after %v, want %v to %v", took, tc.least, tc.most)
				}
				assert.False(t, f.handoff.Releasing(), "it still releases")
				assert.Zero(t, f.own().Len(), "buckets that are not released")
			})
		})
	}
}

// What a node is told to give away while it stops it releases, too: its next
// process would be the first to say so.
func TestLeavingNodeReleasesWhatItCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.store.Mu.Lock()
		f.store.OnPropose = func(c cluster.Command) {
			if c.RestartLease != nil {
				f.store.History.Pin("0-3", "b") // committed just before
			}
		}
		f.store.Mu.Unlock()
		leaving, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		f.Leave(leaving)
		if slot := f.slot(0); f.handoff.Releasing() || !gave(f.handoff.Progress(), slot) || slot.Owner != "b" {
			t.Errorf("released %+v, bucket 0 is %+v", f.handoff.Progress(), slot)
		}
	})
}

// No stop takes longer than it may.
func TestLeavingNodeWaitsNoLongerThanItMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}}))
		began := time.Now()
		leaving, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		f.Leave(leaving)
		assert.LessOrEqual(t, time.Since(began), 200*time.Millisecond, "the time to stop")
	})
}

// A node whose machine stops leaves nothing behind that somebody would have to wait
// for, idle connections included, and is not waited for itself.
func TestRetiringNodeGivesItsShareAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		retiring, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		f.Retire(retiring)
		st := f.store.State()
		if !f.all(func(s cluster.Slot) bool { return s.Owner == "b" && len(s.FormerOwners) == 0 })() || retiring.Err() != nil {
			t.Errorf("left behind: %+v (%v)", st.Services["web"].Map, retiring.Err())
		}
		if a := st.Nodes["a"]; a.NotReady["web"] != protocol.Shutdown || a.RestartLease > 0 {
			t.Errorf("the cluster knows of it: %+v", a)
		}
	})
}

// A machine that shuts down keeps its connections while they have requests, up to the limit. A service
// that cuts its connections when its check fails does so, too.
func TestRetiringNodeWaitsForRequests(t *testing.T) {
	for _, onFail := range []string{cluster.OnFailDrain, cluster.OnFailCut} {
		for _, request := range []time.Duration{4 * time.Second, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				f, _ := startTwoWithChecks(t, onFail)
				defer f.stop()
				setBusy := func(n int) {
					f.kernel.Mu.Lock()
					defer f.kernel.Mu.Unlock()
					f.kernel.Busy = map[string]int{"web": n}
				}
				f.setFlows(1)
				setBusy(1)
				defer time.AfterFunc(request, func() { setBusy(0) }).Stop()
				began := time.Now()
				f.Retire(t.Context())
				if took, want := time.Since(began), min(request, LongestDrain); took < want || took > want+time.Second {
					t.Errorf("on_fail %s, a request of %v: the node ends after %v", onFail, request, took)
				}
			})
		}
	}
}

// What nobody else can serve is not waited for.
func TestTheLastNodeRetiresAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		f := startCoordinator(t, h)
		defer f.stop()
		time.Sleep(time.Second)
		retiring, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		f.Retire(retiring)
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("it takes %v", took)
		}
	})
}
