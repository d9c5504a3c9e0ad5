package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Restore gives conntrack the TCP connections in some buckets that have a socket and no complete entry, as after a
// flush (rule G8). It returns their number.
func (t *Table) Restore(services []spec.Service, buckets map[string]hashmode.Set) (restored int, err error) {
	shared, err := spec.ByAddress(services)
	if err != nil {
		return 0, err
	}
	var open []sockets.ID
	err = t.eachSocket(sockets.Query{States: sockets.Established | sockets.Closing}, func(c sockets.Connection) {
		// Such a socket expires without a segment. Its entry would stay, and match a later connection from that port.
		finished := c.State == sockets.FinWait2 && !c.Held
		service, bucket, ours := addresses(shared).bucketOf(unix.IPPROTO_TCP, endsOf(c))
		if ours && !finished && buckets[service].Has(bucket) {
			open = append(open, c.ID)
		}
	})
	if err != nil {
		return 0, err
	}
	for ids := range slices.Chunk(open, atOnce) {
		some := make([]spec.Flow, len(ids))
		for i, s := range ids {
			some[i] = spec.Flow{Protocol: spec.TCP, Client: endsByID(s).client, Server: endsByID(s).server}
		}
		if err := t.lists.use(func(c *conn.Netfilter) error {
			n, err := restore(c, some)
			restored += n
			return err
		}); err != nil {
			return restored, fmt.Errorf("restore conntrack entries: %w", err)
		}
	}
	return restored, nil
}

func restore(c *conn.Netfilter, flows []spec.Flow) (restored int, err error) {
	status := make([]uint64, len(flows))
	if err := find(c, flows, func(i int, e entry) { status[i] = e.status }); err != nil {
		return 0, err
	}
	var m []byte
	missing := 0
	for i, f := range flows {
		if status[i]&statusAssured == 0 {
			m = appendEstablished(m, uint32(missing), f, uint32(status[i]))
			missing++
		}
	}
	if missing == 0 {
		return 0, nil
	}
	err = c.Converse(m, missing, func(_ int, _ uint16, body []byte) error {
		switch err := conn.ErrorOf(body); {
		case err == nil:
			restored++
		case !errors.Is(err, unix.EEXIST) && !errors.Is(err, unix.EBUSY): // it is known by another port, or has just changed
			return err
		}
		return nil
	})
	return restored, err
}

// appendEstablished appends a message that makes or completes the entry of an open connection.
func appendEstablished(m []byte, seq uint32, f spec.Flow, status uint32) []byte {
	const seconds = 3600 // the next packet brings the usual timeout
	return appendEntry(m, seq, 0, f, stateEstablished, status|statusReplied|statusAssured, seconds)
}

// appendEntry appends a message that makes the entry of a TCP connection.
func appendEntry(m []byte, seq uint32, flags uint16, f spec.Flow, state byte, status, seconds uint32) []byte {
	start := len(m)
	m = conn.StartMessage(m, messageEntry, flags|unix.NLM_F_CREATE|unix.NLM_F_ACK, seq, familyOf(f), 0)
	m = appendDirection(appendTuple(m, f), attrReply, spec.Flow{Protocol: f.Protocol, Client: f.Server, Server: f.Client})
	m = conn.AppendAttribute(m, attrTimeout, binary.BigEndian.AppendUint32(nil, seconds)...)
	m = conn.AppendAttribute(m, attrStatus, binary.BigEndian.AppendUint32(nil, status|statusConfirmed)...)
	m = appendWithoutWindows(m, state) // they are not known
	conn.EndMessage(m, start)
	return m
}
