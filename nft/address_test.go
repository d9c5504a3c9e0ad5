package nft

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// harms are ways to lose a virtual IP.
func harms() map[string]func(t testing.TB, link netlink.Link, a net.IP) {
	return map[string]func(testing.TB, netlink.Link, net.IP){
		"removed": removeAddress,
		"link down and up": func(t testing.TB, link netlink.Link, _ net.IP) { // IPv6 addresses go
			require.NoError(t, netlink.LinkSetDown(link))
			require.NoError(t, netlink.LinkSetUp(link))
		},
	}
}

// removeAddress removes an address from an interface.
func removeAddress(t testing.TB, link netlink.Link, ip net.IP) {
	all, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	require.NoError(t, err)
	for _, a := range all {
		if a.IP.Equal(ip) {
			require.NoError(t, netlink.AddrDel(link, &a))
		}
	}
}

// Watch reports that a virtual IP is lost, and Apply puts it back.
func TestAddressComesBack(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, harm := range harms() {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				p := f.plane()
				rs := spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})}}
				leased(t, p, 1, rs.Services...)
				changes := f.watch(p)
				f.Node.Do(func() {
					link, err := netlink.LinkByName("eth1")
					require.NoError(t, err)
					harm(t, link, nfttest.SharedIP(v6).AsSlice())
				})
				f.next(changes)
				nfttest.Eventually(t, "the address", func() bool {
					select {
					case <-changes: // more of the same: the last one counts
					default:
					}
					require.NoError(t, p.Apply(rs))
					return strings.Contains(f.traces(), nfttest.SharedIP(v6).String())
				})
			})
		}
	})
}

// An address that another program has put there lacks our mark. It counts as the node's own.
func TestIPv6AddressOfOthersIsRefused(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.AddrAdd(link, &netlink.Addr{
			IPNet: &net.IPNet{IP: nfttest.SharedIP(true).AsSlice(), Mask: net.CIDRMask(128, 128)},
			Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, ValidLft: 1 << 30,
		}))
	})
	before := f.traces()
	assert.Len(t, worst(f.probe(nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{}))), 1, "findings")
	f.Node.Do(func() {
		_, err := Flush(slog.New(slog.DiscardHandler))
		require.NoError(t, err)
	})
	if f.traces() != before {
		t.Errorf("Flush left %s of %s", f.traces(), before)
	}
}

// When the node's own address is added anew, as by DHCP, the virtual IP stands before it. Watch reports
// that, and Apply restores the order.
func TestVirtualIPStaysBehindTheOwnAddress(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll())
	changes := f.watch(p)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		removeAddress(t, link, nfttest.NodeAddr(false).AsSlice())
	})
	f.Node.Address("eth1", nfttest.NodeIP+"/24")
	f.next(changes)
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	got := f.traces()
	if own, virtual := strings.Index(got, nfttest.NodeIP), strings.Index(got, nfttest.SharedIP(false).String()); own < 0 || virtual < own || p.Repairs() > 0 {
		t.Errorf("%d repairs, addresses:\n%s", p.Repairs(), got)
	}
}

// Watch reports when the node loses its own address and its routes, and when it gets the address back.
func TestVirtualIPComesAndGoesWithTheOwnAddress(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		rs := spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})}}
		leased(t, p, 1, rs.Services...)
		changes := f.watch(p)
		follow := func(until func(there bool, err error) bool) {
			for {
				f.next(changes)
				err := p.Apply(rs)
				if until(strings.Contains(f.traces(), nfttest.SharedIP(v6).String()), err) {
					return
				}
			}
		}
		f.Node.Do(func() {
			link, err := netlink.LinkByName("eth1")
			require.NoError(t, err)
			for _, v6 := range []bool{false, true} {
				require.NoError(t, netlink.RouteDel(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: nfttest.ClientAddr(v6).AsSlice()}))
				removeAddress(t, link, nfttest.NodeAddr(v6).AsSlice())
			}
		})
		follow(func(there bool, err error) bool {
			return !there && err != nil && strings.Contains(err.Error(), "interface eth1 has lost its own address")
		})
		f.Node.Address("eth1", nfttest.NodeAddr(v6).String()+"/24")
		follow(func(there bool, err error) bool { return there && err == nil })
	})
}
