package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// The rules may follow a new map before the graces are looked at again.
func TestAWaiverEndsWithTheMapThatHasThePeerBackG3(t *testing.T) {
	n, h, kernel := mixedSite(t)
	spared := func() string {
		require.NoError(t, n.applier.apply())
		return kernel.Service("web").Spared.String()
	}
	h.Join("b", 1)
	h.Change("web", func(d *cluster.Definition) { d.Grace = time.Second })
	h.Pin("0-3", "b")
	h.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0-3", Seen: h.State.Index}})
	h.Die("b")
	assert.Equal(t, "0-3", spared(), "in the grace")

	n.applier.graces.waived = map[string][]string{"web": {"b"}}
	assert.Equal(t, "", spared(), "with a waiver")

	h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "b", Term: h.Term}})
	assert.Equal(t, "0-3", spared(), "the peer is back")
}
