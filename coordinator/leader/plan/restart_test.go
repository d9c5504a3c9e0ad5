package plan_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestRestartingNodeKeepsItsShareAndGetsNothing(t *testing.T) {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 9)
	h.Replan()
	before := h.owners("web")
	h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c", For: time.Second, Process: 1}})
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	h.Replan()
	for b, owner := range h.owners("web") {
		if before[b] == "c" && owner != "c" || before[b] != "c" && owner != "a" {
			t.Fatalf("bucket %d went from %s to %s while b left and c was restarting", b, before[b], owner)
		}
	}
	h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "c"}})
	h.Replan()
	if got := h.counts("web"); got["a"] != 5 && got["a"] != 4 {
		t.Fatalf("shares after the restart: %v", got)
	}
}

// restartingFormerOwner is a cluster of a, b and c. All eight buckets moved from a to b, and a,
// which still has flows there, restarts.
func restartingFormerOwner(t *testing.T) *history {
	h := newHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 8)
	h.Pin("0-7", "a")
	h.Pin("0-7", "b")
	h.Pin("0-7", "")
	h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a", For: 10 * time.Second, Process: 1}})
	return h
}

// The next owner would have to wait for a node that cannot release the bucket, and queue all new
// flows.
func TestABucketStaysWhileAFormerOwnerRestarts(t *testing.T) {
	for name, happens := range map[string]func(h *history){
		"nothing":          func(*history) {},
		"its owner is out": func(h *history) { h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}}) },
		"its owner cannot serve": func(h *history) {
			h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "b", NotReady: map[string]string{"web": "no carrier"}}})
		},
		"another node prefers it": func(h *history) {
			h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "c", ServerID: "id-c", Weight: 1, Prefer: map[string]string{"web": "0-3"}}})
		},
	} {
		h := restartingFormerOwner(t)
		happens(h)
		assert.Empty(t, h.Replan(), "%s: moves while a restarts", name)
		h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a"}})
		assert.NotEmpty(t, h.Replan(), "%s: nothing moves when a is back", name)
		h.requireEven("web")
	}
}

// The buckets of a dead node move at once. When the restarting node has died, nothing waits for it.
func TestABucketMovesWhenItsOwnerOrTheFormerOneHasDied(t *testing.T) {
	h := restartingFormerOwner(t)
	h.Die("b")
	assert.Zero(t, h.counts("web")["b"], "shares after the owner's death: %v", h.counts("web"))
	h = restartingFormerOwner(t)
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
	h.Die("a")
	h.Replan()
	assert.Equal(t, 8, h.counts("web")["c"], "shares after the former owner's death, b out: %v", h.counts("web"))
}
