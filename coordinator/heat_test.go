package coordinator

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// loadPeers are peers that answer for their buckets' load.
type loadPeers struct{ cluster *scriptedCluster }

func (p loadPeers) Call(_ context.Context, addr, path string, _, answer any) error {
	a, ok := answer.(*protocol.LoadAnswer)
	if path != protocol.PathLoad || !ok || p.cluster.mute(addr[:1]) {
		return errors.New("nobody there")
	}
	*a = protocol.LoadAnswer{Load: map[string]map[hashmode.Bucket]float64{"web": p.cluster.heatOf(addr[:1])}}
	return nil
}

// heatOf is what a node's buckets have to do: its flows are where its buckets
// are.
func (sc *scriptedCluster) heatOf(name string) map[hashmode.Bucket]float64 {
	heat := map[hashmode.Bucket]float64{}
	for b, slot := range sc.Store.State().Services["web"].Map.All() {
		if slot.Owner == name {
			heat[b] = sc.rate(b)
		}
	}
	return heat
}

// hotThird is a load of which a third of the buckets has most.
func hotThird(b hashmode.Bucket) float64 {
	if b < 300 {
		return 30
	}
	return 10
}

// RunQueue implements Load for node a.
func (sc *scriptedCluster) RunQueue(time.Time) float64 { return 0 }

// Buckets implements Load for node a.
func (sc *scriptedCluster) Buckets([]spec.Service) (map[string]map[hashmode.Bucket]float64, error) {
	return map[string]map[hashmode.Bucket]float64{"web": sc.heatOf("a")}, nil
}

// startClusterByLoad starts a cluster whose service goes by load; a has the hot buckets.
func startClusterByLoad(t *testing.T, rate func(hashmode.Bucket) float64) *scriptedCluster {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	d := coordtest.Definition("web", 900)
	d.Balance = cluster.BalanceLoad
	h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: d}})
	h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: []cluster.Move{
		{Service: "web", Buckets: "0-299", To: "a"}, {Service: "web", Buckets: "300-599", To: "b"}, {Service: "web", Buckets: "600-899", To: "c"},
	}}})
	h.Formed()
	return startClusterFrom(t, h, someDamping(), rate)
}

// use is each node's part of the load.
func (sc *scriptedCluster) use() map[string]float64 {
	use := map[string]float64{}
	total := 0.0
	for b, slot := range sc.Store.State().Services["web"].Map.All() {
		use[slot.Owner] += sc.rate(b)
		total += sc.rate(b)
	}
	for n := range use {
		use[n] *= 3 / total
	}
	return use
}

// The leader evens out a skewed load, within the bound, and what it has
// shifted stays, through an election and a node's absence, too.
func TestLeaderEvensOutASkewedLoad(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		sc := startClusterByLoad(t, hotThird)
		defer sc.stop()
		even := func(when string) {
			t.Helper()
			for n, use := range sc.use() {
				assert.InDelta(t, 1, use, 0.25, "%s: the load of %s, as a multiple of an even part", when, n)
			}
		}
		time.Sleep(5 * time.Minute)
		even("after five minutes")
		sc.assertFewShifts()
		sc.assertMovesDamped()
		before := len(sc.logged())
		time.Sleep(2 * time.Minute)
		assert.Empty(t, rebalanceTimes(sc.logged()[before:]), "moves after five minutes")
		shares := sc.Store.State().Services["web"].Shares
		if shares["a"].Buckets >= 300 || shares["a"].Buckets+shares["b"].Buckets+shares["c"].Buckets != 900 {
			t.Errorf("shares %v", shares)
		}
		sc.Store.Elect()
		time.Sleep(30 * time.Second)
		assert.Empty(t, rebalanceTimes(sc.logged()[before:]), "moves by another leader")
		for _, out := range []bool{true, false} {
			_, err := sc.c.server.SetOut(t.Context(), api.WishRequest{Node: "c", Out: out})
			require.NoError(t, err)
			time.Sleep(10 * time.Minute)
		}
		even("after c was out")
	})
}

// assertFewShifts demands that no bucket moves twice within a minute, and that few do once.
func (sc *scriptedCluster) assertFewShifts() {
	sc.t.Helper()
	var times []time.Time
	last := map[hashmode.Bucket]time.Time{}
	for _, e := range sc.logged() {
		if e.command.Assign == nil || e.command.Assign.Shares == nil {
			continue
		}
		for b, at := range rebalanceTimes([]appliedCommand{e}) {
			times = append(times, at...)
			assert.Greater(sc.t, e.at.Sub(last[b]), time.Minute, "the time between two moves of bucket %d", b)
			last[b] = e.at
		}
	}
	const most = 7 * (900 / 64)
	for i := range times {
		if n := i + most; n < len(times) && times[n].Sub(times[i]) <= time.Minute {
			sc.t.Errorf("more than %d buckets were shifted within a minute", most)
		}
	}
	assert.NotEmpty(sc.t, times, "nothing was ever shifted: the test shows nothing")
}

// Without the word of a node that may have flows, nobody is taken for cool.
func TestLoadMovesNeedReportsOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startClusterByLoad(t, hotThird)
		defer sc.stop()
		sc.set("c", func(follower *fakeFollower) { follower.mute = true })
		time.Sleep(2 * time.Minute)
		assert.Empty(t, rebalanceTimes(sc.logged()), "moved")
	})
}
