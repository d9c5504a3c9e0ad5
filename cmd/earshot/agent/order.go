package agent

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/cmd/earshot/internal/units"
	"earshot/coordinator/subprocess"
	"earshot/raftstore/cluster"
)

// stopBeforeServers has systemd stop the agent first, so that the servers still run while the node drains.
func (n *node) stopBeforeServers(ctx context.Context) error {
	if n.cfg.Witness {
		return nil
	}
	n.systemd().Keep(ctx, func() ([]units.Socket, error) {
		var services []cluster.Definition
		for _, s := range n.store.Newest().Services {
			services = append(services, s.Definition)
		}
		// systemd would not stop a server for on_role while the agent, which waits for that, is ordered before it.
		hooked := n.coordinator.RoleTime() > 0
		return units.Sockets(slices.DeleteFunc(services, func(d cluster.Definition) bool { return !d.Allows(n.cfg.Node) || hooked && d.OneActive() }))
	}, n.log)
	return nil
}

// systemd is the service manager, as the agent reaches it.
func (n *node) systemd() units.Systemd {
	return units.Systemd{Ctl: func(ctx context.Context, args ...string) (string, error) {
		r, err := n.programs.Run(ctx, subprocess.Command{
			Args: append([]string{"systemctl"}, args...), Timeout: time.Minute, MaxOutput: 4 << 20,
		})
		if err == nil && !r.OK() {
			err = fmt.Errorf("systemctl %s: %s: %s", args[0], r, bytes.TrimSpace(r.Output))
		}
		return string(r.Output), err
	}}
}
