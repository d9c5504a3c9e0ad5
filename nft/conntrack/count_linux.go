package conntrack

import (
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Count returns the number of flows that this node has, by service and bucket. It counts what
// conntrack lists, and TCP sockets that conntrack does not list any more. A flow counts for the
// service that decides about its packets.
func (t *Table) Count(services []spec.Service) (map[string]map[hashmode.Bucket]spec.FlowCount, error) {
	shared, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	c := counter{shared: shared, counts: map[string]map[hashmode.Bucket]spec.FlowCount{}, sockets: map[tuple]sockets.States{}}
	for _, s := range services {
		c.counts[s.Name] = map[hashmode.Bucket]spec.FlowCount{}
	}
	// Conntrack comes first, so that a connection which begins in between has a socket.
	if err := t.list(func(e entry, _ []byte) { c.add(e) }); err != nil {
		return nil, err
	}
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return nil, err
	}
	for _, s := range open {
		c.sockets[endsOf(s)] = s.State
	}
	for _, e := range c.open {
		c.addConnection(e)
	}
	for ends, state := range c.sockets {
		c.addSocket(ends, state)
	}
	return c.counts, nil
}

type counter struct {
	shared addresses
	counts map[string]map[hashmode.Bucket]spec.FlowCount
	// open are the TCP connections that conntrack lists as open.
	open []entry
	// sockets has the states of TCP sockets. Those that conntrack lists are taken out.
	sockets map[tuple]sockets.States
}

// add counts a flow, but keeps a TCP connection until the sockets are known.
func (c *counter) add(e entry) {
	flow := c.shared.fromClient(e)
	_, to := c.shared[flow.server.Addr()]
	_, by := c.shared[e.reply.client.Addr()]
	switch {
	case !to && !by: // most flows of a router
	case e.protocol != unix.IPPROTO_TCP:
		c.count(e.protocol, flow, spec.FlowCount{Other: 1, Oldest: e.began})
	case e.state == 0 || e.state == stateTimeWait || e.state == stateClose: // a socket may still be there
	default:
		c.open = append(c.open, e)
	}
}

// addConnection counts a TCP connection that conntrack lists.
func (c *counter) addConnection(e entry) {
	local := e.socket()
	_, socket := c.sockets[local]
	here := local.server.Addr() == e.original.server.Addr()
	switch {
	case e.state >= stateEstablished && here && !socket:
		return // it has ended: a late segment made conntrack list it again, for days
	case e.state == stateFinWait || e.state == stateCloseWait || e.state == stateLastAck:
		c.count(unix.IPPROTO_TCP, e.original, spec.FlowCount{Closing: 1, Oldest: e.began})
	default:
		c.count(unix.IPPROTO_TCP, e.original, spec.FlowCount{Active: 1, Oldest: e.began})
	}
	delete(c.sockets, local)
}

// addSocket counts a connection that conntrack does not list: the socket of a half-closed
// connection outlives its entry (rule P16).
func (c *counter) addSocket(ends tuple, state sockets.States) {
	switch {
	case state&(sockets.Established|sockets.HalfOpen) != 0:
		c.count(unix.IPPROTO_TCP, ends, spec.FlowCount{Active: 1})
	case state&sockets.Closing != 0:
		c.count(unix.IPPROTO_TCP, ends, spec.FlowCount{Closing: 1})
	}
}

func (c *counter) count(protocol uint8, flow tuple, one spec.FlowCount) {
	if service, bucket, ok := c.shared.bucketOf(protocol, flow); ok {
		c.counts[service][bucket] = c.counts[service][bucket].Add(one)
	}
}
