package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestTheOtherChecksTellFailingNodesApart(t *testing.T) {
	for name, tt := range map[string]struct {
		a, b       protocol.FailedChecks
		isFallback bool // b
	}{
		"both fail the wrong check": {a: protocol.FailedChecks{Count: 1}, b: protocol.FailedChecks{Count: 1}, isFallback: true},
		"b fails another one":       {a: protocol.FailedChecks{Count: 1}, b: protocol.FailedChecks{Count: 2}},
		"that one is late":          {a: protocol.FailedChecks{Count: 1}, b: protocol.FailedChecks{Count: 2, Uncertain: true}},
		"both are overloaded":       {a: protocol.FailedChecks{Count: 1, Uncertain: true}, b: protocol.FailedChecks{Count: 2, Uncertain: true}, isFallback: true},
		"b closes, and a is late":   {a: protocol.FailedChecks{Count: 1, Uncertain: true}, b: protocol.FailedChecks{Count: 1, Closing: 1}},
		"b has a dead port":         {a: protocol.FailedChecks{Count: 2, Closing: 2}, b: protocol.FailedChecks{Count: 1, Silent: 1}},
		"both have one":             {a: protocol.FailedChecks{Count: 1, Silent: 1}, b: protocol.FailedChecks{Count: 1, Silent: 1}, isFallback: true},
		"and b closes at the other": {a: protocol.FailedChecks{Count: 2, Silent: 1}, b: protocol.FailedChecks{Count: 2, Silent: 1, Closing: 1}},
		"a reports no checks":       {b: protocol.FailedChecks{Count: 2}, isFallback: true},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			for node, failed := range map[string]protocol.FailedChecks{"a": tt.a, "b": tt.b} {
				r := f.request(node)
				r.NotReady, r.FallbackReady = map[string]string{"web": "it fails"}, map[string]bool{"web": true}
				if failed.Count > 0 {
					r.FailedChecks = map[string]protocol.FailedChecks{"web": failed}
				}
				assert.NoError(f.t, f.renew(r), "renewal")
			}
			for range 2 {
				f.commitReports(f.t.Context(), time.Now())
			}
			assert.True(f.t, f.raft.State().Nodes["a"].FallbackReady["web"], "a is a fallback")
			assert.Equal(f.t, tt.isFallback, f.raft.State().Nodes["b"].FallbackReady["web"], "b is one")
		})
	}
}

func TestACommandEndsAProbationThatWouldRefuseIt(t *testing.T) {
	for name, c := range map[string]cluster.Command{
		"out":  {SetOut: &cluster.SetOut{Node: "a", Out: true}},
		"move": {Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: "b"}},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.damping.Store(&plan.Damping{Probation: time.Hour})
			failing := f.request("b")
			failing.NotReady = map[string]string{"web": "no carrier"}
			assert.NoError(f.t, f.renew(failing), "renewal")
			f.commitReports(f.t.Context(), time.Now())
			assert.Error(f.t, f.propose(f.t.Context(), c), "refused while b fails")
			repaired := f.request("b")
			repaired.Number++
			assert.NoError(f.t, f.renew(repaired), "renewal")
			assert.NoError(f.t, f.propose(f.t.Context(), c), "after the repair")
		})
	}
}
