package conntrack

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Delete removes the entries of flows in buckets that this node has given up; buckets are by service name. Such entries
// would stay for minutes after the flow has moved. If the bucket came back in that time, the other node would drain the
// flow, this node would know it too, and both would serve it.
//
// Open TCP connections keep their entries: [Table.Reset] has already ended the connections that moved. Connections that
// ended less than VerdictTimeout ago keep theirs, too (see [Table.Has]). Half-open connections are ended if the kernel
// can do that. Otherwise, this node would send the SYN-ACK again when the bucket comes back, to a client that another
// node has accepted meanwhile.
func (t *Table) Delete(services []spec.Service, buckets map[string]hashmode.Set) error {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return err
	}
	halfOpen, socketErr := t.sockets(sockets.HalfOpen)
	gone, translated, err := t.entriesToDelete(vips, buckets)
	if err != nil {
		return err
	}
	err = changeEach(&t.lists, gone, appendDelete)
	away := map[string]hashmode.Set{}
	for _, s := range services { // a bucket that is back may have new connections, and in a fenced bucket the ACK may yet come
		away[s.Name] = buckets[s.Name].Minus(s.Opening()).Minus(s.Fenced)
	}
	if socketErr == nil {
		_, socketErr = t.end(halfOpen, vips, translated, away)
	}
	if socketErr != nil && !errors.Is(socketErr, errors.ErrUnsupported) {
		return errors.Join(err, fmt.Errorf("end half-open connections: %w", socketErr))
	}
	return err
}

func (t *Table) entriesToDelete(vips addresses, buckets map[string]hashmode.Set) ([][]byte, translations, error) {
	translated := translations{}
	ended := readEndedTimes(t.ns)
	var gone [][]byte
	err := t.list(func(e entry, body []byte) {
		translated.note(e)
		if e.protocol == unix.IPPROTO_TCP && !ended.longAgo(e) {
			return
		}
		if service, bucket, ok := vips.bucketOf(e.protocol, vips.fromClient(e)); ok && buckets[service].Has(bucket) {
			gone = append(gone, slices.Clone(body))
		}
	})
	return gone, translated, err
}
