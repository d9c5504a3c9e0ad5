package route

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/nft/nfttest"
)

// Only a gateway on the interface counts.
func TestDefaultGateway(t *testing.T) {
	w := nfttest.NewTestbed(t)
	w.Node.Do(func() {
		gateway := func(ifname string, v6 bool) netip.Addr {
			ifi, err := net.InterfaceByName(ifname)
			require.NoError(t, err)
			return DefaultGateway(ifi, v6)
		}
		assert.Equal(t, nfttest.ClientAddr(false), gateway("eth1", false))
		if got := gateway("lo", false); got.IsValid() {
			t.Error(got)
		}
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.RouteDel(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.ParseIP(nfttest.ClientIP6)}))
		if got := gateway("eth1", true); got.IsValid() {
			t.Error(got)
		}
	})
}
