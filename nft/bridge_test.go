package nft

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// loadBridgeFilter loads br_netfilter in a guest of make kernels. On a host it would send the frames of all bridges
// through the firewall, so there the tests run only if it is loaded already.
func loadBridgeFilter(t *testing.T) {
	if testenv.InGuest() {
		require.NoError(t, exec.Command("modprobe", "br_netfilter").Run())
	}
}

// The interface of the service is a bridge of this machine, with a guest on one port and the other
// nodes on the other. Frames of the guest must reach the other nodes. Where they do not, Probe says
// so and names the fix.
func TestGuestsOnABridge(t *testing.T) {
	loadBridgeFilter(t)
	for name, tc := range map[string]struct {
		stealth bool
		filters string // bridge-nf-call-iptables
		passes  bool
	}{
		"multicast":          {filters: "0", passes: true},
		"multicast filtered": {filters: "1", passes: false},
		"stealth":            {stealth: true, filters: "0", passes: false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			guest, others := nfttest.New(t), nfttest.New(t)
			nfttest.Veth(f.Node, "guest", guest, "e0")
			nfttest.Veth(f.Node, "uplink", others, "e0")
			f.Node.Do(func() {
				attrs := netlink.NewLinkAttrs()
				attrs.Name = "br0"
				bridge := &netlink.Bridge{LinkAttrs: attrs}
				require.NoError(t, netlink.LinkAdd(bridge))
				require.NoError(t, netlink.LinkSetUp(bridge))
				for _, port := range []string{"guest", "uplink"} {
					link, err := netlink.LinkByName(port)
					require.NoError(t, err)
					require.NoError(t, netlink.LinkSetMaster(link, bridge))
				}
				err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(tc.filters), 0)
				if errors.Is(err, os.ErrNotExist) {
					t.Skip("this kernel does not filter what bridges pass on")
				}
				require.NoError(t, err)
			})
			s := nfttest.InState(false, "", 0)
			if s.Interface = "br0"; tc.stealth {
				s = stealthy(s)
			}
			leased(t, f.plane(), 1, s)
			assert.Equal(t, tc.passes, hears(t, guest, others, s.MAC), "the other nodes hear the guest")
			if found := f.bad("guests", s); len(found) == 0 != tc.passes {
				t.Errorf("found %+v", found)
			}
		})
	}
}

// hears reports whether a datagram to the virtual IP and a MAC gets from one host to another.
func hears(t *testing.T, from, to *nfttest.Namespace, mac net.HardwareAddr) bool {
	t.Helper()
	open := func(n *nfttest.Namespace) (conn *packet.Conn, own net.HardwareAddr) {
		n.Do(func() {
			ifi, err := net.InterfaceByName("e0")
			require.NoError(t, err)
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil)
			require.NoError(t, err)
			own = ifi.HardwareAddr
		})
		t.Cleanup(func() { conn.Close() })
		return conn, own
	}
	out, own := open(from)
	in, _ := open(to)
	frame := nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 3, 0), 80).Frames(own, mac)[0]
	_, err := out.WriteTo(frame, &packet.Addr{HardwareAddr: mac})
	require.NoError(t, err)
	require.NoError(t, in.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
	for b := make([]byte, 2000); ; {
		n, _, err := in.ReadFrom(b)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
		require.NoError(t, err)
		if bytes.Equal(b[:n], frame) {
			return true
		}
	}
}

// The interface is a bridge, which has the stealth MAC for its own. Beacons and test frames reach the other
// nodes all the same, and only by ports that forward.
func TestStealthFramesLeaveABridge(t *testing.T) {
	t.Parallel()
	for _, tagged := range []bool{false, true} {
		t.Run(fmt.Sprint("tagged=", tagged), func(t *testing.T) {
			nfttest.EachIP(t, func(t *testing.T, v6 bool) {
				f := newPlaneFixture(t)
				bridge := &netlink.Bridge{LinkAttrs: named("br0")}
				if tagged {
					bridge.VlanFiltering = &tagged
				}
				f.stack(bridge, true)
				peerOn := "c1"
				if tagged {
					peerOn = "c1.7"
					ipIn(t, f.Client, "link add link c1 name c1.7 up type vlan id 7")
					f.Node.Do(func() {
						card, err := netlink.LinkByName("eth1")
						require.NoError(t, err)
						require.NoError(t, netlink.BridgeVlanAdd(bridge, 7, true, true, true, false))
						require.NoError(t, netlink.BridgeVlanAddRange(card, 2, 100, false, false, false, true))
					})
				}
				s := stealthy(nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
				s.Interface = "br0"
				p := f.plane()
				leased(t, p, 1, s)
				theirs := s
				theirs.Interface = peerOn
				node, peer := p.Network(), frames.NewTester(frames.NewTaps(f.Client.Conn()), nil)
				var running sync.WaitGroup
				t.Cleanup(running.Wait)
				running.Go(func() { _ = node.Run(t.Context(), []string{"br0"}) })
				running.Go(func() { peer.Run(t.Context(), []string{peerOn}) })

				to, err := spec.Addresses([]spec.Service{s})
				require.NoError(t, err)
				nfttest.Eventually(t, "the other node hears a beacon", func() bool {
					return node.SendBeacon(to, []byte("alive")) == nil && len(peer.Beacons()) > 0
				})
				nfttest.Eventually(t, "the other node hears test frames", func() bool {
					q := spec.TestRequest{Node: "me", Nonce: 5, Window: 300 * time.Millisecond, Services: []spec.Service{s}}
					running.Go(func() { node.Exchange(t.Context(), q) })
					heard := peer.Exchange(t.Context(), spec.TestRequest{Node: "peer", Nonce: 5, Window: q.Window, Services: []spec.Service{theirs}})
					return heard[0].From["me"].Cluster > 0
				})
				nfttest.Veth(f.Node, "guest", nfttest.New(t), "e0") // the bridge keeps its carrier
				ipIn(t, f.Node, "link set guest master br0", "link set guest type bridge_slave flood off",
					"link set br0 type bridge stp_state 1", "link set eth1 down", "link set eth1 up") // it listens and learns for 30 s
				nfttest.Eventually(t, "no beacon leaves by a port that does not forward", func() bool { return node.SendBeacon(to, []byte("alive")) != nil })
			})
		})
	}
}
