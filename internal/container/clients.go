package container

import (
	"context"
	"net/netip"
	"time"

	"earshot/internal/sockets"
)

// EachClient calls take with the TCP connections of the containers to which DNAT leads some ports. A socket does not
// say at which address its client has arrived, so that may be another one than published.
func EachClient(ctx context.Context, ports []netip.AddrPort, take func(published netip.AddrPort, c sockets.Connection)) {
	began := time.Now()
	for _, published := range ports {
		if ctx.Err() != nil {
			return
		}
		w, err := translation(ctx, Port{Network: "tcp", At: published})
		if err != nil || !w.at.IsValid() {
			continue
		}
		inside := w.receiver(ctx, censusSince(ctx, began), "tcp")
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
