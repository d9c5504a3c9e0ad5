package queue

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// A head is the part of a packet that decides about it.
type head struct {
	flow spec.Flow
	// protocol is the one that the rules see. For IPv6, the rules take an authentication header for
	// the transport header. conntrack looks behind it.
	protocol  spec.Protocol
	opens     bool // a TCP segment with SYN alone (rule P17)
	transport int  // how many bytes there are from the transport header on
}

// readHead reads the head of an IP packet, as the kernel's rules and its conntrack do. ok is false
// for a packet that is cut off or is no IP packet: the kernel cannot use it either.
func readHead(b []byte) (h head, ok bool) {
	if len(b) < 20 {
		return h, false
	}
	if b[0]>>4 == 6 {
		return readPacket6(b)
	}
	header := int(b[0]&15) * 4
	if b[0]>>4 != 4 || header < 20 || len(b) < header {
		return h, false
	}
	client, server := netip.AddrFrom4([4]byte(b[12:16])), netip.AddrFrom4([4]byte(b[16:20]))
	return headOf(spec.Protocol(b[9]), spec.Protocol(b[9]), client, server, b[header:])
}

// Extension headers of IPv6, which stand between it and the transport header.
const (
	hopOptions     = 0
	routingHeader  = 43
	fragmentHeader = 44
	authentication = 51
	destOptions    = 60
)

func readPacket6(b []byte) (h head, ok bool) {
	const header = 40
	if len(b) < header {
		return h, false
	}
	client, server := netip.AddrFrom16([16]byte(b[8:24])), netip.AddrFrom16([16]byte(b[24:40]))
	next, seen := b[6], spec.Protocol(0)
	for b = b[header:]; ; {
		var length int
		switch next {
		case hopOptions, routingHeader, destOptions:
			length = 8
			if len(b) >= length {
				length += int(b[1]) * 8
			}
		case fragmentHeader:
			length = 8
		case authentication:
			seen, length = authentication, 8
			if len(b) >= length {
				length += int(b[1]) * 4
			}
		default:
			if seen == 0 {
				seen = spec.Protocol(next)
			}
			return headOf(seen, spec.Protocol(next), client, server, b)
		}
		if len(b) < length {
			return h, false
		}
		next, b = b[0], b[length:]
	}
}

// headOf reads the transport header.
func headOf(seen, protocol spec.Protocol, client, server netip.Addr, transport []byte) (h head, ok bool) {
	var from, to uint16
	need := 0
	switch {
	case protocol == spec.TCP:
		need = 14
	case protocol.HasPorts():
		need = 4
	case protocol == unix.IPPROTO_ICMP || protocol == unix.IPPROTO_ICMPV6:
		need = 6
	}
	if len(transport) < need {
		return h, false
	}
	big := binary.BigEndian
	switch {
	case protocol.HasPorts():
		from, to = big.Uint16(transport), big.Uint16(transport[2:])
	case need == 6:
		from, to = big.Uint16(transport[4:]), big.Uint16(transport) // identifier; type and code
	case protocol == unix.IPPROTO_GRE && len(transport) >= 8 && transport[1]&7 == 1:
		to = big.Uint16(transport[6:]) // the call of PPTP
	}
	h = head{
		flow:     spec.Flow{Protocol: protocol, Client: netip.AddrPortFrom(client, from), Server: netip.AddrPortFrom(server, to)},
		protocol: seen, transport: len(transport),
	}
	if seen == spec.TCP {
		const syn, finSynRstAck = 0x02, 0x17
		h.opens = transport[13]&finSynRstAck == syn
	}
	return h, true
}

// turned is the head of a packet that the node sends: its flow is named as its client names it.
func (h head) turned() head {
	h.flow.Client, h.flow.Server, h.opens = h.flow.Server, h.flow.Client, false
	return h
}

// serverPort is the port that the rules see.
func (h head) serverPort() uint16 {
	if h.protocol.HasPorts() {
		return h.flow.Server.Port()
	}
	return 0
}
