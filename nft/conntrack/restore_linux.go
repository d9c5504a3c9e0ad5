package conntrack

import (
	"cmp"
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
	vips, err := spec.ByAddress(services)
	if err != nil {
		return 0, err
	}
	var open, closed []sockets.ID
	err = t.eachSocket(sockets.Query{States: sockets.Established | sockets.Closing}, func(c sockets.Connection) {
		service, bucket, ours := addresses(vips).bucketOf(unix.IPPROTO_TCP, tupleOf(c))
		switch {
		case !ours || !buckets[service].Has(bucket):
		case c.Held || c.State&(sockets.Established|sockets.CloseWait) != 0: // or it waits in the accept queue
			open = append(open, c.ID)
		case c.State != sockets.FinWait2: // it has something left to deliver
			closed = append(closed, c.ID)
		}
	})
	if err != nil {
		return 0, err
	}
	restored, err = t.restoreAs(stateEstablished, open)
	// A closed socket may expire without a segment. An established entry would stay, and match a later connection
	// from that port (rule G9).
	ended, endedErr := t.restoreAs(stateTimeWait, closed)
	return restored + ended, cmp.Or(err, endedErr)
}

func (t *Table) restoreAs(state byte, all []sockets.ID) (restored int, err error) {
	for ids := range slices.Chunk(all, batchSize) {
		some := make([]spec.Flow, len(ids))
		for i, s := range ids {
			some[i] = spec.Flow{Protocol: spec.TCP, Client: tupleByID(s).client, Server: tupleByID(s).server}
		}
		if err := t.lists.use(func(c *conn.Netfilter) error {
			n, err := restore(c, some, state)
			restored += n
			return err
		}); err != nil {
			return restored, fmt.Errorf("restore conntrack entries: %w", err)
		}
	}
	return restored, nil
}

func restore(c *conn.Netfilter, flows []spec.Flow, state byte) (restored int, err error) {
	status := make([]uint64, len(flows))
	if err := find(c, flows, func(i int, e entry) { status[i] = e.status }); err != nil {
		return 0, err
	}
	var m []byte
	missing := 0
	for i, f := range flows {
		if status[i]&statusAssured == 0 {
			m = appendRestored(m, uint32(missing), f, state, uint32(status[i]))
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

// appendRestored appends a message that makes or completes the entry of a socket.
func appendRestored(m []byte, seq uint32, f spec.Flow, state byte, status uint32) []byte {
	seconds := uint32(3600) // the next packet brings the usual timeout
	if state == stateTimeWait {
		seconds = 120
	}
	return appendEntry(m, seq, 0, f, state, status|statusReplied|statusAssured, seconds)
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
