package rules

import (
	"fmt"
	"net"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// A clause is one part of a rule: expressions for the kernel, and the nft text that they encode.
// Both stand together, so that the golden files show what the kernel runs.
type clause struct {
	text  string
	exprs []expr.Any
}

// reg is the first register, of 16 bytes.
const reg = unix.NFT_REG_1

// word is the register of the n-th 4-byte word. Where a 16-byte register starts, the kernel lists the word by the
// number of that register.
func word(n uint32) uint32 {
	if n%4 == 0 {
		return unix.NFT_REG_1 + n/4
	}
	return unix.NFT_REG32_00 + n
}

// load loads a part of the packet into reg.
func load(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: base, Offset: offset, Len: length}
}

func equal(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: data} }

func unequal(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: data} }

// masked keeps only the bits of reg that are in the mask.
func masked(mask ...byte) expr.Any {
	return &expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

func host32(v uint32) []byte { return binaryutil.NativeEndian.PutUint32(v) }

// meta compares something that the kernel knows about the packet.
func meta(text string, key expr.MetaKey, compare expr.Any) clause {
	return clause{text, []expr.Any{&expr.Meta{Key: key, Register: reg}, compare}}
}

// isIP begins every rule that looks into the IP header, even if the chain has asked before. Without
// it, nft lists such a rule as raw bytes (@nh,96,32).
func isIP(f nftables.TableFamily, v6 bool) clause {
	switch {
	case f == netdev && v6:
		return meta("meta protocol ip6", expr.MetaKeyPROTOCOL, equal(0x86, 0xdd))
	case f == netdev:
		return meta("meta protocol ip", expr.MetaKeyPROTOCOL, equal(0x08, 0x00))
	case v6:
		return meta("meta nfproto ipv6", expr.MetaKeyNFPROTO, equal(unix.NFPROTO_IPV6))
	}
	return meta("meta nfproto ipv4", expr.MetaKeyNFPROTO, equal(unix.NFPROTO_IPV4))
}

func isARP() clause { return meta("meta protocol arp", expr.MetaKeyPROTOCOL, equal(0x08, 0x06)) }

// isEthernet begins every rule that looks into the Ethernet header, so that nft lists the rule in words.
func isEthernet() clause {
	return meta("meta iiftype ether", expr.MetaKeyIIFTYPE, equal(binaryutil.NativeEndian.PutUint16(unix.ARPHRD_ETHER)...))
}

// fragment matches all fragments, the first one too. IPv4 has "more fragments" or an offset, IPv6
// has a header.
func fragment(v6 bool) clause {
	if v6 {
		return clause{"exthdr frag exists", []expr.Any{fragmentHeader(), equal(1)}}
	}
	return clause{"ip frag-off & 0x3fff != 0", []expr.Any{load(expr.PayloadBaseNetworkHeader, 6, 2), masked(0x3f, 0xff), unequal(0, 0)}}
}

// whole4 is the opposite of fragment for IPv4. The kernel compares four bytes faster than two, but nft has
// no words for them.
func whole4() clause {
	return clause{"@nh,32,32 & 0x3fff == 0x0", []expr.Any{load(expr.PayloadBaseNetworkHeader, 4, 4), masked(0, 0, 0x3f, 0xff), equal(0, 0, 0, 0)}}
}

// fragmentHeader loads 1 if the packet has the header, and 0 otherwise.
func fragmentHeader() expr.Any {
	return &expr.Exthdr{DestRegister: reg, Type: unix.IPPROTO_FRAGMENT, Len: 1, Flags: unix.NFT_EXTHDR_F_PRESENT, Op: expr.ExthdrOpIpv6}
}

// isTestFrame matches the test frames of `earshot check`. Without a rule for them, the kernel would reply that it has
// no such protocol, and conntrack would count a flow. The port comes first: nft 0.9.8 crashes when it lists a port
// after a protocol that it does not know.
func isTestFrame() clause {
	port, protocol := toPort(spec.TestPort), l4proto(spec.TestProtocol, fmt.Sprint(spec.TestProtocol))
	return clause{port.text + " " + protocol.text, append(port.exprs, protocol.exprs...)}
}

// toAgent gives the agent a copy of the frame, if it reads the log. A socket for frames would cost time for
// every frame that is let in.
func toAgent() clause {
	return clause{fmt.Sprintf("log group %d", spec.LogGroup), []expr.Any{&expr.Log{Key: 1 << unix.NFTA_LOG_GROUP, Group: spec.LogGroup}}}
}

func etherDest(mac net.HardwareAddr) clause {
	return clause{"ether daddr " + mac.String(), []expr.Any{load(expr.PayloadBaseLLHeader, 0, 6), equal(mac...)}}
}

func l4proto(p uint8, name string) clause {
	return meta("meta l4proto "+name, expr.MetaKeyL4PROTO, equal(p))
}

func isTCP() clause { return l4proto(unix.IPPROTO_TCP, "tcp") }

func notTCP() clause {
	return meta("meta l4proto != tcp", expr.MetaKeyL4PROTO, unequal(unix.IPPROTO_TCP))
}

const (
	flagFIN = 0x01
	flagSYN = 0x02
	flagRST = 0x04
	flagPSH = 0x08
	flagACK = 0x10
)

// bareSYN matches a segment that opens a connection (rule P17).
func bareSYN() clause { return tcpFlags("== syn", equal(flagSYN)) }

// plainACK matches a segment that neither opens nor resets a connection.
func plainACK() clause {
	return clause{"tcp flags & (syn | rst | ack) == ack", []expr.Any{load(expr.PayloadBaseTransportHeader, 13, 1), masked(flagSYN | flagRST | flagACK), equal(flagACK)}}
}

func neitherSYNNorReset() clause {
	return clause{"tcp flags ! syn,rst", []expr.Any{load(expr.PayloadBaseTransportHeader, 13, 1), masked(flagSYN | flagRST), equal(0)}}
}

// isSYNACK matches the reply to a bare SYN, and notSYNACK all other segments.
func isSYNACK() clause { return tcpFlags("== syn | ack", equal(flagSYN|flagACK)) }

func notSYNACK() clause { return tcpFlags("!= syn | ack", unequal(flagSYN|flagACK)) }

func tcpFlags(text string, compare expr.Any) clause {
	return clause{"tcp flags & (fin | syn | rst | ack) " + text, []expr.Any{
		load(expr.PayloadBaseTransportHeader, 13, 1), masked(flagFIN | flagSYN | flagRST | flagACK), compare,
	}}
}

// shorterThan and atLeast compare the size of a packet with a power of two.
func shorterThan(size uint32) clause { return lengthBits(size, "==", equal(host32(0)...)) }
func atLeast(size uint32) clause     { return lengthBits(size, "!=", unequal(host32(0)...)) }

// lengthBits uses a mask, because the library cannot read back a rule that compares the size.
func lengthBits(size uint32, sign string, compare expr.Any) clause {
	above := ^(size - 1)
	return clause{fmt.Sprintf("meta length & %#x %s 0", above, sign), []expr.Any{
		&expr.Meta{Key: expr.MetaKeyLEN, Register: reg}, masked(host32(above)...), compare,
	}}
}

// ctStatusConfirmed matches packets of a flow that conntrack knows (rule P17).
func ctStatusConfirmed() clause { return ctStatus("confirmed", 1<<3) }

// ctStatusAssured matches TCP connections whose handshake this node has completed, perhaps with
// this packet.
func ctStatusAssured() clause { return ctStatus("assured", 1<<2) }

// ctStatusNoDNAT matches flows whose destination was not translated.
func ctStatusNoDNAT() clause {
	return clause{"ct status ! dnat", []expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}, masked(host32(1 << 5)...), equal(host32(0)...)}}
}

