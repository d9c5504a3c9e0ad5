package plan_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

// The active node needs no key for its preference: it is the owner of the only bucket.
func TestTheOnlyBucketStaysUnlessANodeWeighsMore(t *testing.T) {
	for weight, want := range map[int]string{1: "b", 2: "a"} {
		h := coordtest.NewHistory(t)
		h.Join("b", 1)
		d := coordtest.Definition("db", 1)
		d.Active = cluster.ActiveOne
		h.Must(cluster.Command{Define: &cluster.Define{Definition: d.Settled(), Seed: 1}})
		h.Must(cluster.Command{SetMACs: &cluster.SetMACs{Nodes: map[string]map[string]string{"b": {d.Address.Addr().String(): "02:00:00:00:00:02"}}}})
		h.Replan()
		h.Join("a", weight)
		h.Must(cluster.Command{SetMACs: &cluster.SetMACs{Nodes: map[string]map[string]string{"a": {d.Address.Addr().String(): "02:00:00:00:00:01"}}}})
		h.Replan()
		assert.Equal(t, want, h.State.Services["db"].Map.At(0).Owner, "the owner beside weight %d", weight)
	}
}
