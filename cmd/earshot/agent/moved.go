package agent

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/internal/grid"
)

// addressInterval is the time between two looks at this node's own address.
const addressInterval = 5 * time.Second

// awaitMove returns an error when the interface in `listen` has got another address. The other nodes
// cannot reach this node any more: the next process tells them the new address.
func awaitMove(ctx context.Context, listen string, cfg config.Config) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(grid.Near(addressInterval)):
		}
		now, err := cfg.ResolveListen()
		// An interface that is made anew must not send the node to a second card in its network.
		if err == nil && !cfg.ListenIsMissing() && hasMoved(ctx, cfg, listen, now) {
			return fmt.Errorf("this node's address has changed from %s to %s: it starts again", listen, now)
		}
	}
}

// hasMoved reports whether the node has to give up the address listen for now. If the peers are names, the two may
// differ in their IP version: DHCP is away, or was at the start. Then the node belongs where the names lead.
func hasMoved(ctx context.Context, cfg config.Config, listen, now string) bool {
	if config.IPVersion(now) == config.IPVersion(listen) {
		return now != listen && !isOwn(listen)
	}
	peers, _ := config.ResolvePeers(ctx, cfg.Peers, cfg.Node, now) // some of them are enough
	// This node's own name may lead to whichever address it has.
	peers = slices.DeleteFunc(peers, func(peer string) bool { return peer == now })
	return config.IPVersion(peers...) == config.IPVersion(now)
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
