package nft

import (
	"net"
	"testing"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// Announcements have the cluster MAC only in the payload. They replace a client's old entry.
func TestAnnounce(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, service)
		f.Believe(service.Address, net.HardwareAddr{2, 0, 0, 0, 0, 9})
		conn, _ := f.Raw()
		require.NoError(t, p.Announce([]spec.Service{service}))
		buf := make([]byte, 2000)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(5*time.Second)))
		for want := map[bool]int{false: 2, true: 1}[v6]; want > 0; {
			n, _, err := conn.ReadFrom(buf)
			require.NoError(t, err)
			var frame ethernet.Frame
			require.NoError(t, frame.UnmarshalBinary(buf[:n]))
			if (frame.EtherType == ethernet.EtherTypeIPv6) != v6 {
				continue
			}
			mac := nfttest.ClaimedMAC(buf[:n], service.Address)
			if mac == nil {
				continue
			}
			want--
			if frame.Source.String() != f.NodeMAC.String() || mac.String() != service.MAC.String() {
				t.Errorf("frame from %s says %s", frame.Source, mac)
			}
		}
		nfttest.Eventually(t, "the client's cache", func() bool { return f.neighbour(service.Address) == service.MAC.String() })
	})
}

// Announcements of the kernel itself have the cluster MAC, too. It sends them here because the
// interface gets a new MAC and arp_notify is on.
func TestKernelAnnounces(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, f.plane(), 1, service)
		f.Believe(service.Address, net.HardwareAddr{2, 0, 0, 0, 0, 9})
		setting := map[bool]string{false: "ipv4/conf/eth1/arp_notify", true: "ipv6/conf/eth1/ndisc_notify"}[v6]
		f.Node.Do(func() {
			require.NoError(t, sysctl.Write("net/"+setting, 1))
			link, err := netlink.LinkByName("eth1")
			require.NoError(t, err)
			require.NoError(t, netlink.LinkSetHardwareAddr(link, net.HardwareAddr{2, 0, 0, 0, 0, 1}))
		})
		nfttest.Eventually(t, "the client's cache", func() bool { return f.neighbour(service.Address) == service.MAC.String() })
	})
}

// The kernel does not see the announcement of another node: it would warn of a duplicate address.
// It sees that of any other host.
func TestAnnouncementOfANodeIsNoDuplicate(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	service := nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{})
	leased(t, f.plane(), 1, service)
	dropped := func() uint64 { return f.dropped("a peer announces " + service.Address.String()) }
	f.claimAs(service, net.HardwareAddr{2, 0, 0, 0, 0, 9})
	f.claimAs(service, service.MAC)
	nfttest.Eventually(t, "a dropped announcement", func() bool { return dropped() > 0 })
	if n := dropped(); n != 1 {
		t.Errorf("%d announcements dropped", n)
	}
}
