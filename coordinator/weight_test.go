package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
)

// fakeWeight is a weight that the test changes.
type fakeWeight struct {
	mu     sync.Mutex
	weight int
	err    error
}

func (w *fakeWeight) read() (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.weight, w.err
}

func (w *fakeWeight) set(weight int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.weight, w.err = weight, err
}

// A weight that changes is told with the next renewal, and committed. What
// cannot be read keeps the last one and is a problem in the status.
func TestWeightIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 16)
		timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
		require.NoError(t, err)
		store := coordtest.NewLeader(h)
		w := &fakeWeight{weight: 4}
		c := New(Config{Node: "a", Timing: timing, Weight: w.read}, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- c.Run(ctx, coordtest.NewIdleListener(), func() {}) }()
		committed := func(want int, problem string) {
			t.Helper()
			time.Sleep(time.Second + timing.Lease)
			s := c.server.Reporter.Status(ctx)
			assert.Equal(t, want, s.Nodes[0].Weight, "weight")
			told := slices.ContainsFunc(s.Nodes[0].Problems, func(p string) bool { return strings.Contains(p, problem) })
			if problem != "" && !told || problem == "" && strings.Contains(strings.Join(s.Nodes[0].Problems, " "), "weight") {
				t.Errorf("problems %q, want %q", s.Nodes[0].Problems, problem)
			}
		}
		committed(4, "")
		w.set(7, nil)
		committed(7, "")
		w.set(9, errors.New("/run/weight: no such file"))
		committed(7, "weight: /run/weight: no such file")
		w.set(0, nil)
		committed(0, "")
		cancel()
		assert.NoError(t, <-done)
	})
}