// ctOriginal matches packets of the side that has begun the flow.
func ctOriginal() clause {
	return clause{"ct direction original", []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg}, equal(0)}}
}

// ctStatus tests a bit of enum ip_conntrack_status.
func ctStatus(name string, bit uint32) clause { return ct("status "+name, expr.CtKeySTATUS, bit) }

func ctState(name string, bit uint32) clause { return ct("state "+name, expr.CtKeySTATE, bit) }

func ct(text string, key expr.CtKey, bit uint32) clause {
	return clause{"ct " + text, []expr.Any{&expr.Ct{Key: key, Register: reg}, masked(host32(bit)...), unequal(host32(0)...)}}
}

func ctStateNew() clause { return ctState("new", expr.CtStateBitNEW) }

func ctStateUntracked() clause { return ctState("untracked", expr.CtStateBitUNTRACKED) }

func ctStateRelated() clause { return ctState("related", expr.CtStateBitRELATED) }

// loopback is the number of lo, which is the first interface of every network namespace.
const loopback = 1

func fromLoopback() clause { return meta(`iif "lo"`, expr.MetaKeyIIF, equal(host32(loopback)...)) }

func toLoopback() clause { return meta(`oif "lo"`, expr.MetaKeyOIF, equal(host32(loopback)...)) }

