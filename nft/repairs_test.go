package nft

import (
	"encoding/binary"
	"testing"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Changes of others count once. Our own changes do not count.
func TestRepairsAreCounted(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	want := uint64(0)
	index := uint64(0)
	apply := func(what string, services ...spec.Service) {
		t.Helper()
		index++
		require.NoError(t, p.Apply(spec.Ruleset{Index: index, Services: services}))
		if got := p.Repairs(); got != want {
			t.Fatalf("%s: %d repairs, want %d", what, got, want)
		}
	}
	harm := func(edit func(c *nftables.Conn)) {
		f.Node.Do(func() {
			c, err := nftables.New()
			require.NoError(t, err)
			edit(c)
			require.NoError(t, c.Flush())
		})
		p.Resync()
		want++
	}
	mine := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{})
	apply("the first rules", mine)
	p.Resync()
	apply("a look that finds all in order", mine)
	apply("another map", nfttest.Web(false, hashmode.Range(0, 3), hashmode.Set{}, hashmode.Range(4, 7)))
	p.Resync()
	apply("another map after a look", mine)
	apply("another service", mine, other())
	p.Resync()
	apply("a service less", mine)

	harm(func(c *nftables.Conn) { c.FlushRuleset() })
	apply("all rules deleted", mine)
	apply("nothing since", mine)
	harm(func(c *nftables.Conn) {
		require.NoError(t, c.SetDeleteElements(&nftables.Set{Table: inet(), Name: "held"}, []nftables.SetElement{{Key: binary.NativeEndian.AppendUint32(make([]byte, 4), uint32(index))}}))
	})
	apply("an element deleted", mine)
	harm(func(*nftables.Conn) {
		link, err := netlink.LinkByName(mine.Interface)
		require.NoError(t, err)
		removeAddress(t, link, mine.Address.AsSlice())
	})
	apply("the address removed", mine)
}
