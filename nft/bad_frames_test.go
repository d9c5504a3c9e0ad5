package nft

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

var badFrames = flag.Int("badframes", 8000, "bad frames to send, for each family")

// Bad frames (truncated, with wrong lengths, odd options and headers, fragments that overlap, random
// bytes) do not harm the kernel, get no answer without a lease (I4), and do not disturb the service
// (I7).
func TestBadFrames(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		rs := spec.Ruleset{Index: 1, Services: []spec.Service{s}}
		require.NoError(t, p.Apply(rs))
		o := f.Observer()
		warned := nfttest.KernelWarnings(t)
		bad := nfttest.NewBadFrames(s.Address, f.ClientMAC, s.MAC, func(n uint32) netip.Addr { return nfttest.Remote(v6, n) })
		conn, _ := f.Raw()
		send := func() {
			frame := bad.Next()
			// What the client's own kernel or interface refuses to send is not sent.
			_, _ = conn.WriteTo(frame, &packet.Addr{HardwareAddr: net.HardwareAddr(frame[:6])})
		}
		silence := f.voice(s)
		for range *badFrames / 4 {
			send()
		}
		if said := silence(); said != "" {
			t.Errorf("without a lease the node said %s", said)
		}
		require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
		begun := time.Now()
		for range *badFrames {
			send()
		}
		t.Logf("%.0f frames/s, seed %d", float64(*badFrames)/time.Since(begun).Seconds(), bad.Seed)
		f.Handshake(o, nfttest.ClientOf(v6, s.Hash, 3, 0))
		f.assertKernelHas(rs)
		assert.Empty(t, warned(), "the kernel warned")
	})
}

// voice returns a function that looks for frames since then that came from the virtual IP or gave
// a MAC for it.
func (f *planeFixture) voice(s spec.Service) func() string {
	f.T.Helper()
	conn, _ := f.Raw()
	return func() string {
		buf := make([]byte, 70000)
		require.NoError(f.T, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
		for {
			n, from, err := conn.ReadFrom(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return ""
			}
			require.NoError(f.T, err)
			var frame ethernet.Frame
			if from.(*packet.Addr).HardwareAddr.String() != f.NodeMAC.String() || frame.UnmarshalBinary(buf[:n]) != nil {
				continue
			}
			source := buf[26:30]
			if s.Address.Is6() {
				source = buf[22:38]
			}
			if addr, _ := netip.AddrFromSlice(source); addr == s.Address || nfttest.ClaimedMAC(buf[:n], s.Address) != nil {
				return fmt.Sprintf("%x", buf[:n])
			}
		}
	}
}
