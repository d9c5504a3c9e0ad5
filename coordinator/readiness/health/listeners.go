package health

import (
	"net/netip"

	"earshot/internal/sockets"
)

// A Listener is a socket of this network namespace that waits for clients.
type Listener sockets.Listener

// Takes reports whether the socket gets packets that are sent to an address.
func (l Listener) Takes(to netip.Addr) bool { return sockets.Listener(l).Takes(to) }

// Listeners lists the sockets that listen on a port of "tcp" or "udp".
func Listeners(network string, port uint16) (all []Listener, err error) {
	found, err := sockets.Listeners(network, port)
	if port == 0 { // no wildcard here
		return nil, err
	}
	return asListeners(found), err
}

func asListeners(found []sockets.Listener) (all []Listener) {
	for _, l := range found {
		all = append(all, Listener(l))
	}
	return all
}
