package rawsock

import (
	"encoding/binary"
	"net/netip"

	"earshot/nft/spec"
)

// HopLimit is the largest TTL. Neighbour discovery accepts no other.
const HopLimit = 255

// IPPacket returns an IP packet of the same version as its addresses.
func IPPacket(protocol byte, from, to netip.Addr, body []byte) []byte {
	return IPPacketWithTTL(HopLimit, protocol, from, to, body)
}

// IPPacketWithTTL is IPPacket with a given TTL.
func IPPacketWithTTL(ttl, protocol byte, from, to netip.Addr, body []byte) []byte {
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
	binary.BigEndian.PutUint16(h[10:], Checksum(h))
	return append(h, body...)
}

// Checksum returns the Internet checksum of an even number of bytes. Their checksum field must be 0.
func Checksum(h []byte) uint16 {
	var sum uint32
	for i := 0; i < len(h); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(h[i:]))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum + sum>>16)
}

// ParseIP returns a packet's sender as the flow's client, and a body of at least 8 bytes. Only TCP and UDP get ports.
func ParseIP(p []byte) (f spec.Flow, body []byte, ok bool) {
	var from, to netip.Addr
	switch {
	case len(p) >= 20 && p[0]>>4 == 4:
		from, to, f.Protocol = netip.AddrFrom4([4]byte(p[12:])), netip.AddrFrom4([4]byte(p[16:])), spec.Protocol(p[9])
		body = p[min(4*int(p[0]&15), len(p)):]
	case len(p) >= 40 && p[0]>>4 == 6:
		from, to, f.Protocol, body = netip.AddrFrom16([16]byte(p[8:])), netip.AddrFrom16([16]byte(p[24:])), spec.Protocol(p[6]), p[40:]
	}
	if len(body) < 8 {
		return f, nil, false
	}
	var sport, dport uint16
	if f.Protocol == spec.TCP || f.Protocol == spec.UDP {
		sport, dport = binary.BigEndian.Uint16(body), binary.BigEndian.Uint16(body[2:])
	}
	f.Client, f.Server = netip.AddrPortFrom(from, sport), netip.AddrPortFrom(to, dport)
	return f, body, true
}
