package iface

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// An addressesFixture is a node whose interface the test configures, as a network manager would.
type addressesFixture struct {
	*nfttest.Testbed
	t    *testing.T
	s    *Addresses
	all  []spec.Address
	link netlink.Link
}

func eachSite(t *testing.T, test func(f addressesFixture, v6 bool)) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		f := addressesFixture{w, t, open(w, 0), onNode(t, nfttest.SharedIP(v6).String()), eth1(w)}
		f.s.managerDevices = t.TempDir()
		f.carrier(true)
		test(f, v6)
	})
}

func (f addressesFixture) carrier(on bool) {
	f.Client.Do(func() {
		link, err := netlink.LinkByName("c1")
		require.NoError(f.t, err)
		set := netlink.LinkSetDown
		if on {
			set = netlink.LinkSetUp
		}
		require.NoError(f.t, set(link))
	})
	nfttest.Eventually(f.t, "the carrier", func() bool { return conn.HasCarrier(eth1(f.Testbed).Attrs().RawFlags) == on })
}

// unconfigure removes the node's routes and its own addresses, but for the link-local one.
func (f addressesFixture) unconfigure() {
	for _, v6 := range []bool{false, true} {
		routes, err := f.s.routesBy(f.link.Attrs().Index, v6)
		require.NoError(f.t, err)
		for _, r := range routes {
			if r.Gw != nil {
				r.Flags = 0
				require.NoError(f.t, f.s.links.RouteDel(&r))
			}
		}
	}
	all, err := f.s.list()
	require.NoError(f.t, err)
	for _, a := range all {
		if a.ofNode() {
			require.NoError(f.t, f.s.links.AddrDel(f.link, &a.Addr))
		}
	}
}

// route adds a route to the clients that needs no address.
func (f addressesFixture) route(v6 bool) {
	to := &net.IPNet{IP: net.IP{192, 168, 56, 0}, Mask: net.CIDRMask(24, 32)}
	if v6 {
		to = &net.IPNet{IP: net.ParseIP("fd56::"), Mask: net.CIDRMask(64, 128)}
	}
	require.NoError(f.t, f.s.links.RouteAdd(&netlink.Route{LinkIndex: f.link.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK}))
}

// passTime makes the waits longer than a network manager gets.
func (f addressesFixture) passTime() {
	for addr, w := range f.s.waits {
		if !w.since.IsZero() {
			f.s.waits[addr] = wait{w.why, w.since.Add(-settleTime)}
		}
	}
}

// assertPut calls Put, and compares whether the interface has any address of Earshot, and why the node cannot serve.
func (f addressesFixture) assertPut(when string, there bool, why error) {
	f.t.Helper()
	_, failed, err := f.s.Put(f.all)
	require.NoError(f.t, err)
	f.s.renewAll()
	all, err := f.s.list()
	require.NoError(f.t, err)
	var ours []string
	for _, a := range all {
		if a.shared() {
			ours = append(ours, a.ip.String())
		}
	}
	got := failed[f.all[0].Addr]
	if len(ours) > 0 != there || there != (life(f.Testbed, f.all[0].Addr.Is6()) > 0) || !errors.Is(got, why) {
		f.t.Fatalf("%s: addresses %v, cannot serve: %v; want %v, %v", when, ours, got, there, why)
	}
}

func TestAnAddressWaitsForTheNodesOwn(t *testing.T) {
	eachSite(t, func(f addressesFixture, v6 bool) {
		f.assertPut("at first", true, nil)
		f.carrier(false)
		f.assertPut("without a carrier", true, nil)
		f.unconfigure()
		f.assertPut("without a carrier and an own address", false, nil)
		f.passTime()
		f.carrier(true)
		f.assertPut("while the network manager has its time", false, nil)
		f.passTime()
		f.assertPut("while no DHCP server answers", false, errOwnLost)
		f.Node.Address("eth1", "169.254.7.7/16")
		f.assertPut("with a link-local address", false, errOwnLost)
		f.Node.Address("eth1", nfttest.NodeAddr(v6).String()+"/24")
		f.assertPut("with the own address", true, nil)
		assert.True(f.t, f.IsMember(f.all[0].MAC), "the node is not in the group")
		f.unconfigure()
		f.assertPut("when the DHCP lease has ended", false, nil)
		f.route(v6)
		f.assertPut("with a route in place of the address", true, nil)
	})
}

func TestAnInterfaceWithoutAnAddressIsServed(t *testing.T) {
	eachSite(t, func(f addressesFixture, _ bool) {
		f.unconfigure()
		f.assertPut("at first", true, nil)
		f.carrier(false)
		f.assertPut("without a carrier", true, nil)
		f.carrier(true)
		f.assertPut("with a carrier", true, nil)
	})
}

// The agent starts before the interface has a carrier, so it cannot know whether an address will come.
func TestAStartBeforeTheCarrier(t *testing.T) {
	eachSite(t, func(f addressesFixture, _ bool) {
		f.unconfigure()
		f.carrier(false)
		f.assertPut("without a carrier", false, nil)
		f.carrier(true)
		f.assertPut("while the network manager has its time", false, errUnsettled)
		assert.False(f.t, f.s.lookAgain.IsZero(), "nothing ends the wait")
		f.s.lookAgain = time.Now()
		assert.NotEmpty(f.t, f.s.Missing(), "the watch does not learn of the end of the wait")
		f.passTime()
		state := filepath.Join(f.s.managerDevices, strconv.Itoa(f.link.Attrs().Index))
		require.NoError(f.t, os.WriteFile(state, []byte("[device]\nmanaged=true\n"), 0o600))
		f.assertPut("while NetworkManager has no profile", false, errManagerIdle)
		require.NoError(f.t, os.WriteFile(state, []byte("[device]\nmanaged=true\nconnection-uuid=1\n"), 0o600))
		f.assertPut("with a profile without addresses", true, nil)
	})
}

// The kernel deletes all routes of an interface with its last IPv4 address.
func TestRoutesOutlastTheAddress(t *testing.T) {
	eachSite(t, func(f addressesFixture, v6 bool) {
		f.unconfigure()
		f.route(v6)
		gateway := &netlink.Route{LinkIndex: f.link.Attrs().Index, Gw: nfttest.ClientAddr(v6).AsSlice(), Table: 9}
		require.NoError(f.t, f.s.links.RouteAdd(gateway))
		list := func() string {
			routes, err := f.s.routesBy(f.link.Attrs().Index, v6)
			require.NoError(f.t, err)
			var all []string
			for _, r := range routes {
				if r.Protocol != unix.RTPROT_KERNEL {
					all = append(all, r.String())
				}
			}
			return strings.Join(all, "\n")
		}
		before := list()
		for _, remove := range []func() error{
			func() error { return f.s.Keep(nil) },
			func() error { _, err := open(f.Testbed, 0).Flush(nil, nil); return err },
		} {
			f.assertPut("with routes", true, nil)
			require.NoError(f.t, remove())
			if after := list(); after != before || life(f.Testbed, v6) > 0 {
				f.t.Fatalf("routes before:\n%s\nafter:\n%s", before, after)
			}
		}
	})
}
