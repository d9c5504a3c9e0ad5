package conntrack

import (
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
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
		return sockets.Query{States: sockets.Open &^ sockets.HalfOpen, Data: true}.Each(func(c sockets.Connection) { busy[endsOf(c)] = isBusy(c, quiet) })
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

func isBusy(c sockets.Connection, quiet time.Duration) bool {
	d := c.Data
	return c.Unread > 0 || c.Unsent > 0 || d.Known && (d.Unanswered() || min(d.SinceIn, d.SinceOut) < quiet)
}
