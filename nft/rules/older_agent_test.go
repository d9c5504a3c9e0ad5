package rules

import (
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// olderTables are the tables of the first release, as far as they have the lease.
func olderTables(t *testing.T, w *nfttest.Testbed, left time.Duration) {
	t.Helper()
	w.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(t, err)
		for _, f := range families() {
			c.AddTable(tableOf(f))
			for i, s := range slotSets() {
				require.NoError(t, addSet(c, tableOf(f), s, uint32(i+1)))
			}
			keys := protocolElements(f, 0)[:1]
			require.NoError(t, c.SetAddElements(&nftables.Set{Table: tableOf(f), Name: slotB.selected()}, keys))
			keys = protocolElements(f, left)[:1]
			require.NoError(t, c.SetAddElements(&nftables.Set{Table: tableOf(f), Name: slotB.lease(), HasTimeout: true}, keys))
		}
		require.NoError(t, c.Flush())
	})
}

// An upgrade writes other rules, while the lease that the older agent has left goes on.
func TestUpgradeKeepsTheLease(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	olderTables(t, w, time.Minute)
	for _, when := range []string{"before", "after"} {
		if got := left(t, tables); got < 50*time.Second {
			t.Fatalf("%v left %s the first map, want nearly a minute", got, when)
		}
		write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
	}
	client := nfttest.ClientOf(false, ownAll().Hash, 5, 0)
	if w.Observer().Passed(nfttest.TCPTo80(client, nfttest.SYN)) != 1 {
		t.Error("a client is not let in under the older agent's lease")
	}
}

// An older agent reads these sets before it writes its own rules, and finds the lease for its start.
func TestOlderAgentFindsTheLease(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	leased(t, tables, ownAll())
	w.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(t, err)
		for _, f := range families() {
			var left time.Duration
			for _, names := range [][2]string{{"slot_a", "lease_a"}, {"slot_b", "lease_b"}} {
				selected, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: names[0]})
				require.NoError(t, err)
				lease, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: names[1]})
				require.NoError(t, err)
				if len(selected) > 0 && len(lease) > 0 {
					left = lease[0].Expires
				}
			}
			if left < 50*time.Minute {
				t.Errorf("table %s: %v left, want nearly an hour", familyName(f), left)
			}
		}
	})
}
