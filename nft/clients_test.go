package nft

import (
	"net/netip"
	"testing"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A node hears a client of any of its addresses without a lease and without the bucket, and no beacon or frame of
// its own counts.
func TestWatchClients(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		test := f.plane().Network()
		s := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
		services := []spec.Service{s}
		for range 40 { // more than one filter takes
			other := services[len(services)-1]
			other.Name, other.Address = other.Name+"x", other.Address.Next()
			services = append(services, other)
		}
		addresses, err := spec.Addresses(services)
		require.NoError(t, err)
		heard := func() bool {
			got, err := test.WatchClients(addresses)
			require.NoError(t, err)
			return got
		}
		client := netip.AddrPortFrom(nfttest.Remote(v6, 1), 2000)
		require.False(t, heard(), "a client is heard before any has sent")
		for _, to := range []spec.Service{services[0], services[7], services[40]} {
			p := nfttest.UDPTo(client, 80)
			p.To = netip.AddrPortFrom(to.Address, 80)
			f.sendTo(to.MAC, p)
			nfttest.Eventually(t, "a client of "+to.Address.String(), heard)
		}
		beacon := nfttest.ESPTo(client)
		beacon.Protocol = spec.TestProtocol
		f.sendTo(s.MAC, beacon)
		assert.False(t, heard(), "a beacon counts as a client")

		node, _ := f.RawOn(f.Node, "eth1")
		for _, frame := range nfttest.UDPTo(client, 80).Frames(f.NodeMAC, s.MAC) {
			_, err = node.WriteTo(frame, &packet.Addr{HardwareAddr: s.MAC})
			require.NoError(t, err)
		}
		assert.False(t, heard(), "a frame that the node sends counts as a client")
	})
}

// With br_netfilter, the rules of a node without a lease drop a frame before the bridge's own interface has it.
func TestWatchClientsOnABridge(t *testing.T) {
	f := newPlaneFixture(t)
	f.stack(&netlink.Bridge{LinkAttrs: named("br0")}, true)
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	s.Interface = "br0"
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{s}}))
	addresses, err := spec.Addresses([]spec.Service{s})
	require.NoError(t, err)
	test := p.Network()
	heard := func() bool {
		got, err := test.WatchClients(addresses)
		require.NoError(t, err)
		return got
	}
	heard() // opens the sockets
	f.sendTo(s.MAC, nfttest.UDPTo(netip.AddrPortFrom(nfttest.Remote(false, 1), 2000), 80))
	nfttest.Eventually(t, "a client", heard)
}
