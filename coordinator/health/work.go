package health

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/internal/sockets"
)

// work is what a server's TCP connections show of it. Those that have been silent for longestRequest do not count.
type work struct {
	// held are the connections that the server has accepted, and of which it has read all.
	held int
	// Of these, the ones that it has not answered: the client waits, or has left.
	owed, abandoned int
	// sending: it has sent data within the attempt. answered: within longestRequest.
	sending, answered bool
	// neglected: it has answered on a connection, and does not read the next request there.
	neglected bool
	// crowded: clients wait in a queue that a socket check watches. That check decides whether the server hangs.
	crowded bool
}

// add takes in a connection. attempt is how long the check has waited.
func (w *work) add(c sockets.Connection, attempt time.Duration) {
	d := c.Data
	spoke := d.Out > 0 || c.State == sockets.TimeWait
	w.answered = w.answered || spoke && d.SinceOut < longestRequest
	left := c.State == sockets.CloseWait
	switch {
	case !c.Held || min(d.SinceIn, d.SinceOut) >= longestRequest:
	case c.Unread > 0 && !left:
		w.neglected = w.neglected || spoke && d.SinceIn >= attempt/2
	default:
		w.held++
		w.sending = w.sending || spoke && d.SinceOut < attempt
		if d.Unanswered() && left {
			w.abandoned++
		} else if d.Unanswered() {
			w.owed++
		}
	}
}

// work looks at the server of a check whose attempt was late. beside are all checks of its service.
// What cannot be seen is no work.
func (c *check) work(ctx context.Context, beside []*check) (w work) {
	s := c.served()
	ours := func(at netip.AddrPort) bool { return at.Addr() == s.Address && s.has(port{"tcp", at.Port()}) }
	switch c.port.network {
	case "udp":
		return w
	case "tcp":
		address := s.addressAt(c.port)
		ours = func(at netip.AddrPort) bool { return !address.IsValid() || at.Addr() == address }
	default:
		if !s.Address.IsValid() {
			return w
		}
		w.crowded = slices.ContainsFunc(beside, func(other *check) bool { return other.port.crowded(ctx, s) })
	}
	own := ownAddresses() // the connections of checks are no work
	_ = sockets.Query{States: sockets.Open | sockets.TimeWait, Port: c.port.number, Data: true}.Each(func(conn sockets.Connection) {
		if ours(conn.Local) && !own[conn.Peer.Addr()] {
			w.add(conn, c.timeout)
		}
	})
	return w
}

// crowdLooks is how often in a row a queue must have clients. One that the server keeps up with has some now and then.
const crowdLooks = 5

// crowded reports whether clients wait in a queue of the port all the time.
func (p port) crowded(ctx context.Context, s Service) bool {
	if p.network == "" {
		return false
	}
	for range crowdLooks {
		if all, _ := p.serving(s); !slices.ContainsFunc(all, func(l Listener) bool { return l.Queued > 0 }) {
			return false
		}
		select {
		case <-ctx.Done():
		case <-time.After(queuePause):
		}
	}
	return true
}

func ownAddresses() map[netip.Addr]bool {
	own := map[netip.Addr]bool{}
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own[p.Addr()] = true
		}
	}
	return own
}
