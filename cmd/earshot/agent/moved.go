package agent

import (
	"context"
	"fmt"
	"net"
	"time"

	"earshot/internal/grid"
)

// addressInterval is the time between two looks at this node's own address.
const addressInterval = 5 * time.Second

// awaitMove returns an error when the interface in `listen` has got another address. The other nodes
// cannot reach this one any more: the next process tells them the new address.
func awaitMove(ctx context.Context, listen string, resolve func() (string, error)) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(grid.Near(addressInterval)):
		}
		if now, err := resolve(); err == nil && now != listen && !isOwn(listen) {
			return fmt.Errorf("this node's address has changed from %s to %s: it starts again", listen, now)
		}
	}
}

// isOwn reports whether this machine has the address.
func isOwn(listen string) bool {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return true
	}
	socket, err := net.ListenPacket("udp", net.JoinHostPort(host, "0"))
	if err != nil {
		return false
	}
	return socket.Close() == nil
}
