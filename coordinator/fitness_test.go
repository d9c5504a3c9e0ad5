package coordinator

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// fakeHealth gives verdicts as the test says.
type fakeHealth struct {
	mu       sync.Mutex
	verdict  health.Verdict
	changed  func()
	finished bool
}

func (checks *fakeHealth) Run(ctx context.Context, changed func()) error {
	checks.mu.Lock()
	checks.changed = changed
	checks.mu.Unlock()
	<-ctx.Done()
	checks.finished = true
	return nil
}

func (checks *fakeHealth) Verdicts() map[string]health.Verdict {
	checks.mu.Lock()
	defer checks.mu.Unlock()
	return map[string]health.Verdict{"web": checks.verdict}
}

func (checks *fakeHealth) Measure() map[string]health.Measured {
	return map[string]health.Measured{"web": {}}
}

func (checks *fakeHealth) setVerdict(v health.Verdict) {
	checks.mu.Lock()
	before := checks.verdict
	checks.verdict = v
	changed := checks.changed
	checks.mu.Unlock()
	if before.State != v.State {
		changed()
	}
}

var (
	well = health.Verdict{State: health.Passing}
	ill  = health.Verdict{State: health.Failing, Reason: "connection refused"}
)

// startTwoWithChecks starts node a beside b, which follows silently, with half of the
// four buckets each, and a's fakeHealth.
func startTwoWithChecks(t *testing.T, onFail string) (*coordinatorFixture, *fakeHealth) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	d := coordtest.Definition("web", 4)
	d.OnFail = onFail
	h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
	h.Replan()
	checks := &fakeHealth{verdict: well}
	f := startWithoutDeaths(t, h, &coordtest.ModelKernel{}, checks)
	f.progress.Learn(coordtest.Released("b", 1000))
	time.Sleep(time.Second)
	if n := f.own().Len(); n != 2 {
		t.Fatalf("%d buckets to begin with", n)
	}
	return f, checks
}

func TestUnhealthyNodeGivesUpItsShareAndGetsItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, checks := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		checks.setVerdict(ill)
		time.Sleep(30 * time.Millisecond) // no renewal, and no step of the leader, is waited for
		assert.Zero(t, f.own().Len(), "buckets while the check fails")
		assert.Equal(t, "connection refused", f.store.State().Nodes["a"].NotReady["web"], "the reason that the cluster knows")
		// The flows of before go on.
		time.Sleep(5 * time.Second)
		assert.Len(t, f.slot(0).FormerOwners, 1, "the drain ended with a flow left: %+v", f.slot(0))
		assert.Empty(t, f.kernel.Resets, "connections reset")
		checks.setVerdict(well)
		time.Sleep(400 * time.Millisecond)
		assert.Equal(t, 2, f.own().Len(), "buckets once the check passes again")
	})
}

// Connections are reset at once. The drain ends when nobody can ask any more
// whose a SYN is that was held meanwhile.
func TestCutResetsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, checks := startTwoWithChecks(t, cluster.OnFailCut)
		defer f.stop()
		f.setFlows(1)
		checks.setVerdict(ill)
		drains := func(former ...string) {
			t.Helper()
			for _, b := range []hashmode.Bucket{0, 1} {
				if slot := f.slot(b); slot.Owner != "b" || !slices.Equal(slot.FormerOwners, former) {
					t.Errorf("bucket %d: %+v", b, slot)
				}
			}
			f.kernel.Mu.Lock()
			defer f.kernel.Mu.Unlock()
			if want := []string{"web 0-1"}; !slices.Equal(f.kernel.Resets, want) {
				t.Errorf("connections reset: %q, not those of %q", f.kernel.Resets, want)
			}
		}
		time.Sleep(50 * time.Millisecond) // two barriers: of the release, and of the end
		drains("a")
		time.Sleep(300 * time.Millisecond) // a lease: b asks for so long
		drains("a")
		time.Sleep(300 * time.Millisecond)
		drains()
	})
}

// A node alone keeps its buckets, ill or not: nobody else could answer.
func TestTheLastNodeKeepsItsBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		checks := &fakeHealth{verdict: well}
		f := startWithChecks(t, h, &coordtest.ModelKernel{}, checks)
		defer f.stop()
		time.Sleep(time.Second)
		checks.setVerdict(ill)
		time.Sleep(time.Second)
		if n := f.own().Len(); n != 4 {
			t.Errorf("%d buckets", n)
		}
	})
}

