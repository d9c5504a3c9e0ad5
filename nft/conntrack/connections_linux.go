package conntrack

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
)

// A packedTuple is a socket's tuple. A node may have 100,000 sockets, so it is small and has no pointer.
type packedTuple struct {
	client, server         [16]byte
	clientPort, serverPort uint16
}

func (t tuple) pack() packedTuple {
	return packedTuple{t.client.Addr().As16(), t.server.Addr().As16(), t.client.Port(), t.server.Port()}
}

func addrPort(addr [16]byte, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(addr).Unmap(), port)
}

func (e packedTuple) tuple() tuple {
	return tuple{addrPort(e.client, e.clientPort), addrPort(e.server, e.serverPort)}
}

// A trackedState is what conntrack says of an open TCP connection. It is zero if conntrack does not list the
// connection.
type trackedState struct {
	began     int64 // in nanoseconds of Unix time, or 0
	state     uint8
	forwarded bool // to another address, as for a container
}

// eachConnection joins conntrack's open TCP connections with the sockets. take gets each connection once, as its client
// sees it. If there is no socket, the socket's state is 0. other gets the entries of other protocols.
func (t *Table) eachConnection(vips addresses, q sockets.Query, other func(entry), take func(tuple, trackedState, sockets.Connection)) error {
	open := map[packedTuple]trackedState{}
	translated := translations{}
	// Conntrack comes first, so that a connection which begins in between has a socket.
	if err := t.list(func(e entry, _ []byte) {
		_, to := vips[vips.fromClient(e).server.Addr()]
		_, by := vips[e.reply.client.Addr()]
		switch {
		case !to && !by: // most flows of a router
		case e.protocol != unix.IPPROTO_TCP:
			other(e)
		case e.state == 0 || e.ended(): // a socket may still be there
		default:
			translated.note(e)
			listed := trackedState{state: e.state, forwarded: e.socket().server.Addr() != e.original.server.Addr()}
			if !e.began.IsZero() {
				listed.began = e.began.UnixNano()
			}
			open[e.socket().pack()] = listed
		}
	}); err != nil {
		return err
	}
	if err := t.eachSocket(q, func(s sockets.Connection) {
		local := tupleOf(s)
		take(translated.flowOf(local), open[local.pack()], s)
		delete(open, local.pack())
	}); err != nil {
		return err
	}
	for local, listed := range open {
		take(translated.flowOf(local.tuple()), listed, sockets.Connection{})
	}
	return nil
}
