package gate

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// BenchmarkForeign is the program alone, without a frame's way to it.
func BenchmarkForeign(b *testing.B) {
	for _, v6 := range []bool{false, true} {
		s := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
		s.Hash.Buckets = 1024
		s.Ports = []spec.Port{{Protocol: spec.TCP, Number: 80}}
		g := openGate(b, s)
		hearing(g)
		p := nfttest.TCPTo80(netip.AddrPortFrom(randomAddr(v6), uint16(rand.Uint32())), nfttest.ACK)
		frame := p.Frames(make(net.HardwareAddr, 6), s.MAC)[0]
		name := "ip"
		if v6 {
			name = "ip6"
		}
		b.Run(name, func(b *testing.B) {
			action, took, err := g.program.Benchmark(frame, b.N, nil)
			require.NoError(b, err)
			if action != xdpDrop {
				b.Fatalf("action %d", action)
			}
			b.ReportMetric(float64(took.Nanoseconds()), "ns/frame")
		})
	}
}
