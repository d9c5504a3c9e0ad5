package frames

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

const (
	// querierGone is how long a querier is remembered. It asks every 125 s by default, so it is
	// gone after two missed queries.
	querierGone = 260 * time.Second
	// rebootOver is for how long after a query the node may report without one. It covers the boot of a switch.
	rebootOver = 10 * time.Minute
	// maxQueriers limits memory when hosts send forged frames.
	maxQueriers = 8

	igmpQuery = 0x11
	mldQuery  = 130
)

// queriers are the hosts that ask for members of multicast groups. As long as there is one,
// switches with IGMP or MLD snooping send multicast frames only to members.
type queriers struct {
	mu    sync.Mutex
	nets  map[network]*queried
	heard map[querier]time.Time
}

// queried is what queriers have asked in one network.
type queried struct {
	since   time.Time // start of listening
	waiting chan query
	last    query // for all groups
	lastAt  time.Time
}

// ask drops the queries of a flood.
func (n *queried) ask(q query) {
	select {
	case n.waiting <- q:
	default:
	}
}

type querier struct {
	ifname string
	addr   netip.Addr
	mac    string
}

// hear notes the sender of a frame that asks for members, and has the query answered.
func (q *queriers) hear(ifname string, frame []byte) {
	addr, asked, ok := parseQuery(frame)
	if !ok {
		return
	}
	q.note(querier{ifname, addr, net.HardwareAddr(frame[6:12]).String()}, time.Now())
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.in(network{ifname, addr.Is6()})
	if asked.group.IsUnspecified() {
		n.last, n.lastAt = asked, time.Now()
	}
	n.ask(asked)
}

// repeat has the last query for all groups answered again.
func (q *queriers) repeat(in network) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := q.in(in); time.Since(n.lastAt) < rebootOver && len(n.waiting) == 0 {
		n.ask(n.last)
	}
}

// begin notes that this node listens in a network, and returns the queries that are to be answered there.
func (q *queriers) begin(in network) <-chan query {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.in(in).waiting
}

// in returns the record of a network. The caller holds the lock.
func (q *queriers) in(in network) *queried {
	if q.nets[in] == nil {
		q.nets[in] = &queried{since: time.Now(), waiting: make(chan query, maxQueries)}
	}
	return q.nets[in]
}

func (q *queriers) note(one querier, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for old, when := range q.heard {
		if now.Sub(when) > querierGone {
			delete(q.heard, old)
		}
	}
	if _, known := q.heard[one]; known || len(q.heard) < maxQueriers {
		q.heard[one] = now
	}
}

// of returns the queriers on an interface, the latest first, and for how long this node has
// listened there.
func (q *queriers) of(ifname string, v6 bool) (found []spec.Querier, listening time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for one, when := range q.heard {
		if ago := time.Since(when); one.ifname == ifname && one.addr.Is6() == v6 && ago <= querierGone {
			found = append(found, spec.Querier{Address: one.addr, MAC: one.mac, Ago: ago})
		}
	}
	slices.SortFunc(found, func(a, b spec.Querier) int { return int(a.Ago - b.Ago) })
	if n := q.nets[network{ifname, v6}]; n != nil {
		listening = time.Since(n.since)
	}
	return found, listening
}

// parseQuery returns a query for group members with its sender. ok is false for any other frame. The versions differ in
// their length.
func parseQuery(frame []byte) (from netip.Addr, q query, ok bool) {
	if len(frame) < 14+20 {
		return from, q, false
	}
	ip := frame[14:]
	switch binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_IP:
		header := int(ip[0]&0xf) * 4
		if ip[9] != unix.IPPROTO_IGMP || header < 20 || len(ip) < header+8 || ip[header] != igmpQuery {
			return from, q, false
		}
		q = query{igmp2, netip.AddrFrom4([4]byte(ip[header+4:]))}
		if int(binary.BigEndian.Uint16(ip[2:])) > header+8 {
			q.dialect = igmp3
		} else if hasResponseTime := ip[header+1] != 0; !hasResponseTime {
			q = query{igmp1, netip.IPv4Unspecified()}
		}
		return netip.AddrFrom4([4]byte(ip[12:16])), q, true
	case unix.ETH_P_IPV6:
		if len(ip) < 40+8 || ip[6] != unix.IPPROTO_HOPOPTS || ip[40] != unix.IPPROTO_ICMPV6 {
			return from, q, false
		}
		message := 40 + 8 + int(ip[41])*8
		if len(ip) < message+24 || ip[message] != mldQuery {
			return from, q, false
		}
		q = query{mld1, netip.AddrFrom16([16]byte(ip[message+8:]))}
		if 40+int(binary.BigEndian.Uint16(ip[4:])) > message+24 {
			q.dialect = mld2
		}
		return netip.AddrFrom16([16]byte(ip[8:24])), q, true
	}
	return from, q, false
}
