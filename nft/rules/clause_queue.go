package rules

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// Clauses for the packet queue, in which new flows wait while their bucket moves (P24).

// flowIn matches an incoming packet whose flow is known to be another node's. It loads the fields that peerFlowKey
// encodes. They come from the packet.
func flowIn(v6 bool, kind spec.FlowKind) clause { return flowOfPeer(v6, kind, source(), dest()) }

// flowOut is flowIn for an outgoing packet of a protocol with ports.
func flowOut(v6 bool) clause { return flowOfPeer(v6, spec.PortFlow, dest(), source()) }

// flowOfPeer builds flowIn and flowOut: client and server say where the packet has the address of each.
func flowOfPeer(v6 bool, kind spec.FlowKind, client, server end) clause {
	var fields []string
	var exprs []expr.Any
	next := uint32(0) // word
	if kind != spec.ICMPFlow {
		fields = append(fields, "meta l4proto")
		next = 1
		exprs = append(exprs, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: word(0)})
	}
	field := func(name string, base expr.PayloadBase, offset, length uint32) {
		fields = append(fields, name)
		exprs = append(exprs, &expr.Payload{DestRegister: word(next), Base: base, Offset: offset, Len: length})
		next += (length + 3) / 4
	}
	transport := expr.PayloadBaseTransportHeader
	address := func(side end) {
		name, offset, length := side.address(v6)
		field(name, expr.PayloadBaseNetworkHeader, offset, length)
	}
	address(client)
	if kind == spec.PortFlow {
		field(client.port, transport, client.portOffset, 2)
	}
	address(server)
	switch kind {
	case spec.PortFlow:
		field(server.port, transport, server.portOffset, 2)
	case spec.ICMPFlow:
		field(icmpName(v6)+" type", transport, 0, 1)
	}
	set := setPeerFlows(v6, kind)
	exprs = append(exprs, &expr.Lookup{SourceRegister: word(0), SetName: set})
	return clause{strings.Join(fields, " . ") + " @" + set, exprs}
}

// peerICMPID completes flowIn for ICMP.
func peerICMPID(v6 bool) clause {
	set := setPeerICMPIDs(v6)
	return clause{icmpName(v6) + " id @" + set, []expr.Any{load(expr.PayloadBaseTransportHeader, 4, 2), &expr.Lookup{SourceRegister: reg, SetName: set}}}
}

func isICMP(v6 bool) clause {
	if v6 {
		return l4proto(unix.IPPROTO_ICMPV6, "ipv6-icmp")
	}
	return l4proto(unix.IPPROTO_ICMP, "icmp")
}

// peerFlowKey is a flow as an element of setPeerFlows.
func peerFlowKey(f spec.Flow) []byte {
	kind := f.Kind()
	var key []byte
	if kind != spec.ICMPFlow {
		key = []byte{byte(f.Protocol), 0, 0, 0}
	}
	key = append(key, f.Client.Addr().AsSlice()...)
	if kind == spec.PortFlow {
		key = append(binary.BigEndian.AppendUint16(key, f.Client.Port()), 0, 0)
	}
	key = append(key, f.Server.Addr().AsSlice()...)
	if kind != spec.HostFlow {
		key = append(binary.BigEndian.AppendUint16(key, f.Server.Port()), 0, 0)
	}
	return key
}

// more matches packets beyond a rate, and beyond the burst that may come at once.
func more(perSecond uint64, burst uint32) clause {
	return clause{fmt.Sprintf("limit rate over %d/second burst %d packets", perSecond, burst), []expr.Any{
		&expr.Limit{Type: expr.LimitTypePkts, Rate: perSecond, Burst: burst, Unit: expr.LimitTimeSecond, Over: true},
	}}
}

// toQueue queues the packet. The kernel drops it if no program has bound the queue: neither form
// has the flag "bypass".
func toQueue(q spec.QueueKind, number uint16) clause {
	if q == spec.QueueExpression {
		return clause{fmt.Sprintf("queue to %d", number), []expr.Any{&expr.Queue{Num: number, Total: 1}}}
	}
	// struct xt_NFQ_info_v3 (number, how many, flags), padded to 8 bytes.
	info := binary.NativeEndian.AppendUint16(nil, number)
	info = binary.NativeEndian.AppendUint16(info, 1)
	unknown := xt.Unknown(append(info, 0, 0, 0, 0))
	return clause{fmt.Sprintf(`xt target "NFQUEUE" # --queue-num %d`, number), []expr.Any{&expr.Target{Name: "NFQUEUE", Rev: 3, Info: &unknown}}}
}
