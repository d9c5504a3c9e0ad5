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
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	query := sockets.Query{States: sockets.Open &^ sockets.HalfOpen, Data: true}
	err = t.eachConnection(vips, query, func(entry) {}, func(flow tuple, listed trackedState, s sockets.Connection) {
		unseen := s.State == 0 && listed.state == stateEstablished && listed.forwarded
		if service, _, ours := addresses(vips).bucketOf(unix.IPPROTO_TCP, flow); ours && (unseen || isBusy(s, quiet)) {
			counts[service]++
		}
	})
	return counts, err
}

func isBusy(c sockets.Connection, quiet time.Duration) bool {
	d := c.Data
	underWay := c.Unread > 0 || c.Unsent > 0
	recent := min(d.SinceIn, d.SinceOut) < quiet
	return underWay || d.Known && (d.Unanswered() || recent)
}
