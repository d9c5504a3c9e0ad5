package conntrack

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// Messages and attributes of linux/netfilter/nfnetlink_conntrack.h.
const (
	subsystem             = 1 << 8 // NFNL_SUBSYS_CTNETLINK
	messageEntry          = subsystem
	messageGet            = subsystem | 1
	messageDelete         = subsystem | 2
	messageGetStatsOfCPUs = subsystem | 4
	messageGetStats       = subsystem | 5

	attrOriginal  = 1
	attrReply     = 2
	attrStatus    = 3
	attrProtoInfo = 4
	attrTimeout   = 7
	attrID        = 12
	attrZone      = 18
	attrTimestamp = 20

	attrTupleIP    = 1
	attrTupleProto = 2

	attrSource4, attrDest4 = 1, 2
	attrSource6, attrDest6 = 3, 4

	attrProtoNumber               = 1
	attrSourcePort                = 2
	attrDestPort                  = 3
	attrICMPID                    = 4 // type and code follow
	attrICMP6ID                   = 7
	attrInfoTCP, attrTCPState     = 1, 1
	attrTCPOriginal, attrTCPReply = 4, 5 // flags

	attrStart = 1

	attrStatsCount, attrStatsMax      = 1, 2
	attrStatsDrop, attrStatsEarlyDrop = 10, 11 // of a CPU
)

// States of TCP in conntrack (enum tcp_conntrack).
const (
	stateEstablished = 3
	stateFinWait     = 4
	stateCloseWait   = 5
	stateLastAck     = 6
	stateTimeWait    = 7
	stateClose       = 8
)

// Bits in the status of an entry (enum ip_conntrack_status).
const (
	statusReplied   = 1 << 1
	statusAssured   = 1 << 2 // of TCP: the handshake is complete
	statusConfirmed = 1 << 3
	statusFixed     = 1 << 10 // no packet renews the timeout
	statusOffload   = 1 << 14 // the flow is in a flowtable
)

// A tuple is one direction of a flow. Ports are 0 if the protocol has none.
type tuple struct{ client, server netip.AddrPort }

// An entry is a flow that conntrack lists.
type entry struct {
	protocol  uint8
	original  tuple         // the direction of the first packet
	reply     tuple         // the other direction; its client is the host that replies
	state     byte          // of TCP; 0 for other protocols
	began     time.Time     // zero if the kernel does not record it
	left      time.Duration // until conntrack removes the entry
	offloaded bool          // it is in a flowtable
	status    uint64
}

// socket returns the flow as the socket of the server has it. It differs from the original tuple if
// a firewall changes addresses or ports.
func (e entry) socket() tuple { return tuple{client: e.reply.server, server: e.reply.client} }

// ended reports whether a TCP connection was closed or reset.
func (e entry) ended() bool { return e.state == stateTimeWait || e.state == stateClose }

func readEntry(body []byte) (e entry) {
	b := conn.AttributesOf(body)
	e.protocol, e.original = readTuple(conn.Attribute(b, attrOriginal))
	_, e.reply = readTuple(conn.Attribute(b, attrReply))
	e.state = byte(number(conn.Attribute(b, attrProtoInfo, attrInfoTCP, attrTCPState)))
	e.status = number(conn.Attribute(b, attrStatus))
	e.offloaded = e.status&statusOffload != 0
	if e.offloaded && e.protocol == unix.IPPROTO_TCP && e.state == 0 {
		// The kernel gives no state for such a flow. It leaves the flowtable with its first FIN or reset.
		e.state = stateEstablished
	}
	e.left = time.Duration(number(conn.Attribute(b, attrTimeout))) * time.Second
	if start := number(conn.Attribute(b, attrTimestamp, attrStart)); start != 0 {
		e.began = time.Unix(0, int64(start))
	}
	return e
}

// number reads a number of up to 8 bytes in network order.
func number(data []byte) (n uint64) {
	for _, b := range data {
		n = n<<8 | uint64(b)
	}
	return n
}

func readTuple(data []byte) (protocol uint8, t tuple) {
	ip, proto := conn.Attribute(data, attrTupleIP), conn.Attribute(data, attrTupleProto)
	end := func(addr4, addr6, port uint16) netip.AddrPort {
		addr, ok := netip.AddrFromSlice(conn.Attribute(ip, addr4))
		if !ok {
			addr, _ = netip.AddrFromSlice(conn.Attribute(ip, addr6))
		}
		return netip.AddrPortFrom(addr, uint16(number(conn.Attribute(proto, port))))
	}
	return uint8(number(conn.Attribute(proto, attrProtoNumber))),
		tuple{client: end(attrSource4, attrSource6, attrSourcePort), server: end(attrDest4, attrDest6, attrDestPort)}
}
