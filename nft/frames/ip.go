package frames

import (
	"encoding/binary"
	"net/netip"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// hopLimit is the largest one. Neighbour discovery accepts no other.
const hopLimit = 255

// ipPacket returns an IP packet of the same version as its addresses.
func ipPacket(protocol byte, from, to netip.Addr, body []byte) []byte {
	return ipPacketWith(hopLimit, protocol, from, to, body)
}

func ipPacketWith(ttl, protocol byte, from, to netip.Addr, body []byte) []byte {
	if to.Is6() {
		h := make([]byte, 40, 40+len(body))
		h[0], h[6], h[7] = 0x60, protocol, ttl
		binary.BigEndian.PutUint16(h[4:], uint16(len(body)))
		copy(h[8:], from.AsSlice())
		copy(h[24:], to.AsSlice())
		return append(h, body...)
	}
	h := make([]byte, 20, 20+len(body))
	h[0], h[8], h[9] = 0x45, ttl, protocol
	binary.BigEndian.PutUint16(h[2:], uint16(20+len(body)))
	copy(h[12:], from.AsSlice())
	copy(h[16:], to.AsSlice())
	binary.BigEndian.PutUint16(h[10:], checksum(h))
	return append(h, body...)
}

// controlPacket returns a test frame's packet in the class of the nodes' own traffic.
func controlPacket(from, to netip.Addr, body []byte) []byte {
	p := ipPacket(spec.TestProtocol, from, to, body)
	if to.Is6() {
		p[0], p[1] = p[0]|sockets.ControlClass>>4, sockets.ControlClass&0xf<<4
		return p
	}
	p[1], p[10], p[11] = sockets.ControlClass, 0, 0
	binary.BigEndian.PutUint16(p[10:], checksum(p[:20]))
	return p
}

// checksum returns the Internet checksum of an even number of bytes, in which it is still 0.
func checksum(h []byte) uint16 {
	var sum uint32
	for i := 0; i < len(h); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(h[i:]))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum + sum>>16)
}
