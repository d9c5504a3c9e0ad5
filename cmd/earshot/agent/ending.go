package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"earshot/cmd/earshot/host/units"
	"earshot/internal/container"
	"earshot/raftstore/cluster"
)

const (
	// askTimeout is how long systemd may take to say why the agent ends.
	askTimeout = 3 * time.Second
	// engineTime is how long an agent in a container watches whether its servers are stopped with it.
	engineTime = 2 * time.Second
	// enginePause is the time between two looks at their sockets.
	enginePause = 50 * time.Millisecond
)

// ending finds out why the agent ends. cause is what supervise has made of the signal.
func (n *node) ending(ctx context.Context, cause error) units.Ending {
	if errors.Is(cause, errShutdown) {
		return units.Shutdown
	}
	inContainer := container.Inside() && !n.systemd().Runs()
	if inContainer {
		return endingByServers(ctx, n.serverSockets)
	}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return n.systemd().Ending(asking)
}

// endingByServers tells the restart of one container from the end of all, for which an engine sends the same signal.
// A node that kept its buckets without servers would fail their clients for all of restart_lease.
func endingByServers(ctx context.Context, sockets func() ([]units.Socket, error)) units.Ending {
	ctx, cancel := context.WithTimeout(ctx, engineTime)
	defer cancel()
	before, _ := sockets() // those that it could list are still worth watching
	for {
		select {
		case <-ctx.Done():
			return units.Restart
		case <-time.After(enginePause):
		}
		now, err := sockets()
		if err == nil && portClosed(before, now) {
			return units.Stop
		}
	}
}

func portClosed(before, now []units.Socket) bool {
	return slices.ContainsFunc(before, func(old units.Socket) bool {
		return !slices.ContainsFunc(now, func(s units.Socket) bool { return s.Port() == old.Port() })
	})
}

// serverSockets lists the sockets on the ports of this node's services. A service of all ports is left out: each UDP
// client on the machine would look like one of its servers.
func (n *node) serverSockets() ([]units.Socket, error) {
	var services []cluster.Definition
	for _, s := range n.store.Newest().Services {
		if s.Allows(n.cfg.Node) && len(s.Ports) > 0 {
			services = append(services, s.Definition)
		}
	}
	return units.Sockets(services)
}
