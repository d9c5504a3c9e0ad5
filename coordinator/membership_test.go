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

// silentB is node a, which leads, and b, which is judged dead.
func silentB(t *testing.T) (*single, *coordtest.History) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 16)
	h.Replan()
	return run(t, h), h
}

func TestForgetIsRefusedUntilTheNodeIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := silentB(t)
		defer s.stop()
		time.Sleep(time.Second)
		_, err := s.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		if !errors.Is(err, cluster.ErrAlive) || !strings.Contains(api.HintFor(err), "stop its agent first") {
			t.Fatalf("forget one that is not judged yet: %v", err)
		}
		if _, err := s.server.Forget(t.Context(), api.ForgetRequest{Node: "c"}); !errors.Is(err, cluster.ErrUnknownNode) {
			t.Fatalf("forget nobody: %v", err)
		}
		time.Sleep(5 * time.Second)
		_, err = s.server.Forget(t.Context(), api.ForgetRequest{Node: "b"})
		require.NoError(t, err)
		st := s.store.State()
		if len(st.Nodes) != 1 || s.own().Len() != 16 {
			t.Fatalf("nodes %v, a opens %d buckets", st.NodeNames(), s.own().Len())
		}
	})
}
