package nft

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// ResetFlows reaches clients that only wait for an answer. It leaves the connections of other
// buckets, and those to the node's own address.
func TestResetFlowsReachesClientsThatWait(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, change := range map[string]func(f *planeFixture, v6 bool) (port uint16){
			"as served": func(*planeFixture, bool) uint16 { return 80 },
			"redirected by a firewall": func(f *planeFixture, v6 bool) uint16 {
				f.redirect(v6, 8080, 80)
				return 8080
			},
			"answered by another interface": func(f *planeFixture, v6 bool) uint16 {
				f.detour(v6)
				return 80
			},
		} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				resetReachesClients(t, f, v6, change(f, v6))
			})
		}
	})
}

// detour routes the node's answers to the client through another network.
func (f *planeFixture) detour(v6 bool) {
	f.T.Helper()
	nfttest.Veth(f.Node, "eth9", f.Client, "c9")
	bits := map[bool]string{false: "/24", true: "/64"}[v6]
	router := nfttest.Pick(v6, "172.16.9.1", "fd16::1")
	f.Node.Address("eth9", nfttest.Pick(v6, "172.16.9.2", "fd16::2").String()+bits)
	f.Client.Address("c9", router.String()+bits)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth9")
		require.NoError(f.T, err)
		length := nfttest.ClientAddr(v6).BitLen()
		require.NoError(f.T, netlink.RouteAdd(&netlink.Route{
			LinkIndex: link.Attrs().Index, Gw: router.AsSlice(),
			Dst: &net.IPNet{IP: nfttest.ClientAddr(v6).AsSlice(), Mask: net.CIDRMask(length, length)},
		}))
	})
}

func resetReachesClients(t *testing.T, f *planeFixture, v6 bool, port uint16) {
	p := f.plane()
	service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
	service.Ports = []spec.Port{{Protocol: spec.TCP, Number: port}}
	leased(t, p, 1, service)
	f.Believe(service.Address, service.MAC)
	f.serveEcho()
	connect := func(to netip.Addr) net.Conn {
		var c net.Conn
		f.Client.Do(func() {
			var err error
			c, err = net.DialTimeout("tcp", netip.AddrPortFrom(to, port).String(), 5*time.Second)
			require.NoError(t, err)
		})
		t.Cleanup(func() { c.Close() })
		echoes(t, c)
		return c
	}
	given := hashmode.Range(0, 7)
	direct := connect(nfttest.NodeAddr(v6))
	var lost, kept []net.Conn
	for len(lost) < 3 || len(kept) < 3 {
		c := connect(service.Address)
		if given.Has(service.Hash.Bucket(c.LocalAddr().(*net.TCPAddr).AddrPort(), port)) {
			lost = append(lost, c)
		} else {
			kept = append(kept, c)
		}
	}
	later := service
	later.Own, later.Draining = hashmode.Range(8, 15), given
	require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{later}}))
	n, err := resetFlows(p, later, given)
	require.NoError(t, err)
	require.Equal(t, len(lost), n)
	for _, c := range lost {
		require.NoError(t, c.SetDeadline(time.Now().Add(5*time.Second)))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the client of a bucket that was given away hears %v", err)
		}
	}
	for _, c := range append(kept, direct) {
		echoes(t, c)
	}
	if n, err := resetFlows(p, later, given); err != nil || n != 0 {
		t.Errorf("once more: %d connections, %v", n, err)
	}
}

// ResetFlows leaves connections of containers on this node, because no other node hears them.
func TestResetFlowsLeavesContainers(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		container := f.container(v6)
		f.serveEcho()
		given := nfttest.InState(v6, "", 0)
		leased(t, p, 1, given)
		var c net.Conn
		container.Do(func() {
			var err error
			c, err = net.DialTimeout("tcp", netip.AddrPortFrom(nfttest.SharedIP(v6), 80).String(), 5*time.Second)
			require.NoError(t, err)
		})
		defer c.Close()
		if n, err := resetFlows(p, given, all16()); err != nil || n != 0 {
			t.Errorf("%d connections, %v", n, err)
		}
		echoes(t, c)
	})
}

// echoes fails the test if a connection does not work.
func echoes(t *testing.T, c net.Conn) {
	t.Helper()
	require.NoError(t, c.SetDeadline(time.Now().Add(5*time.Second)))
	_, err := c.Write([]byte("x"))
	require.NoError(t, err)
	_, err = io.ReadFull(c, make([]byte, 1))
	require.NoError(t, err)
}

// resetFlows resets the connections in buckets of a node's only service.
func resetFlows(p *Plane, s spec.Service, buckets hashmode.Set) (int, error) {
	ended, err := p.ResetFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: buckets})
	return ended[s.Name], err
}
