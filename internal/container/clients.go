package container

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"earshot/internal/sockets"
)

// EachClient calls take with the TCP connections of the containers to which DNAT leads some ports. A socket does not
// say at which address its client has arrived, so that may be another address than published. Containers that began
// after since may be missed.
func EachClient(ctx context.Context, since time.Time, ports []netip.AddrPort, take func(published netip.AddrPort, c sockets.Connection)) {
	busy := sync.OnceValue(func() census { return withConnections(censusSince(ctx, since)) })
	for _, published := range ports {
		if ctx.Err() != nil {
			return
		}
		w, err := translation(ctx, Port{Network: "tcp", At: published})
		if err != nil || !w.at.IsValid() {
			continue
		}
		inside := w.receiver(ctx, busy(), "tcp")
		if !inside.known() {
			continue
		}
		// A container that ends meanwhile has no connections left.
		_ = inside.process.Connections(w.at.Port(), func(c sockets.Connection, _ bool) {
			if c.Local == w.at {
				take(published, c)
			}
		})
	}
}

// withConnections leaves out the idle namespaces, because it takes milliseconds to list even no socket.
func withConnections(all census) (busy census) {
	for _, n := range all.namespaces {
		if n.counter("tcp", netip.Addr{}, "CurrEstab") != "0" {
			busy.namespaces = append(busy.namespaces, n)
		}
	}
	return busy
}
