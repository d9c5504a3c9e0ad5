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
		return eachSocket(openStates&^halfOpen, 1<<(diagInfo-1), func(m []byte) { busy[readSocket(m).ends] = readActivity(m).busy(quiet) })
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

// Parts of struct inet_diag_msg and its attributes (linux/inet_diag.h).
const (
	queuesAt    = beforeID + socketID + 4 // the bytes that wait to be read, then those to be sent
	diagMessage = queuesAt + 16
	diagInfo    = 2 // INET_DIAG_INFO, a struct tcp_info
)

// activity is what a socket has done lately.
type activity struct {
	queued bool
	info   unix.TCPInfo
}

func readActivity(m []byte) (a activity) {
	if len(m) < diagMessage {
		return a
	}
	a.queued = binary.NativeEndian.Uint64(m[queuesAt:]) != 0
	// The kernel's struct may be shorter or longer than ours.
	info := make([]byte, binary.Size(a.info))
	if copy(info, conn.Attribute(m[diagMessage:], diagInfo)) == 0 { // the process has closed it, and all is sent
		a.info.Last_data_sent, a.info.Last_data_recv = ^uint32(0), ^uint32(0)
		return a
	}
	_, _ = binary.Decode(info, binary.NativeEndian, &a.info) // it has the length
	return a
}

func (a activity) busy(quiet time.Duration) bool {
	sent, received := time.Duration(a.info.Last_data_sent)*time.Millisecond, time.Duration(a.info.Last_data_recv)*time.Millisecond
	// The times are in ticks, and a first request may come in that of the handshake.
	unanswered := received < sent || a.info.Data_segs_in > 0 && a.info.Data_segs_out == 0
	return a.queued || unanswered || min(sent, received) < quiet
}
