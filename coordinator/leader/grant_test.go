package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// TestANewLeaderAnswersAsSoonAsItMay: a node that asks before the leader knows
// its own log is not sent away for a sixth of a lease. One that never gets there
// says so in time for the next try.
func TestANewLeaderAnswersAsSoonAsItMay(t *testing.T) {
	for name, after := range map[string]time.Duration{"soon": 50 * time.Millisecond, "never": time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := coordtest.NewHistory(t)
				h.Join("a", 1)
				v := &fakeVoters{terms: map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term}}
				v.History, v.Lead = h, cluster.Leadership{Term: coordtest.Term, Self: true}
				l := newLeaderAmong(t, 300*time.Millisecond, v, v)
				l.leases.begin(coordtest.Term, time.Now(), time.Time{})
				time.AfterFunc(after, func() { l.leases.setReady(coordtest.Term) })
				asked := time.Now()
				_, err := l.Grant(t.Context(), protocol.Renewal{Node: "a", ServerID: "id-a", Process: 1})
				took := time.Since(asked)
				if ready := after <= l.timing.Lease; (err == nil) != ready || took > min(after, l.timing.Lease/3)+4*l.timing.Gather {
					t.Errorf("%v after %v", err, took)
				}
				time.Sleep(after) // until the timer is gone
			})
		})
	}
}
