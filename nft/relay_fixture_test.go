package nft

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// relayLease is the usual lease of a relayFixture: about the longest that packets can renew.
const relayLease = time.Minute

// A relayFixture is the first node of nfttest.Unicast. The client's end of the cable stands for the switch, and
// sees what the node sends to its peers.
type relayFixture struct {
	*planeFixture
	p       *Plane
	s       spec.Service
	o       *nfttest.Observer
	in, out *packet.Conn
	index   uint64
	marker  uint16
}

func macOf(node byte) net.HardwareAddr {
	mac := nfttest.NodeMAC(node)
	return mac[:]
}

// newRelayFixture applies a service under an ordinary lease. prepare runs before.
func newRelayFixture(t *testing.T, s spec.Service, prepare ...func(*relayFixture)) *relayFixture {
	t.Helper()
	r := &relayFixture{planeFixture: newPlaneFixture(t), s: s}
	r.NodeMAC = macOf(1)
	r.link("eth1", func(l netlink.Link) error { return netlink.LinkSetHardwareAddr(l, r.NodeMAC) })
	r.p = r.planeWithLease(relayLease)
	for _, f := range prepare {
		f(r)
	}
	r.o = r.Observer()
	r.in, _ = r.Raw()
	r.out, _ = r.Raw()
	r.apply(r.s)
	r.lease(relayLease)
	return r
}

func (r *relayFixture) link(name string, change func(netlink.Link) error) {
	r.T.Helper()
	r.Node.Do(func() {
		l, err := netlink.LinkByName(name)
		require.NoError(r.T, err)
		require.NoError(r.T, change(l))
	})
}

func (r *relayFixture) ruleset() spec.Ruleset {
	return spec.Ruleset{Index: r.index, Services: []spec.Service{r.s}}
}

func (r *relayFixture) apply(s spec.Service) {
	r.T.Helper()
	r.s = s
	r.index++
	require.NoError(r.T, r.p.Apply(r.ruleset()))
}

func (r *relayFixture) lease(length time.Duration) {
	r.T.Helper()
	require.NoError(r.T, r.p.Lease(time.Now().Add(length)))
}

// client is one whose packets are in a bucket.
func (r *relayFixture) client(b hashmode.Bucket) netip.AddrPort {
	return nfttest.ClientOf(r.s.Address.Is6(), r.s.Hash, b, 0)
}

func (r *relayFixture) syn(b hashmode.Bucket) nfttest.Packet {
	return nfttest.TCPTo80(r.client(b), nfttest.SYN)
}

// exchange sends frames, and returns all that the node has sent by the time it has handled them. The answer to
// a ping tells when that is.
func (r *relayFixture) exchange(frames ...[]byte) (sent [][]byte) {
	r.T.Helper()
	r.marker++
	ping := nfttest.Echo(netip.AddrPortFrom(nfttest.ClientAddr(false), 0), nfttest.NodeAddr(false), 7440, r.marker)
	for _, f := range append(frames, ping.Frames(r.ClientMAC, r.NodeMAC)...) {
		_, err := r.out.WriteTo(f, &packet.Addr{HardwareAddr: f[:6]})
		require.NoError(r.T, err)
	}
	require.NoError(r.T, r.in.SetReadDeadline(time.Now().Add(time.Minute)))
	for {
		b := make([]byte, 2000)
		n, _, err := r.in.ReadFrom(b)
		require.NoError(r.T, err)
		switch f := b[:n]; {
		case !bytes.Equal(f[6:12], r.NodeMAC):
		case n >= 42 && f[12] == 8 && f[13] == 0 && f[23] == nfttest.ICMP && f[34] == 0 && bytes.Equal(f[38:42], ping.Payload[4:8]):
			return sent
		default:
			sent = append(sent, f)
		}
	}
}

// ttlAt is the offset of a frame's TTL or hop limit.
func ttlAt(frame []byte) int {
	if frame[12] == 0x86 {
		return 14 + 7
	}
	return 14 + 8
}

// fateOf sends frames, and tells where they went: "2" to that peer, "2*" as a marked copy, "here" through this
// node's rules.
func (r *relayFixture) fateOf(frames ...[]byte) string {
	r.T.Helper()
	before, _ := r.o.Counters()
	var fate []string
	for _, f := range r.exchange(frames...) {
		if !bytes.Equal(f[:5], r.NodeMAC[:5]) {
			continue
		}
		word, payload := fmt.Sprint(f[5]), 14+20
		if f[12] == 0x86 {
			payload = 14 + 8
		}
		if f[ttlAt(f)] == 170 {
			word += "*"
		} else {
			payload = 12
		}
		if !slices.ContainsFunc(frames, func(sent []byte) bool { return bytes.Equal(sent[payload:], f[payload:]) }) {
			r.T.Errorf("the relayed frame has changed: %x", f)
		}
		fate = append(fate, word)
	}
	if after, _ := r.o.Counters(); after > before {
		fate = append(fate, "here")
	}
	return strings.Join(fate, " ")
}

// assertPacketGoesTo sends a client's packet to the node's own MAC.
func (r *relayFixture) assertPacketGoesTo(what string, p nfttest.Packet, want string) {
	r.T.Helper()
	r.assertFramesGoTo(what, p.Frames(r.ClientMAC, r.NodeMAC), want)
}

func (r *relayFixture) assertFramesGoTo(what string, frames [][]byte, want string) {
	r.T.Helper()
	assert.Equal(r.T, want, r.fateOf(frames...), what)
}

// question asks for the virtual IP as a host does that has a MAC.
func (r *relayFixture) question(from net.HardwareAddr) []byte {
	a := r.s.Address
	if a.Is6() {
		b := a.As16()
		p := nfttest.Solicit(netip.AddrPortFrom(netip.MustParseAddr("fd56::2"), 0), a, from)
		p.To = netip.AddrPortFrom(netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff, 13: b[13], 14: b[14], 15: b[15]}), 0)
		return p.Frames(from, net.HardwareAddr{0x33, 0x33, 0xff, b[13], b[14], b[15]})[0]
	}
	return slices.Concat(bytes.Repeat([]byte{0xff}, 6), from, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, from,
		[]byte{192, 168, 56, 2}, make([]byte, 6), a.AsSlice(), make([]byte, 18))
}

// told returns the MAC that the node gives for the virtual IP after some frames, or "".
func (r *relayFixture) told(frames ...[]byte) string {
	r.T.Helper()
	for _, f := range r.exchange(frames...) {
		if mac := nfttest.ClaimedMAC(f, r.s.Address); mac != nil {
			return mac.String()
		}
	}
	return ""
}

// awaitAnswers waits until the kernel has the address: IPv6 adds its route and group in a worker.
func (r *relayFixture) awaitAnswers() {
	r.T.Helper()
	nfttest.Eventually(r.T, "an answer for the address", func() bool { return r.told(r.question(macOf(2))) != "" })
}
