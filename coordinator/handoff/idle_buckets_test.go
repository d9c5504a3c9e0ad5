package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestANodeWaitsOnlyForBucketsThatReturnP32(t *testing.T) {
	nothing := func(*coordtest.History) {}
	for name, c := range map[string]struct {
		meanwhile func(h *coordtest.History)
		waits     bool
	}{
		"nothing happens":     {meanwhile: nothing, waits: true},
		"the bucket moves on": {meanwhile: func(h *coordtest.History) { handOver(h, "b", "c") }, waits: false},
		"the node drops its flows": {meanwhile: func(h *coordtest.History) {
			h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: true}})
		}, waits: false},
		"the service moves at once": {meanwhile: func(h *coordtest.History) {
			h.Change("web", func(d *cluster.Definition) { d.MoveWhen = "" })
		}, waits: false},
	} {
		h := coordtest.NewHistory(t)
		for _, node := range []string{"a", "b", "c"} {
			h.Join(node, 1)
		}
		h.Define("web", 4)
		h.Pin("0", "a")
		h.Change("web", func(d *cluster.Definition) { d.MoveWhen = cluster.MoveWhenIdle })
		handOver(h, "a", "b")
		back := cluster.TakeBack{Node: "a", Service: "web", Buckets: "0", Since: h.State.Index}
		committed := map[cluster.TakeBack]hashmode.Set{back: hashmode.NewSet(0)}

		c.meanwhile(h)
		assert.Equal(t, c.waits, onTheirWayBack(h.State, nil, committed), name+": before the log has the command")
		h.Must(cluster.Command{TakeBack: &back})
		assert.Equal(t, c.waits, onTheirWayBack(h.State, nil, committed), name+": before the release")
	}
}

func handOver(h *coordtest.History, from, to string) {
	moves := []cluster.Move{{Service: "web", Buckets: "0", To: to}}
	h.Must(cluster.Command{HandOver: &cluster.HandOver{Node: from, Epoch: h.State.Epoch, Moves: moves}})
}

func TestAStalledLogKeepsABucketClosedForOneLeaseP32(t *testing.T) {
	withDrain(t, "the leader stalls", func(f *drainFixture) {
		f.idle.Leader = &stalledLeader{}
		f.kernel.FlowCounts["web"] = map[hashmode.Bucket]spec.FlowCount{0: {Active: 1}}
		began := time.Now()
		f.idle.takeBack(f.t.Context(), bucketSets{"web": hashmode.NewSet(0)})
		assert.Equal(f.t, drainLease, time.Since(began), "wait")
	})
}
