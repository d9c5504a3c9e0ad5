package tcpreset

import (
	"encoding/binary"
	"math"
	"net/netip"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// An End is one side of a TCP connection, with the addresses that its own socket has.
type End struct{ Local, Peer netip.AddrPort }

// A Forwarded connection has no socket on this node, which only translates it. Near is the end behind this node,
// such as a container.
type Forwarded struct{ Near, Far End }

// An abortState is what is known of a connection that is to be reset.
type abortState struct {
	Forwarded
	replied   bool   // the near end has sent any segment
	open      bool   // the near end has the connection, with these sequence numbers:
	sent      uint32 // of its next byte
	received  uint32 // of the next byte that it expects
	resetSent bool   // the far end was sent a reset
}

func (a abortState) silent() bool { return !a.replied }

func (a abortState) lacksNumbers() bool { return !a.open }

// hear takes in a segment of the near end, whose seq is the number behind its last byte.
func (a *abortState) hear(s rawsock.TCPSegment) {
	a.replied = true
	if s.Flags&(rawsock.ACK|rawsock.RST) != rawsock.ACK {
		return
	}
	if !a.open || int32(s.Seq-a.sent) > 0 { // it may be a retransmission
		a.sent = s.Seq
	}
	a.open, a.received = true, s.Ack
}

// outOfWindow returns segments of which one at least lies behind both windows of any connection. Its receiver replies
// with an ACK. Conntrack drops segments that lie ahead of a window. Since Linux 6.1 it passes a segment that lies
// behind, as a late copy.
func outOfWindow(flags byte, seq uint32) []rawsock.TCPSegment {
	const half = 1 << 31
	return []rawsock.TCPSegment{{Flags: flags, Seq: seq, Ack: 0}, {Flags: flags, Seq: seq + half, Ack: 0}, {Flags: flags, Seq: seq, Ack: half}, {Flags: flags, Seq: seq + half, Ack: half}}
}

// maxMissed is how many bytes one end may lack of what the other has sent.
const maxMissed = 1 << 20

// lagsBehind reports whether a segment of the far end shows that it has missed data, and so has refused the reset.
// Other numbers belong to a later connection from the same port, which lives on another node.
func (a *abortState) lagsBehind(s rawsock.TCPSegment) bool {
	sameConnection := a.sent-s.Ack <= maxMissed && s.Seq-a.received <= maxMissed
	return a.resetSent && s.Flags&(rawsock.SYN|rawsock.ACK|rawsock.RST) == rawsock.ACK && sameConnection && s.Ack != a.sent
}

// parseSegmentEnd reads the headers of a TCP packet of some length. seq is the number behind its last byte.
func parseSegmentEnd(headers []byte, length int) (sender End, s rawsock.TCPSegment, ok bool) {
	f, body, ok := rawsock.ParseIP(headers)
	if !ok || f.Protocol != spec.TCP || len(body) <= rawsock.TCPFlagsAt {
		return sender, s, false
	}
	big := binary.BigEndian
	stated, uncounted := int(big.Uint16(headers[2:])), 0
	if f.Client.Addr().Is6() {
		stated, uncounted = int(big.Uint16(headers[4:])), 40
	}
	if stated > 0 { // a frame may be padded, and a packet of over 64 KiB states no length
		length = stated + uncounted
	}
	data := length - (len(headers) - len(body)) - 4*int(body[12]>>4)
	s = rawsock.TCPSegment{Flags: body[rawsock.TCPFlagsAt], Seq: big.Uint32(body[4:]) + uint32(data), Ack: big.Uint32(body[8:])}
	if s.Flags&(rawsock.SYN|rawsock.FIN) != 0 {
		s.Seq++
	}
	return End{Local: f.Client, Peer: f.Server}, s, data >= 0
}

// loadPorts begins a filter for incoming IP packets, and loads both of their ports.
func loadPorts() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 4},
		bpf.LoadConstant{Dst: bpf.RegX, Val: 40},
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IP, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadMemShift{Off: 0},
		bpf.LoadIndirect{Off: 0, Size: 4},
	}
}

// serversFilter accepts the packets to the range of ports that the near ends talk to. It fits any number of them.
func serversFilter(all []Forwarded) []bpf.Instruction {
	lowest, highest := uint16(math.MaxUint16), uint16(0)
	for _, c := range all {
		lowest, highest = min(lowest, c.Near.Peer.Port()), max(highest, c.Near.Peer.Port())
	}
	return append(loadPorts(),
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: math.MaxUint16},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: uint32(lowest), SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpLessOrEqual, Val: uint32(highest), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: 1 << 20})
}

// sendersFilter accepts the packets that have the ports of one of the ends. Other traffic would crowd them out of the
// socket's buffer.
func sendersFilter(all []Forwarded) []bpf.Instruction {
	filter := loadPorts()
	for i, c := range all {
		behind := uint8(2 * (len(all) - i))
		filter = append(filter,
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: c.Near.ports(), SkipTrue: behind},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: c.Far.ports(), SkipTrue: behind - 1})
	}
	return append(filter, bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: 1 << 20})
}

func (e End) ports() uint32 { return uint32(e.Local.Port())<<16 | uint32(e.Peer.Port()) }