// forwarded matches outgoing packets that came in by an interface. leaves matches all outgoing packets.
func forwarded() clause { return meta("iif != 0", expr.MetaKeyIIF, unequal(host32(0)...)) }

func notForwarded() clause { return meta("iif 0", expr.MetaKeyIIF, equal(host32(0)...)) }

func leaves() clause { return meta("oif != 0", expr.MetaKeyOIF, unequal(host32(0)...)) }

func inNot(ifname string) clause { return notBy(ifname, "iifname", expr.MetaKeyIIFNAME) }

func outNot(ifname string) clause { return notBy(ifname, "oifname", expr.MetaKeyOIFNAME) }

func notBy(ifname, name string, key expr.MetaKey) clause {
	return meta(fmt.Sprintf("%s != %q", name, ifname), key, unequal(interfaceKey(ifname)...))
}

// interfaceKey is the name of an interface as the kernel compares it.
func interfaceKey(ifname string) []byte {
	var padded [unix.IFNAMSIZ]byte
	copy(padded[:], ifname)
	return padded[:]
}

// toHost matches frames to the interface's own MAC.
func toHost() clause { return meta("meta pkttype host", expr.MetaKeyPKTTYPE, equal(unix.PACKET_HOST)) }

func notToHost() clause {
	return meta("meta pkttype != host", expr.MetaKeyPKTTYPE, unequal(unix.PACKET_HOST))
}

// setHost marks a packet as meant for this host.
func setHost() clause { return setPacketType("host", unix.PACKET_HOST) }

// toOther marks a packet as meant for another host: the kernel gives it to raw sockets and to nobody else.
func toOther() clause { return setPacketType("other", unix.PACKET_OTHERHOST) }

func setPacketType(name string, value byte) clause {
	return clause{"meta pkttype set " + name, []expr.Any{
		&expr.Immediate{Register: reg, Data: []byte{value}},
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: reg},
	}}
}

// protocolIn matches while a set is not empty. Such a set is a flag: it has all protocols of its table, or none.
func protocolIn(set string) clause {
	return meta("meta protocol @"+set, expr.MetaKeyPROTOCOL, &expr.Lookup{SourceRegister: reg, SetName: set})
}

// inSet and notInSet look up the value that the clause before has left in reg.
func inSet(set string) clause {
	return clause{"@" + set, []expr.Any{&expr.Lookup{SourceRegister: reg, SetName: set}}}
}

func notInSet(set string) clause {
	return clause{"!= @" + set, []expr.Any{&expr.Lookup{SourceRegister: reg, SetName: set, Invert: true}}}
}

func counter() clause { return clause{"counter", []expr.Any{&expr.Counter{}}} }

func verdict(text string, kind expr.VerdictKind, chain string) clause {
	return clause{strings.TrimSpace(text + " " + chain), []expr.Any{&expr.Verdict{Kind: kind, Chain: chain}}}
}

func accept() clause { return verdict("accept", expr.VerdictAccept, "") }

func drop() clause { return verdict("drop", expr.VerdictDrop, "") }

func back() clause { return verdict("return", expr.VerdictReturn, "") }

func jump(chain string) clause { return verdict("jump", expr.VerdictJump, chain) }

func goTo(chain string) clause { return verdict("goto", expr.VerdictGoto, chain) }

// rejectReset and rejectUnreachable reply like a host with a closed port.
func rejectReset() clause {
	return clause{"reject with tcp reset", []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}}
}

func rejectUnreachable() clause {
	return clause{"reject with icmpx port-unreachable", []expr.Any{
		&expr.Reject{Type: unix.NFT_REJECT_ICMPX_UNREACH, Code: unix.NFT_REJECT_ICMPX_PORT_UNREACH},
	}}
}
