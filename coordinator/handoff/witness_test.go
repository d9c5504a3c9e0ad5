package handoff

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A witness without a kernel tells which map it has, as long as it runs. If it has the name of a node
// that died with buckets, it ends that node's drains.
func TestAWitnessTellsWhichMapItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("w", 1)
		h.Define("web", 2)
		h.Replan()
		h.Die("w")
		h.Must(cluster.Command{Join: &cluster.Join{Name: "w", ServerID: "new", Listen: "w:7440", Weight: 1, Witness: true, Reads: 2}})
		deps := &fakeDeps{}
		n := newNode("w", protocol.Timing{}, h, nil, deps)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		ready := false
		go func() { done <- n.Run(ctx, func() { ready = true }) }()
		assertUpToDate := func(when string) {
			t.Helper()
			synctest.Wait()
			want := protocol.Progress{Applied: h.State.Index, Released: h.State.Index}
			if got := n.Progress(); !same(got, want) || !ready || !n.HasMap() {
				t.Errorf("%s: %+v, want %+v; ready: %v", when, got, want, ready)
			}
		}
		assertUpToDate("at first")
		n.shared.Store.(*coordtest.Store).Change(func() {
			h.Join("a", 1)
			h.Pin("0-1", "a")
		})
		assertUpToDate("after a move")
		assert.Equal(t, []string{"0-1"}, deps.told, "the ends of drains")
		if mine, err := n.HasFlows(make([]spec.Flow, 2)); err != nil || len(mine) != 2 || mine[0] || mine[1] {
			t.Errorf("its flows: %v, %v", mine, err)
		}
		cancel()
		assert.NoError(t, <-done)
	})
}
