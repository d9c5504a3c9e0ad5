package nft

import (
	"encoding/hex"
	"net"
	"strings"
	"testing"

	"github.com/mdlayher/ndp"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// take gives the client the virtual IP, without an announcement. It returns when the client
// answers probes: for IPv6, the kernel first has to join a multicast group.
func (f *planeFixture) take(v6 bool) {
	f.T.Helper()
	f.Client.Address("c1", nfttest.SharedIP(v6).String()+map[bool]string{false: "/24", true: "/64"}[v6])
	if !v6 {
		return
	}
	group, err := ndp.SolicitedNodeMulticast(nfttest.SharedIP(true))
	require.NoError(f.T, err)
	nfttest.Eventually(f.T, "the client in the group", func() bool {
		return strings.Contains(f.Client.Net("igmp6"), hex.EncodeToString(group.AsSlice()))
	})
}

// Another host with the virtual IP is found because it answers a probe, or because it
// announces itself.
func TestAddressConflictIsFound(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, speaks := range map[string]bool{"silent": false, "announces": true} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				p := f.plane()
				s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
				leased(t, p, 1, s)
				if !speaks {
					f.take(v6)
				}
				f.watch(p)
				if speaks {
					require.Empty(t, p.AddressConflicts(), "conflicts before there was one")
					f.take(v6)
					f.claimAs(s, f.ClientMAC)
				}
				nfttest.Eventually(t, "the conflict", func() bool {
					got := p.AddressConflicts()
					return len(got) == 1 && got[0].Address == s.Address && got[0].Interface == "eth1" && got[0].MAC.String() == f.ClientMAC.String()
				})
			})
		}
	})
}

// claimAs announces, from the client, that the address is at the MAC.
func (f *planeFixture) claimAs(s spec.Service, mac net.HardwareAddr) {
	f.T.Helper()
	s.Interface, s.MAC = "c1", mac
	require.NoError(f.T, frames.Announce(f.Client.Conn(), []spec.Service{s}))
}

// A conflict is found, too, after the interface was down.
func TestAddressConflictIsFoundAfterTheInterfaceWasDown(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll())
	f.watch(p)
	f.take(false)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetDown(link))
		require.NoError(t, netlink.LinkSetUp(link))
	})
	nfttest.Eventually(t, "the conflict", func() bool { return len(p.AddressConflicts()) == 1 })
}
