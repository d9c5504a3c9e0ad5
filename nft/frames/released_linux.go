package frames

import (
	"net/netip"
	"time"

	"earshot/nft/internal/tcpreset"
	"earshot/nft/spec"
)

// The names in this file are released, and forward to package tcpreset.

// An End is one side of a TCP connection, with the addresses that its own socket has.
type End struct{ Local, Peer netip.AddrPort }

// A Forwarded connection has no socket on this node, which only translates it. Near is the end behind this node,
// such as a container.
type Forwarded struct{ Near, Far End }

func convertForwarded(all []Forwarded) []tcpreset.Forwarded {
	converted := make([]tcpreset.Forwarded, len(all))
	for i, c := range all {
		converted[i] = tcpreset.Forwarded{Near: tcpreset.End(c.Near), Far: tcpreset.End(c.Far)}
	}
	return converted
}

// An Aborter resets both ends of forwarded connections.
type Aborter struct{ inner *tcpreset.Aborter }

// NewAborter opens sockets in the current namespace. vrf is the index of the VRF for the routes, or 0.
func NewAborter(vrf int) (*Aborter, error) {
	inner, err := tcpreset.NewAborter(vrf)
	if err != nil {
		return nil, err
	}
	return &Aborter{inner}, nil
}

// Close repeats the resets that were refused, and closes the sockets. Conntrack must have the connections until then.
func (a *Aborter) Close() { a.inner.Close() }

// Abort resets connections, and counts the ones that their near end still had. Conntrack must not check their windows.
// silent has the indexes of the connections whose near end has not replied.
func (a *Aborter) Abort(all []Forwarded) (ended int, silent []int, err error) {
	return a.inner.Abort(convertForwarded(all))
}

// AbortByClients is Abort for connections whose server is silent, with their clients as the near ends.
func (a *Aborter) AbortByClients(all []Forwarded, wait time.Duration) (ended int, silent []int, err error) {
	return a.inner.AbortByClients(convertForwarded(all), wait)
}

// Tickle has the near ends send an ACK, and resets nothing.
func (a *Aborter) Tickle(all []Forwarded) { a.inner.Tickle(convertForwarded(all)) }

// A Tickler sends segments that make a client reply, so that the bucket's new owner resets the connection.
type Tickler struct{ inner tcpreset.Tickler }

// NewTickler opens sockets in the current namespace. Take a new Tickler for each batch.
func NewTickler() (*Tickler, error) {
	inner, err := tcpreset.NewTickler()
	if err != nil {
		return nil, err
	}
	return &Tickler{*inner}, nil
}

// Close closes the sockets.
func (t *Tickler) Close() { t.inner.Close() }

// Send tickles one client. via is the index of an interface or a VRF for the route, or 0.
func (t *Tickler) Send(tickle spec.Tickle, via int) error { return t.inner.Send(tickle, via) }
