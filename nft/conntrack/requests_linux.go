package conntrack

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// batchSize is the number of requests in one system call. The replies must fit into the socket's buffer even if its
// size cannot be raised (212,992 bytes); the kernel counts a page for each.
const batchSize = 32

// list gives all entries to take, each with the body of its message. The body is valid only while
// take runs. Entries are not collected, because a busy server has a hundred thousand of them, most
// of connections that have ended.
func (t *Table) list(take func(e entry, body []byte)) error {
	m := conn.StartMessage(nil, messageGet, unix.NLM_F_DUMP, 0, unix.AF_UNSPEC, 0)
	conn.EndMessage(m, 0)
	err := t.lists.use(func(c *conn.Netfilter) error {
		return c.Dump(m, func(body []byte) { take(readEntry(body), body) })
	})
	if err != nil {
		return fmt.Errorf("list conntrack: %w", err)
	}
	return nil
}

// lookUp gives take the entry of each flow that has one. Conntrack also finds an entry by its reply tuple.
func (t *Table) lookUp(flows []spec.Flow, take func(i int, e entry)) error {
	err := t.lookups.use(func(c *conn.Netfilter) error {
		for at := 0; at < len(flows); at += batchSize {
			if err := find(c, flows[at:min(at+batchSize, len(flows))], func(i int, e entry) { take(at+i, e) }); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("look up flows: %w", err)
	}
	return nil
}

func find(c *conn.Netfilter, flows []spec.Flow, take func(i int, e entry)) error {
	var m []byte
	for i, f := range flows {
		start := len(m)
		m = conn.StartMessage(m, messageGet, 0, uint32(i), familyOf(f), 0)
		m = appendTuple(m, f)
		conn.EndMessage(m, start)
	}
	return c.Converse(m, len(flows), func(i int, kind uint16, body []byte) error {
		switch kind {
		case messageEntry:
			take(i, readEntry(body))
		case unix.NLMSG_ERROR:
			// ENOENT: there is no such flow. EINVAL: there can be none, as for an ICMP message that
			// is no query.
			if err := conn.ErrorOf(body); !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
				return err
			}
		}
		return nil
	})
}

// changeEach sends a request to change or delete each item's entry, which may have ended since. If the kernel refuses
// one, it goes on, and returns the first refusal.
func changeEach[T any](over *connection, items []T, appendRequest func(m []byte, seq uint32, item T) []byte) error {
	var refusal error
	note := func(_ int, kind uint16, body []byte) error {
		err := conn.ErrorOf(body)
		harmless := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EBUSY) // it has ended, or a flowtable has it
		if kind == unix.NLMSG_ERROR && err != nil && !harmless && refusal == nil {
			refusal = fmt.Errorf("change conntrack entry: %w", err)
		}
		return nil
	}
	for some := range slices.Chunk(items, batchSize) {
		var m []byte
		for i, item := range some {
			m = appendRequest(m, uint32(i), item)
		}
		err := over.use(func(c *conn.Netfilter) error { return c.Converse(m, len(some), note) })
		if err != nil { // conntrack does not reply
			return fmt.Errorf("change conntrack entries: %w", err)
		}
	}
	return refusal
}

// appendDelete appends a message that deletes an entry. The ID protects a later entry with the same
// tuple.
func appendDelete(m []byte, seq uint32, body []byte) []byte {
	start := len(m)
	m = conn.StartMessage(m, messageDelete, unix.NLM_F_ACK, seq, body[0], 0)
	conn.EachAttribute(conn.AttributesOf(body), func(kind uint16, data []byte) {
		switch kind {
		case attrOriginal:
			kind |= unix.NLA_F_NESTED
			fallthrough
		case attrZone, attrID:
			m = conn.AppendAttribute(m, kind, data...)
		}
	})
	conn.EndMessage(m, start)
	return m
}

func familyOf(f spec.Flow) uint8 {
	if f.Client.Addr().Is6() {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

// appendTuple appends a flow as the original tuple of an entry.
func appendTuple(m []byte, f spec.Flow) []byte { return appendDirection(m, attrOriginal, f) }

func appendDirection(m []byte, direction uint16, f spec.Flow) []byte {
	source, dest := uint16(attrSource4), uint16(attrDest4)
	if f.Client.Addr().Is6() {
		source, dest = attrSource6, attrDest6
	}
	whole := len(m)
	m = conn.StartNested(m, direction)
	part := len(m)
	m = conn.StartNested(m, attrTupleIP)
	m = conn.AppendAttribute(m, source, f.Client.Addr().AsSlice()...)
	m = conn.AppendAttribute(m, dest, f.Server.Addr().AsSlice()...)
	conn.EndNested(m, part)
	part = len(m)
	m = conn.StartNested(m, attrTupleProto)
	m = conn.AppendAttribute(m, attrProtoNumber, byte(f.Protocol))
	from, to := f.Client.Port(), f.Server.Port()
	if f.Kind() == spec.ICMPFlow {
		id := uint16(attrICMPID)
		if f.Protocol == unix.IPPROTO_ICMPV6 {
			id = attrICMP6ID
		}
		m = conn.AppendAttribute(m, id, byte(from>>8), byte(from))
		m = conn.AppendAttribute(m, id+1, byte(to>>8))
		m = conn.AppendAttribute(m, id+2, byte(to))
	} else {
		m = conn.AppendAttribute(m, attrSourcePort, byte(from>>8), byte(from))
		m = conn.AppendAttribute(m, attrDestPort, byte(to>>8), byte(to))
	}
	conn.EndNested(m, part)
	conn.EndNested(m, whole)
	return m
}
