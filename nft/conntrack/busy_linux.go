package conntrack

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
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

// ResetIdle ends the TCP connections in some buckets that are not [Table.Busy], and counts them by service. It leaves
// out the same clients as [Table.Reset].
func (t *Table) ResetIdle(services []spec.Service, buckets map[string]hashmode.Set, quiet time.Duration) (map[string]int, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	idle, given := map[string][]sockets.ID{}, t.inBuckets(vips, buckets)
	query := sockets.Query{States: sockets.Established, Data: true}
	err = t.eachConnection(vips, query, func(entry) {}, func(flow tuple, _ trackedState, s sockets.Connection) {
		if s.State != 0 && !isBusy(s, quiet) && given(flow) {
			service, _, _ := addresses(vips).bucketOf(unix.IPPROTO_TCP, flow)
			idle[service] = append(idle[service], s.ID)
		}
	})
	ended := map[string]int{}
	for service, all := range idle {
		var failed error
		ended[service], failed = t.destroyAll(slices.Values(all))
		err = cmp.Or(err, failed)
	}
	return ended, err
}
