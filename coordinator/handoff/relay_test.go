package handoff

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A node that a service no longer allows gets its frames until it has drained, and none after that.
func TestRelayCopiesFramesToNodesWithTheAddress(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, name := range []string{"a", "b", "c"} {
		h.Join(name, 1)
	}
	h.Define("web", 6)
	h.Replan()
	st := h.State
	v := st.Services["web"]
	v.Relay, v.Nodes = cluster.Relay{Unicast: true, Since: 1}, []string{"a", "b"}
	st.Nodes["d"] = cluster.Node{Name: "d"}
	for name, n := range st.Nodes {
		n.MACs = map[string]string{v.Address.Addr().String(): "02:00:00:00:00:0" + name}
		st.Nodes[name] = n
	}
	want := []spec.NodeMAC{{2, 0, 0, 0, 0, 0xb}, {2, 0, 0, 0, 0, 0xc}}
	if r := relayOf(st, v, "a", spec.NodeMAC{}); !slices.Equal(r.Peers, want) || r.Sole[want[1]].Len() != 2 {
		t.Errorf("got %+v, want the peers %v", r, want)
	}
}

func TestOnlyABucketWithOneLivingNodeIsRelayedToThatNodeU1(t *testing.T) {
	st := cluster.NewState()
	st.Nodes["a"], st.Nodes["dead"] = cluster.Node{Name: "a"}, cluster.Node{Name: "dead", Failed: true}
	m := coordtest.MapOf(
		cluster.Slot{Owner: "a"},
		cluster.Slot{Owner: "a", FormerOwners: []string{"b"}},
		cluster.Slot{Owner: "a", Fenced: []string{"b"}},
		cluster.Slot{Owner: "dead"},
	)
	sole := soleBuckets(st, m, map[string]spec.NodeMAC{"a": {2}, "dead": {4}})
	assert.Equal(t, "0", sole[spec.NodeMAC{2}].String(), "the living owner's")
	assert.Equal(t, "", sole[spec.NodeMAC{4}].String(), "the dead owner's")
}
