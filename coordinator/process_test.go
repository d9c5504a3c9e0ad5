package coordinator

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// restoredStore is the store of a leader which may come from a snapshot.
type restoredStore struct {
	*coordtest.Store
	servers []cluster.Server
	shares  bool
	saved   atomic.Int64
}

func (s *restoredStore) Servers() []cluster.Server          { return s.servers }
func (s *restoredStore) SharesHistory(context.Context) bool { return s.shares }

func (s *restoredStore) SaveProcess(process int64) error {
	s.saved.Store(process)
	return nil
}

// newRestoredCoordinator returns a coordinator that does not run yet.
func newRestoredCoordinator(t *testing.T) (*Coordinator, *restoredStore) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	store, kernel := &restoredStore{Store: coordtest.NewLeader(h)}, &coordtest.ModelKernel{HasIndex: true}
	store.servers = store.Store.Servers()
	return New(Config{Node: "a", Timing: timing}, store, kernel, coordtest.NoPeers{}, slog.New(slog.DiscardHandler)), store
}

func TestProcessNumberJumpsAreSavedAndLoggedOnceV1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := newRestoredCoordinator(t)
		n := c.node
		var log strings.Builder
		n.log = slog.New(slog.NewTextHandler(&log, nil))
		go func() { _ = n.saveProcess(t.Context()) }() // it never fails
		for range 2 {
			n.process.Pass(n.process.Load())
			synctest.Wait()
			assert.Equal(t, n.process.Load(), store.saved.Load(), "saved")
			assert.Equal(t, 1, strings.Count(log.String(), "a clone of it has run"), "warnings in %q", log.String())
		}
	})
}

func TestOnlyVoterWaitsForPeerAfterProcessNumberJumpP40(t *testing.T) {
	peer := cluster.Server{ID: "id-b", Voter: true}
	for name, row := range map[string]struct {
		change      func(*restoredStore)
		granted     bool
		waitsLeases time.Duration
	}{
		"the only voter":                  {change: func(*restoredStore) {}, granted: true, waitsLeases: doubtLeases},
		"before its first grant":          {change: func(*restoredStore) {}, granted: false, waitsLeases: 0},
		"a peer has its history":          {change: func(s *restoredStore) { s.shares = true }, granted: true, waitsLeases: 0},
		"the only voter has stepped down": {change: func(s *restoredStore) { s.Lead.Self = false }, granted: true, waitsLeases: doubtLeases},
		"the peer has the only vote":      {change: func(s *restoredStore) { s.servers = []cluster.Server{{ID: s.ServerID()}, peer} }, granted: true, waitsLeases: 0},
		"one of several voters":           {change: func(s *restoredStore) { s.servers = append(s.servers, peer) }, granted: true, waitsLeases: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, store := newRestoredCoordinator(t)
			row.change(store)
			if row.granted {
				require.NoError(t, c.node.holder.TakePromised(time.Now()))
			}
			began := time.Now()
			c.node.confirmHistory(t.Context())
			got, want := time.Since(began), row.waitsLeases*c.node.cfg.Timing.Lease
			assert.Equal(t, want, got, "%s: how long it waits", name)
		})
	}
}

func TestTheOnlyVoterGrantsNothingWhileItWaitsP40(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRestoredCoordinator(t)
		n := c.node
		go func() { _ = c.Run(t.Context(), coordtest.NewIdleListener(), func() {}) }() // the leases show a failure
		after := func(leases time.Duration, want bool) {
			t.Helper()
			time.Sleep(leases * n.cfg.Timing.Lease)
			if n.holder.HasLease(time.Now()) != want {
				t.Errorf("it has a lease: %v, want %v", !want, want)
			}
		}
		after(startGrace, true)
		time.Sleep(n.cfg.Timing.Renew / 4) // the wait is to end between two regular renewals
		n.process.Pass(n.process.Load())
		after(doubtLeases-1, false)
		time.Sleep(n.cfg.Timing.Renew / 4)
		after(1, true)
	})
}
