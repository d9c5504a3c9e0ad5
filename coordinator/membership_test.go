package coordinator

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

// startWithSilentB starts node a, which leads, beside b, which is judged dead.
func startWithSilentB(t *testing.T) (*coordinatorFixture, *coordtest.History) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 16)
	h.Replan()
	return startCoordinator(t, h), h
}

func TestForgetIsRefusedUntilTheNodeIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startWithSilentB(t)
		defer f.stop()
		time.Sleep(time.Second)
		_, err := f.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		if !errors.Is(err, cluster.ErrAlive) || !strings.Contains(api.HintFor(err), "stop its agent first") {
			t.Fatalf("forget one that is not judged yet: %v", err)
		}
		_, err = f.server.Forget(t.Context(), api.ForgetRequest{Node: "c"})
		require.ErrorIs(t, err, cluster.ErrUnknownNode, "forget nobody")
		time.Sleep(5 * time.Second)
		_, err = f.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		require.NoError(t, err)
		st := f.store.State()
		if len(st.Nodes) != 1 || f.own().Len() != 16 {
			t.Fatalf("nodes %v, a opens %d buckets", st.NodeNames(), f.own().Len())
		}
	})
}
