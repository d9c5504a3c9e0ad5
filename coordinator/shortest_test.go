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
)

// patient is node a, which leads by a lease of 3 s, while b has one of 300 ms.
func patient(t *testing.T) (*Coordinator, *coordtest.Store) {
	timing, err := protocol.NewTiming(3*time.Second, 4*time.Millisecond, 0)
	require.NoError(t, err)
	store := coordtest.NewLeader(coordtest.ShorterLease(t))
	return New(Config{Node: "a", Timing: timing}, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler)), store
}

// It looks often enough to know that it was not stopped.
func TestLeaderWithLongerLeaseDeclaresSilentNodeDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := patient(t)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- c.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
		time.Sleep((startGrace + 2) * 3 * time.Second)
		assert.True(t, store.State().Nodes["b"].Failed, "silent for half a minute, and not judged")
		cancel()
		assert.NoError(t, <-done)
	})
}
