package conntrack

import (
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// tupleOf returns a connection's tuple as its socket has it.
func tupleOf(c sockets.Connection) tuple { return tuple{client: c.Peer, server: c.Local} }

// sockets lists the TCP sockets in some states.
func (t *Table) sockets(states sockets.States) (all []sockets.ID, err error) {
	err = t.eachSocket(sockets.Query{States: states}, func(c sockets.Connection) { all = append(all, c.ID) })
	return all, err
}

func tupleByID(id sockets.ID) tuple {
	local, peer := id.Ends()
	return tuple{client: peer, server: local}
}

func (t *Table) eachSocket(q sockets.Query, take func(sockets.Connection)) error {
	err := t.ns.Do(func() error { return q.Each(take) })
	if sockets.Missing(err) {
		err = &spec.UnsupportedError{Feature: "listing connections", Needs: "Linux 4.5 with CONFIG_INET_DIAG and CONFIG_INET_TCP_DIAG", Err: err}
	}
	return err
}

// udpSockets lists the UDP sockets by port.
func (t *Table) udpSockets() (map[uint16][]sockets.Listener, error) {
	byPort := map[uint16][]sockets.Listener{}
	return byPort, t.ns.Do(func() error {
		all, err := sockets.BoundUDP()
		for _, l := range all {
			byPort[l.Address.Port()] = append(byPort[l.Address.Port()], l)
		}
		return err
	})
}
