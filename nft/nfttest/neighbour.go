package nfttest

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
)

// Probe asks, from the client, which host has an address, and claims nothing: by ARP
// (RFC 5227) or by neighbour discovery (RFC 4862).
func (w *Testbed) Probe(a netip.Addr) {
	w.T.Helper()
	var frame []byte
	if a.Is6() {
		b := a.As16()
		group := netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 11: 1, 12: 0xff, 13: b[13], 14: b[14], 15: b[15]})
		solicit := Packet{
			From: netip.AddrPortFrom(netip.IPv6Unspecified(), 0), To: netip.AddrPortFrom(group, 0),
			Protocol: ICMP6, Payload: append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, b[:]...),
		}
		frame = solicit.Frames(w.ClientMAC, net.HardwareAddr{0x33, 0x33, 0xff, b[13], b[14], b[15]})[0]
	} else {
		request := append([]byte{0, 1, 8, 0, 6, 4, 0, 1}, w.ClientMAC...)
		request = append(append(request, make([]byte, 4+6)...), a.AsSlice()...)
		frame = ethernet(w.ClientMAC, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, 0x0806, request)
	}
	conn, _ := w.Raw()
	_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]})
	require.NoError(w.T, err)
}

// ClaimedMAC returns the MAC that a frame gives for an address, or nil.
func ClaimedMAC(frame []byte, a netip.Addr) net.HardwareAddr {
	const eth, ip6 = 14, 40
	switch kind := binary.BigEndian.Uint16(frame[12:]); {
	case kind == 0x0806 && len(frame) >= eth+28 && string(frame[eth+14:eth+18]) == string(a.AsSlice()):
		return frame[eth+8 : eth+14]
	case kind == 0x86dd && len(frame) >= eth+ip6+24 && frame[eth+6] == ICMP6 && frame[eth+ip6] == 136:
		advert := frame[eth+ip6:]
		if string(advert[8:24]) != string(a.AsSlice()) {
			return nil
		}
		for options := advert[24:]; len(options) >= 8 && options[1] > 0; options = options[min(8*int(options[1]), len(options)):] {
			if options[0] == 2 { // target link-layer address
				return net.HardwareAddr(options[2:8])
			}
		}
	}
	return nil
}
