package nft

import (
	"encoding/hex"
	"net"
	"strings"
	"testing"

	"github.com/mdlayher/ndp"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// take gives the client the virtual IP, without an announcement. It returns when the client
// answers probes: for IPv6, the kernel first has to join a multicast group.
func (w *world) take(v6 bool) {
	w.T.Helper()
	w.Client.Address("c1", nfttest.SharedIP(v6).String()+map[bool]string{false: "/24", true: "/64"}[v6])
	if !v6 {
		return
	}
	group, err := ndp.SolicitedNodeMulticast(nfttest.SharedIP(true))
	nfttest.Must(w.T, err)
	nfttest.Eventually(w.T, "the client in the group", func() bool {
		return strings.Contains(w.Client.Net("igmp6"), hex.EncodeToString(group.AsSlice()))
	})
}

// Another host with the virtual IP is found because it answers a probe, or because it
// announces itself.
func TestAddressConflictIsFound(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, speaks := range map[string]bool{"silent": false, "announces": true} {
			t.Run(name, func(t *testing.T) {
				w := newWorld(t)
				p := w.plane()
				s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
				leased(t, p, 1, s)
				if !speaks {
					w.take(v6)
				}
				w.watch(p)
				if speaks {
					if got := p.AddressConflicts(); len(got) > 0 {
						t.Fatalf("conflicts before there was one: %v", got)
					}
					w.take(v6)
					w.claimAs(s, w.ClientMAC)
				}
				nfttest.Eventually(t, "the conflict", func() bool {
					got := p.AddressConflicts()
					return len(got) == 1 && got[0].Address == s.Address && got[0].Interface == "eth1" && got[0].MAC.String() == w.ClientMAC.String()
				})
			})
		}
	})
}

// claimAs announces, from the client, that the address is at the MAC.
func (w *world) claimAs(s spec.Service, mac net.HardwareAddr) {
	w.T.Helper()
	s.Interface, s.MAC = "c1", mac
	nfttest.Must(w.T, frames.Announce(w.Client.Conn(), []spec.Service{s}))
}

// A conflict is found, too, after the interface was down.
func TestAddressConflictIsFoundAfterTheInterfaceWasDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p := w.plane()
	leased(t, p, 1, ownAll())
	w.watch(p)
	w.take(false)
	w.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		nfttest.Must(t, err)
		nfttest.Must(t, netlink.LinkSetDown(link))
		nfttest.Must(t, netlink.LinkSetUp(link))
	})
	nfttest.Eventually(t, "the conflict", func() bool { return len(p.AddressConflicts()) == 1 })
}
