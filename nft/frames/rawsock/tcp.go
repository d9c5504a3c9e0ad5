package rawsock

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// TCPFlagsAt is the offset of the flags in a TCP header.
const TCPFlagsAt = 13

// The flags of TCP.
const FIN, SYN, RST, ACK = 0x01, 0x02, 0x04, 0x10

// A TCPSegment has no data.
type TCPSegment struct {
	Flags    byte
	Seq, Ack uint32
}

// Packet is the IP packet with the segment.
func (s TCPSegment) Packet(ttl byte, sender, receiver netip.AddrPort) []byte {
	big := binary.BigEndian
	from, to := sender.Addr(), receiver.Addr()
	var options []byte
	if s.Flags == SYN {
		options = []byte{2, 4, 0x04, 0xc4} // an MSS of 1220: filters against floods drop a SYN without one
	}
	h := big.AppendUint16(big.AppendUint16(nil, sender.Port()), receiver.Port())
	h = append(big.AppendUint32(big.AppendUint32(h, s.Seq), s.Ack), byte(20+len(options))<<2, s.Flags, 0xff, 0xff, 0, 0, 0, 0)
	h = append(h, options...)
	big.PutUint16(h[16:], Checksum(slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, unix.IPPROTO_TCP, 0, byte(len(h))}, h)))
	return IPPacketWithTTL(ttl, unix.IPPROTO_TCP, from, to, h)
}
