package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/raftstore/cluster"
)

// The status tells while a service is refused because nobody can serve it.
func TestStatusTellsThatAServiceIsRefused(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Replan()
	assertRefuses := func(when string, want bool) {
		t.Helper()
		assert.Equal(t, want, (facts{state: h.State}).status().Services[0].Refuses, "%s: the status says refused", when)
	}
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{
		Node: "a", NotReady: map[string]string{"web": "refused"}, FallbackReady: map[string]bool{"web": false},
	}})
	assertRefuses("it is to be kept", false)
	was := h.State.Services["web"].Definition
	now := was
	now.Fallback = cluster.FallbackRefuse
	h.Must(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{
		{Service: "web", Was: &was, Definition: &now},
	}}})
	assertRefuses("nobody serves it", true)
	h.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: "a"}})
	assertRefuses("a serves it", false)
}

func TestWitnessIsNeverPlannedFor(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Must(cluster.Command{Join: &cluster.Join{Name: "w", ServerID: "id-w", Listen: "w:7440", Weight: 1, Witness: true, Reads: 2}})
	h.Define("web", 8)
	h.Replan()
	if h.State.Services["web"].Map.Any(func(s cluster.Slot) bool { return s.Owner != "a" }) {
		t.Fatalf("map %v", h.State.Services["web"].Map)
	}
	err := h.Apply(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: "w"}})
	require.ErrorIs(t, err, cluster.ErrWitness, "pin to a witness")
	require.ErrorIs(t, h.Apply(cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}}), cluster.ErrLastNode, "the only node that answers")
	s := (facts{state: h.State, nodes: map[string]leader.NodeReport{"w": {LeaseLeft: time.Second}}}).status().Nodes[1]
	if s.Role != api.RoleWitness || s.State != api.StateIn || !s.Alive || s.LeaseMS != 0 {
		t.Fatalf("status %+v", s)
	}
}
