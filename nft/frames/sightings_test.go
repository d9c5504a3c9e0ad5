package frames

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// loggedPackets are what the rules log of a flow, by the refusal that each is.
func loggedPackets(f spec.Flow) map[spec.Step][]byte {
	segment := func(from, to netip.AddrPort, flags byte) []byte {
		h := make([]byte, 20)
		h[0], h[1], h[2], h[3], h[rawsock.TCPFlagsAt] = byte(from.Port()>>8), byte(from.Port()), byte(to.Port()>>8), byte(to.Port()), flags
		return rawsock.IPPacket(unix.IPPROTO_TCP, from.Addr(), to.Addr(), h)
	}
	icmp, syn := byte(unix.IPPROTO_ICMP), segment(f.Client, f.Server, rawsock.SYN)
	if f.Client.Addr().Is6() {
		icmp = unix.IPPROTO_ICMPV6
	}
	return map[spec.Step][]byte{
		"":                   syn,
		spec.StepReset:       segment(f.Server, f.Client, rawsock.RST|rawsock.ACK),
		spec.StepNoACK:       segment(f.Server, f.Client, rawsock.SYN|rawsock.ACK),
		spec.StepUnreachable: rawsock.IPPacket(icmp, f.Server.Addr(), f.Client.Addr(), append(make([]byte, 8), syn[:len(syn)-12]...)),
	}
}

func exampleFlows() []spec.Flow {
	return []spec.Flow{
		{Protocol: spec.TCP, Client: netip.MustParseAddrPort("198.51.100.7:40000"), Server: netip.MustParseAddrPort("192.0.2.20:80")},
		{Protocol: spec.TCP, Client: netip.MustParseAddrPort("[2001:db8::7]:40000"), Server: netip.MustParseAddrPort("[2001:db8::20]:80")},
	}
}

func TestEachLoggedPacketNamesItsFlow(t *testing.T) {
	for _, f := range exampleFlows() {
		for refusal, packet := range loggedPackets(f) {
			if got, ok := parseSighting(append(make([]byte, 14), packet...)); !ok || got != (spec.Sighting{Flow: f, Refusal: refusal}) {
				t.Errorf("%q of %v: %+v, %t", refusal, f, got, ok)
			}
		}
	}
}

func FuzzSighting(f *testing.F) {
	for _, flow := range exampleFlows() {
		for _, packet := range loggedPackets(flow) {
			for length := 0; length <= len(packet); length += 7 {
				f.Add(slices.Concat(make([]byte, 14), packet[:length]))
			}
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if s, ok := parseSighting(frame); ok && (!s.Client.IsValid() || !s.Server.IsValid()) {
			t.Errorf("%x is %+v", frame, s)
		}
		for _, flow := range exampleFlows() {
			if q, ok := parseQuestion(flow.Server.Addr(), frame); ok && !q.Asker.IsValid() {
				t.Errorf("%x is %+v", frame, q)
			}
		}
	})
}
