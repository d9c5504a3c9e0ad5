package health

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/internal/container"
	"earshot/internal/sockets"
)

// work is what a server's TCP connections show of it. Connections that have been silent for longestRequest do not
// count.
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

// add counts a connection. attempt is how long the check has waited.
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

// workLimit bounds the waiting in a look at the work. The socket check of the same container waits for it.
const workLimit = 300 * time.Millisecond

// work looks at the server of a check whose attempt was late. beside are all checks of its service.
// What cannot be seen is no work.
func (c *check) work(ctx context.Context, beside []*check) (w work) {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()
	s := c.served()
	own := ownAddresses() // the connections of checks are no work
	ours := func(at netip.AddrPort) bool { return at.Addr() == s.Address && s.has(port{"tcp", at.Port()}) }
	switch c.port.network {
	case "udp":
		return w
	case "tcp":
		inContainer := w.addContainer(ctx, c, own)
		if inContainer { // the connections on this machine are a proxy's, which reads on while the server hangs
			return w
		}
		address := s.addressAt(c.port)
		ours = func(at netip.AddrPort) bool { return !address.IsValid() || at.Addr() == address }
	default:
		if !s.Address.IsValid() {
			return w
		}
		w.crowded = slices.ContainsFunc(beside, func(other *check) bool { return other.crowded(ctx) })
		for _, other := range beside {
			w.addContainer(ctx, other, own)
		}
	}
	_ = sockets.Query{States: sockets.Open | sockets.TimeWait, Port: c.port.number, Data: true}.Each(func(conn sockets.Connection) {
		if ours(conn.Local) && !own[conn.Peer.Addr()] {
			w.add(conn, c.timeout)
		}
	})
	return w
}

// addContainer counts the connections of a container that a socket check sees. They do not show who spoke last, so one
// counts as owed even after a late answer.
func (w *work) addContainer(ctx context.Context, c *check, own map[netip.Addr]bool) (seen bool) {
	if c.port.network != "tcp" {
		return false
	}
	_, behind, _ := c.look(ctx)
	if behind.Sight != container.Seen {
		return false
	}
	vip := c.served().Address
	_ = behind.Process.Connections(behind.At.Port(), func(conn sockets.Connection, slow bool) {
		ofCheck := own[conn.Peer.Addr()] && !behind.Proxied
		left := conn.State == sockets.CloseWait
		unread := conn.Unread > 0 && !left
		if ofCheck || !conn.Held || unread {
			return
		}
		firstSending := conn.Unsent > 0 && !w.sending
		firstOwed := slow && w.owed == 0
		tellsMore := w.held == 0 || firstSending || firstOwed
		if !tellsMore { // that saves most lookups
			return
		}
		hasTime := ctx.Err() == nil
		ofProxy := own[conn.Peer.Addr()] || !behind.At.IsValid()
		if hasTime && noWork(conn, vip, ofProxy) {
			return
		}
		w.held++
		w.sending = w.sending || conn.Unsent > 0
		if slow && left {
			w.abandoned++
		} else if slow {
			w.owed++
		}
	})
	return true
}

// noWork reports that a container's connection would not count on this machine either: it came to another address, or
// has long been silent. A proxy's connection does not show where its client came.
func noWork(conn sockets.Connection, vip netip.Addr, ofProxy bool) bool {
	origin, err := container.OriginOf(conn)
	elsewhere := origin.Dialed != vip && !ofProxy
	return err == nil && (elsewhere || origin.Quiet >= longestRequest)
}

// crowdLooks is how often in a row a queue must have clients. A queue that the server keeps up with has some now and
// then.
const crowdLooks = 5

// crowded reports whether clients wait in a queue of the port all the time.
func (c *check) crowded(ctx context.Context) bool {
	if c.port.network == "" {
		return false
	}
	for range crowdLooks {
		if all, _ := c.serving(ctx); !slices.ContainsFunc(all, func(l Listener) bool { return l.Queued > 0 }) {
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
