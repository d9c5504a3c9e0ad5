package nft

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// When the carrier comes back, neighbours that did not answer are asked for again at once. Here the
// kernel itself would wait for an hour.
func TestNeighboursAreAskedForAnew(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})}}))
		f.watch(p)
		peer := nfttest.Pick(v6, "192.168.56.2", "fd56::2")
		var link netlink.Link
		f.Node.Do(func() {
			require.NoError(t, sysctl.Write("net/"+ipVersion(nfttest.SharedIP(v6))+"/neigh/eth1/retrans_time_ms", 3_600_000))
			var err error
			link, err = netlink.LinkByName("eth1")
			require.NoError(t, err)
		})
		call := func() {
			f.Node.Do(func() {
				conn, err := net.Dial("udp", netip.AddrPortFrom(peer, 9).String())
				require.NoError(t, err)
				defer conn.Close()
				_, _ = conn.Write([]byte("hello"))
			})
		}
		state := func() (state int) {
			f.Node.Do(func() {
				all, err := netlink.NeighList(link.Attrs().Index, netlink.FAMILY_ALL)
				require.NoError(t, err)
				for _, n := range all {
					if n.IP.String() == peer.String() {
						state = n.State
					}
				}
			})
			return state
		}
		plugged := func(in bool) {
			f.Client.Do(func() {
				c1, err := netlink.LinkByName("c1")
				require.NoError(t, err)
				if !in {
					require.NoError(t, netlink.LinkSetDown(c1))
					return
				}
				addr := &netlink.Addr{IPNet: &net.IPNet{IP: peer.AsSlice(), Mask: net.CIDRMask(peer.BitLen(), peer.BitLen())}, Flags: unix.IFA_F_NODAD}
				require.NoError(t, netlink.AddrAdd(c1, addr))
				require.NoError(t, netlink.LinkSetUp(c1))
			})
		}
		plugged(false)
		nfttest.Eventually(t, "no carrier", func() bool {
			heard, err := p.Carrier("eth1")
			require.NoError(t, err)
			return !heard
		})
		nfttest.Eventually(t, "the peer is asked for with the cable out", func() bool {
			call() // again if the kernel has just flushed its neighbours, as it does after the carrier is lost
			return state() == unix.NUD_INCOMPLETE
		})
		plugged(true)
		nfttest.Eventually(t, "the peer is to be asked for anew", func() bool { return state() == 0 })
	})
}
