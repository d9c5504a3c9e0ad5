package agent

import (
	"context"
	"fmt"
	"time"

	"earshot/cmd/earshot/host/units"
	"earshot/coordinator"
)

const (
	// leaveTimeout is how long a restarting node tries to leave the cluster in order.
	leaveTimeout = 3 * time.Second
	// drainTimeout is the time that a draining agent asks of systemd: the drain, and the steps around it.
	drainTimeout = coordinator.LongestDrain + 15*time.Second
)

// leave takes the node out of the cluster for as long as its ending needs.
func (n *node) leave(ctx context.Context, end units.Ending) {
	if end == units.Restart {
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		n.coordinator.Leave(ctx)
		return
	}
	notifySystemd(n.log, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", (drainTimeout+n.coordinator.RoleTime()).Microseconds()))
	if end == units.Shutdown {
		n.coordinator.Retire(ctx)
	} else {
		n.coordinator.Stop(ctx)
	}
}
