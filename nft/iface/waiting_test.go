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

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A site is a node whose interface the test configures, as a network manager would.
type site struct {
	*nfttest.World
	t    *testing.T
	s    *Addresses
	all  []spec.Address
	link netlink.Link
}

func eachSite(t *testing.T, test func(n site, v6 bool)) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewWorld(t)
		n := site{w, t, open(w, 0), onNode(t, nfttest.SharedIP(v6).String()), eth1(w)}
		n.s.managerDevices = t.TempDir()
		n.carrier(true)
		test(n, v6)
	})
}

func (n site) carrier(on bool) {
	n.Client.Do(func() {
		link, err := netlink.LinkByName("c1")
		nfttest.Must(n.t, err)
		set := netlink.LinkSetDown
		if on {
			set = netlink.LinkSetUp
		}
		nfttest.Must(n.t, set(link))
	})
	nfttest.Eventually(n.t, "the carrier", func() bool { return conn.HasCarrier(eth1(n.World).Attrs().RawFlags) == on })
}

// unconfigure removes the node's routes and its own addresses, but for the link-local one.
func (n site) unconfigure() {
	for _, v6 := range []bool{false, true} {
		routes, err := n.s.routesBy(n.link.Attrs().Index, v6)
		nfttest.Must(n.t, err)
		for _, r := range routes {
			if r.Gw != nil {
				r.Flags = 0
				nfttest.Must(n.t, n.s.links.RouteDel(&r))
			}
		}
	}
	all, err := n.s.list()
	nfttest.Must(n.t, err)
	for _, a := range all {
		if a.ofNode() {
			nfttest.Must(n.t, n.s.links.AddrDel(n.link, &a.Addr))
		}
	}
}

// route adds a route to the clients that needs no address.
func (n site) route(v6 bool) {
	to := &net.IPNet{IP: net.IP{192, 168, 56, 0}, Mask: net.CIDRMask(24, 32)}
	if v6 {
		to = &net.IPNet{IP: net.ParseIP("fd56::"), Mask: net.CIDRMask(64, 128)}
	}
	nfttest.Must(n.t, n.s.links.RouteAdd(&netlink.Route{LinkIndex: n.link.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK}))
}

// passTime makes the waits longer than a network manager gets.
func (n site) passTime() {
	for addr, w := range n.s.waits {
		if !w.since.IsZero() {
			n.s.waits[addr] = wait{w.why, w.since.Add(-settleTime)}
		}
	}
}

// expect calls Put, and compares whether the interface has any address of Earshot, and why the node cannot serve.
func (n site) expect(when string, there bool, why error) {
	n.t.Helper()
	_, failed, err := n.s.Put(n.all)
	nfttest.Must(n.t, err)
	n.s.renewAll()
	all, err := n.s.list()
	nfttest.Must(n.t, err)
	var ours []string
	for _, a := range all {
		if a.shared() {
			ours = append(ours, a.ip.String())
		}
	}
	got := failed[n.all[0].Addr]
	if len(ours) > 0 != there || there != (life(n.World, n.all[0].Addr.Is6()) > 0) || !errors.Is(got, why) {
		n.t.Fatalf("%s: addresses %v, cannot serve: %v; want %v, %v", when, ours, got, there, why)
	}
}

func TestAnAddressWaitsForTheNodesOwn(t *testing.T) {
	eachSite(t, func(n site, v6 bool) {
		n.expect("at first", true, nil)
		n.carrier(false)
		n.expect("without a carrier", true, nil)
		n.unconfigure()
		n.expect("without a carrier and an own address", false, nil)
		n.passTime()
		n.carrier(true)
		n.expect("while the network manager has its time", false, nil)
		n.passTime()
		n.expect("while no DHCP server answers", false, errOwnLost)
		n.Node.Address("eth1", "169.254.7.7/16")
		n.expect("with a link-local address", false, errOwnLost)
		n.Node.Address("eth1", nfttest.NodeAddr(v6).String()+"/24")
		n.expect("with the own address", true, nil)
		if !n.IsMember(n.all[0].MAC) {
			n.t.Error("the node is not in the group")
		}
		n.unconfigure()
		n.expect("when the DHCP lease has ended", false, nil)
		n.route(v6)
		n.expect("with a route in place of the address", true, nil)
	})
}

func TestAnInterfaceWithoutAnAddressIsServed(t *testing.T) {
	eachSite(t, func(n site, _ bool) {
		n.unconfigure()
		n.expect("at first", true, nil)
		n.carrier(false)
		n.expect("without a carrier", true, nil)
		n.carrier(true)
		n.expect("with a carrier", true, nil)
	})
}

// The agent starts before the interface has a carrier, so it cannot know whether an address will come.
func TestAStartBeforeTheCarrier(t *testing.T) {
	eachSite(t, func(n site, _ bool) {
		n.unconfigure()
		n.carrier(false)
		n.expect("without a carrier", false, nil)
		n.carrier(true)
		n.expect("while the network manager has its time", false, errUnsettled)
		if n.s.lookAgain.IsZero() {
			n.t.Error("nothing ends the wait")
		}
		n.s.lookAgain = time.Now()
		if n.s.Missing() == "" {
			n.t.Error("the watch does not learn of the end of the wait")
		}
		n.passTime()
		state := filepath.Join(n.s.managerDevices, strconv.Itoa(n.link.Attrs().Index))
		nfttest.Must(n.t, os.WriteFile(state, []byte("[device]\nmanaged=true\n"), 0o600))
		n.expect("while NetworkManager has no profile", false, errManagerIdle)
		nfttest.Must(n.t, os.WriteFile(state, []byte("[device]\nmanaged=true\nconnection-uuid=1\n"), 0o600))
		n.expect("with a profile without addresses", true, nil)
	})
}

// The kernel deletes all routes of an interface with its last IPv4 address.
func TestRoutesOutlastTheAddress(t *testing.T) {
	eachSite(t, func(n site, v6 bool) {
		n.unconfigure()
		n.route(v6)
		gateway := &netlink.Route{LinkIndex: n.link.Attrs().Index, Gw: nfttest.ClientAddr(v6).AsSlice(), Table: 9}
		nfttest.Must(n.t, n.s.links.RouteAdd(gateway))
		list := func() string {
			routes, err := n.s.routesBy(n.link.Attrs().Index, v6)
			nfttest.Must(n.t, err)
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
			func() error { return n.s.Keep(nil) },
			func() error { _, err := open(n.World, 0).Flush(nil, nil); return err },
		} {
			n.expect("with routes", true, nil)
			nfttest.Must(n.t, remove())
			if after := list(); after != before || life(n.World, v6) > 0 {
				n.t.Fatalf("routes before:\n%s\nafter:\n%s", before, after)
			}
		}
	})
}
