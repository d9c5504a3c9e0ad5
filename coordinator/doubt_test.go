package coordinator

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// uncertainStore is a store whose deaths are applied, but of whose first few
// nobody learns that.
type uncertainStore struct {
	*coordtest.Store
	lost int // deaths that are not even applied
	told int // deaths before the outcome of one is told
}

func (s *uncertainStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if c.NodeDead == nil {
		return s.Store.Propose(ctx, c)
	}
	s.lost--
	s.told--
	if s.lost >= 0 {
		return 0, cluster.ErrOutcomeUnknown
	}
	index, err := s.Store.Propose(ctx, c)
	if s.told >= 0 {
		return 0, cluster.ErrOutcomeUnknown
	}
	return index, err
}

// heardAgain starts node a as the leader, has it judge b, which is silent,
// and returns what b is told when it asks for a lease then.
func heardAgain(t *testing.T, lost, told int) (err error) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		h.Define("web", 4)
		h.Replan()
		timing, terr := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
		require.NoError(t, terr)
		store := &uncertainStore{lost: lost, told: told, Store: coordtest.NewLeader(h)}
		c := New(Config{Node: "a", Timing: timing}, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- c.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
		time.Sleep((startGrace + 3) * timing.Lease)
		st := store.State()
		assert.True(t, st.Nodes["b"].Failed, "b is not dead")
		_, err = c.node.leader.Grant(ctx, protocol.Renewal{Node: "b", ServerID: "id-b", Process: 1, Applied: st.Index, Released: st.Index})
		cancel()
		assert.NoError(t, <-done, "the end of Run")
	})
	return err
}

// TestUncertainDeathDoesNotLockNodeOut: the leader's disk hung while it committed
// a death. It was carried out all the same, and the node was refused for as
// long as that leader led (P4).
func TestUncertainDeathDoesNotLockNodeOut(t *testing.T) {
	require.NoError(t, heardAgain(t, 0, 1), "a node whose death was applied, and that is heard again")
}

// TestADeathThatWasLostIsProposedAgain: else the node would be neither dead nor
// granted anything.
func TestADeathThatWasLostIsProposedAgain(t *testing.T) {
	require.NoError(t, heardAgain(t, 2, 0), "a node whose death was applied at last, and that is heard again")
}

// TestKernelMapIndexMatchesReportedIndex: entries that change something, but nothing for this node, raise
// the index in its kernel, too. Else a later process would replay what lies between, under a lease
// that still runs (P11).
func TestKernelMapIndexMatchesReportedIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		h.Replan()
		f := startCoordinator(t, h)
		defer f.stop()
		time.Sleep(time.Second)
		joined, err := f.store.Propose(t.Context(), cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "id-b", Listen: "b:7440", Weight: 1}})
		require.NoError(t, err)
		synctest.Wait()
		held, _, err := f.kernel.MapIndex()
		// A proof of the leader may follow. It changes nothing, and is not written.
		if said := f.Renewal().Applied; err != nil || held < joined || held > said || said != f.store.State().Index {
			t.Fatalf("the kernel holds map %d, the node says %d, the newest is %d", held, said, f.store.State().Index)
		}
	})
}
