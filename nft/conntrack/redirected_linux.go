package conntrack

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// ResetRedirected ends the flows that this node's own clients of a service have with a failed node, and counts the TCP
// connections (rule K8). These flows use the failed node's own address, and need no agent there. So they stay while its
// kernel still replies, and left is then true.
func (t *Table) ResetRedirected(services []spec.Service, service string, target netip.Addr) (ended int, left bool, err error) {
	vips, err := spec.ByAddress(services)
	s, known := named(services, service)
	if err != nil || !known {
		return 0, false, err
	}
	connections, others, err := t.redirected(vips[s.Address], s, target)
	var port uint16
	switch {
	case err != nil, len(connections)+len(others) == 0:
		return 0, false, err
	case len(connections) > 0:
		port = connections[0].atServer.serverPort
	default:
		port = others[0].Server.Port()
	}
	if t.isReachable(netip.AddrPortFrom(target, port)) {
		return 0, true, nil
	}
	ended, err = t.resetClients(connections, s.Interface)
	return ended, false, errors.Join(err, t.Remove(others)) // their next packet finds the new target
}

// resetClients ends connections of this node's programs and guests.
func (t *Table) resetClients(connections []natFlow, ifname string) (int, error) {
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return 0, err
	}
	ofGuests := map[packedTuple]bool{}
	for _, p := range connections {
		ofGuests[p.atClient] = true
	}
	var own []spec.Flow
	destroyed, err := t.destroy(open, nil, func(_ sockets.ID, socket tuple) bool {
		flow := tuple{client: socket.server, server: socket.client}
		if !ofGuests[flow.pack()] {
			return false
		}
		delete(ofGuests, flow.pack())
		own = append(own, flow.flow(spec.TCP))
		return true
	})
	connections = slices.DeleteFunc(connections, func(p natFlow) bool { return !ofGuests[p.atClient] })
	aborted, abortErr := t.abort(connections, ifname, probeLocalClients)
	return destroyed + aborted, errors.Join(err, abortErr, t.Remove(own))
}

// redirected lists the open TCP connections of local clients to a target, and their other flows. A connection whose SYN
// has no reply yet counts as another flow.
func (t *Table) redirected(at spec.Address, s spec.Service, target netip.Addr) (connections []natFlow, others []spec.Flow, err error) {
	local := t.localClients()
	err = t.list(func(e entry, _ []byte) {
		if e.original.server.Addr() != s.Address || e.socket().server.Addr() != target {
			return
		}
		decider, _ := at.Decider(e.protocol, e.original.server.Port())
		switch {
		case decider.Name != s.Name || !local.has(e.original.client.Addr(), s.Interface):
		case e.protocol != unix.IPPROTO_TCP || e.status&statusReplied == 0:
			others = append(others, e.original.flow(spec.Protocol(e.protocol)))
		case !e.ended():
			connections = append(connections, natFlow{e.original.pack(), e.socket().pack()})
		}
	})
	return connections, others, err
}

// isReachable reports whether a host accepts or refuses a connection. After a fault on this node, the host counts as
// reachable.
func (t *Table) isReachable(server netip.AddrPort) bool {
	const tries, wait = 3, 250 * time.Millisecond
	for range tries {
		err := t.ns.Do(func() error {
			c, err := net.DialTimeout("tcp", server.String(), wait)
			if err != nil {
				return err
			}
			return c.Close()
		})
		var failure net.Error
		timedOut := errors.As(err, &failure) && failure.Timeout()
		if !timedOut && !errors.Is(err, unix.EHOSTUNREACH) && !errors.Is(err, unix.ENETUNREACH) {
			return true
		}
	}
	return false
}
