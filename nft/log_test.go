package nft

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// groupQuery is a frame in which a switch or router asks for members of multicast groups.
func groupQuery(v6 bool) []byte {
	if !v6 {
		return []byte{
			1, 0, 0x5e, 0, 0, 1, 2, 0, 0, 0, 0, 7, 0x08, 0x00,
			0x46, 0, 0, 32, 0, 0, 0, 0, 1, 2, 0x43, 0xff, 192, 168, 56, 1, 224, 0, 0, 1, 0x94, 4, 0, 0,
			0x11, 100, 0xee, 0x9b, 0, 0, 0, 0,
		}
	}
	f := []byte{0x33, 0x33, 0, 0, 0, 1, 2, 0, 0, 0, 0, 7, 0x86, 0xdd, 0x60, 0, 0, 0, 0, 32, 0, 1}
	f = append(append(f, netip.MustParseAddr("fe80::1").AsSlice()...), netip.MustParseAddr("ff02::1").AsSlice()...)
	f = append(f, 58, 0, 5, 2, 0, 0, 1, 0)
	return append(f, append([]byte{130}, make([]byte, 23)...)...)
}

// sockets lists the protocols whose frames go to sockets on the node.
func (f *planeFixture) sockets() (protocols []string) {
	f.T.Helper()
	for line := range strings.Lines(f.Node.Net("packet")) {
		if f := strings.Fields(line); f[5] == "1" { // running
			protocols = append(protocols, f[3])
		}
	}
	slices.Sort(protocols)
	return protocols
}

// The agent hears beacons and queriers without a socket for all frames, which would cost time for each. It
// needs one only while another program has the log.
func TestBeaconsAndQueriersArriveByNFLOG(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, taken := range map[string]bool{"log": false, "another program has the log": true} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				if taken {
					go frames.NewTaps(f.Node.Conn()).ReadLog(t.Context())
					nfttest.Eventually(t, "another reader", func() bool { return f.Node.Net("netfilter/nfnetlink_log") != "" })
				}
				p := f.plane()
				s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
				leased(t, p, 1, s)
				here, peer := p.Network(), frames.NewTester(frames.NewTaps(f.Client.Conn()), nil)
				go func() { _ = here.Run(t.Context(), []string{"eth1"}) }()
				go peer.Run(t.Context(), []string{"c1"})
				f.watch(p)
				want := []string{"88b5", "88b5"} // no frame has this protocol
				if taken {
					want = []string{"0800", "86dd"}
				}
				if v6 { // the address is watched for conflicts, too
					want = append(want, want[1])
				} else {
					want = slices.Sorted(slices.Values(append(want, "0806")))
				}
				nfttest.Eventually(t, fmt.Sprintf("sockets for %v", want), func() bool { return slices.Equal(f.sockets(), want) })

				at, err := spec.Addresses([]spec.Service{s})
				require.NoError(t, err)
				at[0].Interface = "c1"
				nfttest.Eventually(t, "a beacon", func() bool {
					_ = peer.SendBeacon(at, []byte("hello"))
					return slices.ContainsFunc(here.Beacons(), func(b []byte) bool { return string(b[:5]) == "hello" })
				})
				conn, _ := f.Raw()
				query := groupQuery(v6)
				_, err = conn.WriteTo(query, &packet.Addr{HardwareAddr: net.HardwareAddr(query[:6])})
				require.NoError(t, err)
				nfttest.Eventually(t, "the querier", func() bool {
					r := here.Exchange(t.Context(), spec.TestRequest{Services: []spec.Service{s}})[0]
					return len(r.Queriers) == 1 && r.Queriers[0].MAC == "02:00:00:00:00:07"
				})
			})
		}
	})
}
