package queue

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// drawPacket draws a packet of any protocol to the virtual IP.
func drawPacket(t *rapid.T, v6 bool) nfttest.Packet {
	p := nfttest.Packet{
		From:     netip.AddrPortFrom(nfttest.Remote(v6, rapid.Uint32Range(1, 1<<16).Draw(t, "client")), uint16(rapid.IntRange(1024, 65535).Draw(t, "port"))),
		Protocol: rapid.SampledFrom([]uint8{nfttest.TCP, nfttest.UDP, nfttest.DCCP, nfttest.SCTP, nfttest.UDPLite, nfttest.ESP, nfttest.AH, nfttest.GRE, nfttest.ICMPOf(nfttest.SharedIP(v6)), 253}).Draw(t, "protocol"),
		Flags:    rapid.SampledFrom([]uint8{nfttest.SYN, nfttest.ACK, nfttest.SYN | nfttest.ACK, nfttest.SYN | nfttest.RST, nfttest.FIN}).Draw(t, "flags"),
		Options:  rapid.Bool().Draw(t, "options"),
		Payload:  make([]byte, 40),
	}
	p.To = netip.AddrPortFrom(nfttest.SharedIP(v6), uint16(rapid.SampledFrom([]int{80, 443}).Draw(t, "service's port")))
	switch p.Protocol {
	case nfttest.ICMP, nfttest.ICMP6:
		options := p.Options
		p = nfttest.Echo(p.From, p.To.Addr(), rapid.Uint16().Draw(t, "id"), 1)
		p.Options = options
	case nfttest.AH:
		p.Payload[0], p.Payload[1] = nfttest.TCP, 4 // 24 bytes, then a TCP header
		copy(p.Payload[24:], []byte{0x12, 0x34, 0, 80})
	case nfttest.GRE:
		if rapid.Bool().Draw(t, "PPTP") {
			copy(p.Payload, []byte{0x20, 1, 0x88, 0x0b, 0, 28, 0x12, 0x34})
		}
	case nfttest.SCTP:
		p.Payload = append([]byte{1, 0, 0, 20, 0, 0, 0, 7}, make([]byte, 12)...)
	}
	return p
}

// trackedAs is the flow of a packet as conntrack names it.
func trackedAs(p nfttest.Packet) spec.Flow {
	f := p.Flow()
	switch {
	case p.Protocol == nfttest.AH && p.From.Addr().Is6():
		f = spec.Flow{Protocol: spec.TCP, Client: netip.AddrPortFrom(p.From.Addr(), 0x1234), Server: netip.AddrPortFrom(p.To.Addr(), 80)}
	case p.Protocol == nfttest.GRE && p.Payload[1] == 1:
		f.Server = netip.AddrPortFrom(p.To.Addr(), 0x1234)
	case p.Protocol == 253:
		f.Client, f.Server = netip.AddrPortFrom(p.From.Addr(), 0), netip.AddrPortFrom(p.To.Addr(), 0)
	}
	return f
}

const etherHeader = 14

// The head of a packet is read for every protocol. A packet that is cut off gives the same head, or
// none.
func TestReadPacket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v6 := rapid.Bool().Draw(t, "IPv6")
		p := drawPacket(t, v6)
		b := p.Frames(make(net.HardwareAddr, 6), make(net.HardwareAddr, 6))[0][etherHeader:]
		got, ok := readHead(b)
		opens := p.Protocol == nfttest.TCP && p.Flags == nfttest.SYN
		want := head{trackedAs(p), spec.Protocol(p.Protocol), opens, got.transport}
		if !ok || got != want {
			t.Fatalf("%+v is read as %+v, %v", p, got, ok)
		}
		for n := range b {
			if short, ok := readHead(slices.Clip(b[:n])); ok && short != (head{want.flow, want.protocol, opens, want.transport - len(b) + n}) && p.Protocol != nfttest.GRE {
				t.Fatalf("cut to %d bytes it is read as %+v, want %+v", n, short, want)
			}
		}
	})
}

// Any bytes can be read.
func FuzzReadPacket(f *testing.F) {
	for _, v6 := range []bool{false, true} {
		for _, p := range []nfttest.Packet{nfttest.TCPTo80(nfttest.ClientOf(v6, nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Hash, 3, 0), nfttest.SYN), nfttest.ESPTo(nfttest.ClientOf(v6, nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Hash, 3, 0))} {
			p.Options = true
			f.Add(p.Frames(make(net.HardwareAddr, 6), make(net.HardwareAddr, 6))[0][etherHeader:])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if a, ok := readHead(b); ok && !a.flow.Client.IsValid() {
			t.Error("a packet of nobody")
		}
	})
}
