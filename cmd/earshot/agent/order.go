package agent

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"earshot/cmd/earshot/host/units"
	"earshot/internal/subprocess"
	"earshot/raftstore/cluster"
)

// stopBeforeServers has systemd stop the agent first, so that the servers still run while the node drains.
func (n *node) stopBeforeServers(ctx context.Context) error {
	if n.cfg.Witness {
		return nil
	}
	services := func(hooked bool) (some []cluster.Definition) {
		for _, s := range n.store.Newest().Services {
			if s.Allows(n.cfg.Node) && hooked == (s.OneActive() && n.coordinator.RoleTime() > 0) {
				some = append(some, s.Definition)
			}
		}
		return some
	}
	systemd := n.systemd()
	systemd.Hooked = func() ([]units.Socket, bool) {
		hooked := services(true)
		sockets, _ := units.Sockets(hooked) // the other list has the same error
		return sockets, len(hooked) > 0
	}
	systemd.Keep(ctx, func() ([]units.Socket, error) { return units.Sockets(services(false)) }, n.log)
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
