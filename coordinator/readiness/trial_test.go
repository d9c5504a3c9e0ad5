package readiness

import (
	"log/slog"
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

// Behind source checks, active: one is the cure. Its plan must not say that nobody would serve.
func TestATrialOfOneActiveNodeDoubtsWhatFailsForEqualPeers(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Define("web", 8)
	n := newNode(t)
	n.cfg.Store, n.cfg.Log = coordtest.NewStore(h), slog.New(slog.DiscardHandler)
	peers := h.State.Services["web"].Definition
	one := peers
	one.Active = cluster.ActiveOne
	expect := func(d cluster.Definition, want Trial) {
		t.Helper()
		if got := n.Try(t.Context(), d, true); got != want {
			t.Errorf("with active %q: %+v, want %+v", d.Active, got, want)
		}
	}

	n.SetSegment(map[string]string{"web": "no relay"}, nil)
	expect(peers, Trial{Fails: "no relay"})
	expect(one, Trial{Unknown: "with equal peers, no relay"})
	n.SetUnreachable(map[string]string{"web": "no carrier"})
	expect(one, Trial{Fails: "no carrier"})
}
