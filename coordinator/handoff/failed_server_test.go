package handoff

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// switchedHealth has the verdict on web that the test sets.
type switchedHealth struct {
	*health.Monitor
	passes atomic.Bool
}

func (h *switchedHealth) Verdicts() map[string]health.Verdict {
	if h.passes.Load() {
		return map[string]health.Verdict{"web": {State: health.Passing}}
	}
	return map[string]health.Verdict{"web": {State: health.Failing, Reason: "status is 503", Alive: true}}
}

func (f *nodeFixture) logCheck(node string, passes bool) {
	f.commit(func(st *cluster.State) {
		n := st.Nodes[node]
		n.NotReady, n.FallbackReady = nil, nil
		if !passes {
			n.NotReady, n.FallbackReady = map[string]string{"web": "status is 503"}, map[string]bool{"web": true}
		}
		st.Nodes[node] = n
	})
}

// failCheck starts the node, and moves its buckets to b because its check fails. Each bucket has a connection.
func (f *nodeFixture) failCheck(onFail string) *switchedHealth {
	checks := &switchedHealth{Monitor: health.NewMonitor(nil, slog.New(slog.DiscardHandler))}
	f.health = checks
	f.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{"web": {2: {Active: 1}, 3: {Active: 1}}}
	f.changeService("web", func(v *cluster.Service) { v.OnFail, v.Drain = onFail, 10*time.Minute })
	f.start()
	f.logCheck("a", false)
	moved := cluster.Slot{Owner: "b", FormerOwners: []string{"a"}, MovedAt: f.store.State().Index + 1}
	f.changeService("web", func(v *cluster.Service) {
		v.Map = coordtest.MapOf(cluster.Slot{Owner: "b"}, cluster.Slot{Owner: "b"}, moved, moved)
	})
	return checks
}

// resetsWithin returns the kinds of reset that the kernel gets in some time.
func (f *nodeFixture) resetsWithin(d time.Duration) (resets []string) {
	f.pass(d)
	f.kernel.set(func() { resets, f.kernel.Resets = slices.Compact(f.kernel.Resets), nil })
	return resets
}

func TestClientsLeaveAFailedServerP42(t *testing.T) {
	idle, all := "web 2-3 idle", "web 2-3"
	leave := func(f *nodeFixture) {
		assert.Empty(f.t, f.resetsWithin(9*time.Second))
		assert.Equal(f.t, []string{idle}, f.resetsWithin(20*time.Second))
		assert.Contains(f.t, f.resetsWithin(4*time.Second), all)
	}
	withNode(t, "a peer passes", func(f *nodeFixture) {
		f.failCheck(cluster.OnFailMoveUDP)
		leave(f)
	})
	withNode(t, "on_fail is drain", func(f *nodeFixture) {
		f.failCheck(cluster.OnFailDrain)
		assert.Empty(t, f.resetsWithin(9*time.Minute))
	})
	withNode(t, "the check passes again, and the node is on probation", func(f *nodeFixture) {
		checks := f.failCheck(cluster.OnFailMoveUDP)
		assert.Empty(t, f.resetsWithin(9*time.Second))
		checks.passes.Store(true)
		assert.Empty(t, f.resetsWithin(time.Minute))
	})
	withNode(t, "the peer fails, too, and recovers first", func(f *nodeFixture) {
		f.failCheck(cluster.OnFailMoveUDP)
		assert.Empty(t, f.resetsWithin(9*time.Second))
		f.logCheck("b", false)
		assert.Empty(t, f.resetsWithin(time.Minute))
		f.logCheck("b", true)
		leave(f)
	})
	withNode(t, "the node has lost its lease", func(f *nodeFixture) {
		f.failCheck(cluster.OnFailMoveUDP)
		assert.Empty(t, f.resetsWithin(9*time.Second))
		f.kernel.set(func() { f.kernel.LeaseEnd = time.Now() })
		assert.Empty(t, f.resetsWithin(time.Minute))
	})
}
