package conntrack

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// The totals tell of each connection that begins or ends, in both families.
func TestTotalsFollowConnections(t *testing.T) {
	f := newTableFixture(t)
	totals := func() spec.FlowTotals {
		now, err := f.table.Totals()
		require.NoError(t, err)
		return now
	}
	for _, v6 := range []bool{false, true} {
		before := totals()
		c := f.connect(v6)
		nfttest.Eventually(t, "a connection more", func() bool {
			now := totals()
			return now.Connections == before.Connections+1 && now.Tracked > before.Tracked
		})
		require.NoError(t, c.SetLinger(0)) // a reset: the server keeps no half of it
		require.NoError(t, c.Close())
		nfttest.Eventually(t, "a connection less", func() bool { return totals().Connections == before.Connections })
	}
}
