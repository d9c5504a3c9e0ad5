package lease

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// A leader is new if its node or its term is. This node asks itself when it can grant leases.
func TestEachNewLeaderIsAskedOnceAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		for i, tc := range []struct {
			lead  cluster.Leadership
			ready bool
			asks  bool
		}{
			{lead: cluster.Leadership{Term: 1}, ready: false, asks: false},
			{lead: cluster.Leadership{Term: 1, Addr: "a:7440"}, ready: false, asks: true},
			{lead: cluster.Leadership{Term: 1, Addr: "a:7440"}, ready: false, asks: false},
			{lead: cluster.Leadership{Term: 1}, ready: false, asks: false},
			{lead: cluster.Leadership{Term: 2}, ready: false, asks: false},
			{lead: cluster.Leadership{Term: 2, Addr: "b:7440", Self: true}, ready: false, asks: false},
			{lead: cluster.Leadership{Term: 2, Addr: "b:7440", Self: true}, ready: true, asks: true},
			{lead: cluster.Leadership{Term: 2, Addr: "b:7440", Self: true}, ready: true, asks: false},
			{lead: cluster.Leadership{Term: 3, Addr: "b:7440", Self: true}, ready: true, asks: true},
			{lead: cluster.Leadership{Term: 4, Addr: "c:7440"}, ready: false, asks: true},
			{lead: cluster.Leadership{Term: 4, Addr: "d:7440"}, ready: false, asks: true},
			{lead: cluster.Leadership{Term: 5}, ready: true, asks: false},
		} {
			f.FollowLeader(tc.lead, tc.ready, 3)
			time.Sleep(f.timing.Renew/10 + 1)
			require.Equal(t, tc.asks, signalled(f.newLeader), "%d, %+v: asks", i, tc.lead)
		}
	})
}

// The nodes spread their requests over the time between two renewals.
func TestManyNodesDoNotAskANewLeaderAtTheSameMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 200
		var nodes []*holderFixture
		for range count {
			f := newHolderFixture(t)
			f.FollowLeader(cluster.Leadership{Term: 1, Addr: "a:7440"}, false, count)
			nodes = append(nodes, f)
		}
		asking := func() (n int) {
			for _, f := range nodes {
				if signalled(f.newLeader) {
					n++
				}
			}
			return n
		}
		half := nodes[0].timing.Renew / 2
		time.Sleep(half)
		early := asking()
		time.Sleep(half + 1)
		if late := asking(); early+late != count || min(early, late) < count/4 {
			t.Errorf("of %d nodes %d asked in the first half and %d in the second", count, early, late)
		}
	})
}
