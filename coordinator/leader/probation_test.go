package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A machine that was shut down is not ill when it is heard again, as one would be
// that had no carrier until a moment ago.
func TestShutdownDoesNotKeepNodeUnreadyAfterBoot(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Replan()
	now := time.Now()
	for why, held := range map[string]bool{protocol.Shutdown: false, "no carrier": true} {
		n := h.State.Nodes["a"]
		n.NotReady, n.Failures = map[string]string{"web": why}, map[string]int{"web": 1}
		heard := probation{since: now}
		if unfit, _ := heard.readiness(now, h.State, n, nil, nil, plan.Damping{Probation: 5 * time.Second}); (len(unfit) > 0) != held {
			t.Errorf("%s: unfit for %v", why, unfit)
		}
	}
}

// Another leader counts a hold anew, from when it has heard the node, and
// knows how often the node was lost.
func TestHoldDownOutlivesTheLeader(t *testing.T) {
	d := plan.Damping{Probation: 5 * time.Second}
	st := cluster.NewState()
	n := cluster.Node{Name: "b", OnProbation: true, Failures: map[string]int{"": 3}}
	st.Nodes["b"] = n
	now := time.Now()
	var c probation
	c.observe(now, protocol.Renewal{Process: 1}, 0, time.Time{})
	assert.Equal(t, 20*time.Second, c.end(n, d).Sub(now), "the hold-down after three losses")
	c.observe(now.Add(time.Second), protocol.Renewal{Process: 1}, 1, now.Add(time.Minute))
	assert.True(t, c.since.Equal(now), "a renewal in time counts as a break")
	c.observe(now.Add(2*time.Second), protocol.Renewal{Process: 2}, 1, now.Add(time.Minute))
	assert.False(t, c.since.Equal(now), "another process counts as no break")
}

// A node that failed often waits only while another one serves.
func TestTheOnlyReadyNodeIsNotOnProbation(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Replan()
	now, failing := time.Now(), map[string]string{"web": "the check fails"}
	a := h.State.Nodes["a"]
	a.NotReady, a.Failures = failing, map[string]int{"web": 6}
	h.State.Nodes["a"] = a
	waits := func() bool {
		heard := probation{since: now}
		notReady, _ := heard.readiness(now, h.State, a, nil, nil, plan.Damping{Probation: 5 * time.Second})
		return len(notReady) > 0
	}
	assert.True(t, waits(), "a does not wait although b serves")
	b := h.State.Nodes["b"]
	b.NotReady = failing
	h.State.Nodes["b"] = b
	assert.False(t, waits(), "a waits although b cannot serve")

	h.Define("db", 1)
	web := h.State.Services["web"]
	web.Follows = "db"
	h.State.Services["web"] = web
	b.NotReady = map[string]string{"db": "the check fails"}
	h.State.Nodes["b"] = b
	a.NotReady, a.Failures = failing, map[string]int{"web": 6}
	h.State.Nodes["a"] = a
	assert.False(t, waits(), "a waits although b cannot serve the lead")
}
