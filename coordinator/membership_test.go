package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

// startWithSilentB starts node a, which leads, beside b, which never renews its lease. So b counts as dead after some seconds.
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
		require.ErrorIs(t, err, cluster.ErrAlive, "b does not count as dead yet")
		require.Contains(t, api.HintFor(err), "stop its agent first")
		_, err = f.server.Forget(t.Context(), api.ForgetRequest{Node: "c"})
		require.ErrorIs(t, err, cluster.ErrUnknownNode, "c is no member")
		time.Sleep(5 * time.Second)
		_, err = f.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		require.NoError(t, err)
		st := f.store.State()
		require.Equal(t, []string{"a"}, st.NodeNames())
		require.Equal(t, 16, f.own().Len(), "the buckets that a opens")
	})
}