// A server that is not judged yet: a node whose kernel answers goes on, any
// other waits for the first success.
func TestReadinessBeforeFirstHealthVerdict(t *testing.T) {
	for _, answering := range []bool{true, false} {
		t.Run(fmt.Sprint("answering ", answering), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := coordtest.NewHistory(t)
				h.Join("a", 1)
				h.Join("b", 1)
				h.Define("web", 4)
				h.Replan()
				kernel := &coordtest.ModelKernel{}
				if answering {
					kernel.Index, kernel.HasIndex, kernel.LeaseEnd = h.State.Index, true, time.Now().Add(10*time.Second)
				}
				checks := &fakeHealth{}
				f := startWithoutDeaths(t, h, kernel, checks)
				defer f.stop()
				f.progress.Learn(coordtest.Released("b", 1000))
				time.Sleep(time.Second)
				why, unfit := f.store.State().Nodes["a"].NotReady["web"]
				if unfit == answering || unfit && why != "its check has not passed yet" {
					t.Errorf("unfit %v: %q", unfit, why)
				}
				checks.setVerdict(well)
				time.Sleep(time.Second)
				if n := f.own().Len(); n != 2 {
					t.Errorf("%d buckets after the first success", n)
				}
			})
		})
	}
}

// Checks that a reload has changed know nothing at first. That costs a node that
// answers neither its share nor a connection, though its agent began on a machine that
// had just booted.
func TestChangedChecksCostNoShareOrConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, checks := startTwoWithChecks(t, cluster.OnFailCut)
		defer f.stop()
		f.setFlows(1)
		f.cfg.File = &fakeConfigFile{checks: func() { checks.setVerdict(health.Verdict{}) }}
		_, err := f.Reload()
		require.NoError(t, err)
		time.Sleep(time.Second)
		if n, why := f.own().Len(), f.store.State().Nodes["a"].NotReady; n != 2 || len(why) > 0 || len(f.kernel.Resets) > 0 {
			t.Errorf("%d buckets, unfit: %v, reset: %v", n, why, f.kernel.Resets)
		}
	})
}

// An illness that the cluster knows of outlasts a restart of the agent.
func TestFailedCheckOutlastsAgentRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a", NotReady: map[string]string{"web": "refused"}}})
		h.Replan()
		f := startWithoutDeaths(t, h, &coordtest.ModelKernel{Index: h.State.Index, HasIndex: true, LeaseEnd: time.Now().Add(10 * time.Second)}, &fakeHealth{})
		defer f.stop()
		time.Sleep(time.Second)
		if why := f.store.State().Nodes["a"].NotReady["web"]; why != "refused" {
			t.Errorf("unfit because %q", why)
		}
	})
}

func TestStatusSaysWhyANodeDoesNotServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, checks := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		checks.setVerdict(ill)
		time.Sleep(100 * time.Millisecond)
		got := f.server.Reporter.Status(t.Context())
		if why := got.Services[0].Nodes[0].Unfit; why != "connection refused" {
			t.Errorf("%+v", got.Services[0].Nodes[0])
		}
		if want := "a: cannot serve web: connection refused"; len(got.Warnings) == 0 || got.Warnings[0] != want {
			t.Errorf("warnings %q, not %q", got.Warnings, want)
		}
	})
}

// A server that changes its state a hundred times a second costs the leader no
// more than a commit in a lease.
func TestAFlappingServerIsHeardOnceInALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, checks := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		entries := 0
		f.store.OnPropose = func(c cluster.Command) {
			if c.SetReadiness != nil {
				entries++
			}
		}
		const leases = 20
		for i := range leases * 30 { // every 10 ms, for 20 leases of 300 ms
			checks.setVerdict([]health.Verdict{ill, well}[i%2])
			time.Sleep(10 * time.Millisecond)
		}
		if entries == 0 || entries > leases+1 {
			t.Errorf("%d entries in %d leases", entries, leases)
		}
	})
}

// While nobody serves, those who could answer all the same do.
func TestFallbackWhileNobodyServesP36(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 9)
	h.Replan()
	fall := func(node string, passes bool) {
		h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{
			Node: node, NotReady: map[string]string{"web": "refused"}, FallbackReady: map[string]bool{"web": passes},
		}})
		h.Replan()
	}
	fall("a", false)
	fall("b", false)
	if got := h.Counts("web"); got["c"] != 9 {
		t.Errorf("c alone serves: %v", got)
	}
	fall("c", false)
	if got := h.Counts("web"); got["a"] != 3 || got["b"] != 3 {
		t.Errorf("nobody serves, and the shares are not the usual ones (rule P36): %v", got)
	}
	h.Die("c")
	if got := h.Counts("web"); got["a"]+got["b"] != 9 {
		t.Errorf("its owner is dead: %v", got)
	}
	fall("b", true)
	if got := h.Counts("web"); got["b"] != 9 {
		t.Errorf("b alone passes the lighter check: %v", got)
	}
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a"}})
	h.Replan()
	if got := h.Counts("web"); got["a"] != 9 {
		t.Errorf("a serves again: %v", got)
	}
}
