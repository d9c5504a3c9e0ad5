package conntrack

import (
	"encoding/binary"
	"time"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Busy counts, by service, the TCP connections in which a server may be at work: data is under way, the
// client has spoken last, or there was data within the quiet time. The sockets of a container cannot be
// seen, so all its connections count.
func (t *Table) Busy(services []spec.Service, quiet time.Duration) (map[string]int, error) {
	shared, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	c := counter{shared: shared}
	if err := t.list(func(e entry, _ []byte) {
		if e.protocol == unix.IPPROTO_TCP {
			c.add(e)
		}
	}); err != nil {
		return nil, err
	}
	busy := map[tuple]bool{} // by the ends as the socket has them
	err = t.ns.Do(func() error {
		return eachSocket(openStates&^halfOpen, 1<<(diagInfo-1), func(m []byte) { busy[readSocket(m).ends] = isBusy(m, quiet) })
	})
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	count := func(flow tuple) {
		if service, _, ours := c.shared.bucketOf(unix.IPPROTO_TCP, flow); ours {
			counts[service]++
		}
	}
	for _, e := range c.open {
		local := e.socket()
		works, seen := busy[local]
		if works || !seen && e.state == stateEstablished && local.server.Addr() != e.original.server.Addr() {
			count(e.original)
		}
		delete(busy, local)
	}
	for ends, works := range busy { // conntrack does not list them
		if works {
			count(ends)
		}
	}
	return counts, nil
}

// Places in struct inet_diag_msg (linux/inet_diag.h), and in the struct tcp_info among its attributes.
const (
	queuesAt    = beforeID + socketID + 4 // the bytes that wait to be read, then those to be sent
	diagMessage = queuesAt + 16
	diagInfo    = 2 // INET_DIAG_INFO

	lastSentAt     = 44 // milliseconds ago
	lastReceivedAt = 52
	segmentsInAt   = 152 // those with data
	segmentsOutAt  = 156
)

// isBusy judges a socket by its message.
func isBusy(m []byte, quiet time.Duration) bool {
	if len(m) < diagMessage {
		return false
	}
	if binary.NativeEndian.Uint64(m[queuesAt:]) != 0 {
		return true
	}
	info := conn.Attribute(m[diagMessage:], diagInfo)
	if len(info) < segmentsOutAt+4 { // the process has closed it, and all is sent
		return false
	}
	field := func(at int) uint32 { return binary.NativeEndian.Uint32(info[at:]) }
	sent, received := field(lastSentAt), field(lastReceivedAt)
	// The times are in ticks, and a first request may come in that of the handshake.
	unanswered := received < sent || field(segmentsInAt) > 0 && field(segmentsOutAt) == 0
	return unanswered || time.Duration(min(sent, received))*time.Millisecond < quiet
}
