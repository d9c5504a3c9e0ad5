package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/raftstore"
	"earshot/raftstore/transport"
)

const (
	usualInvitation   = 30 * time.Minute
	longestInvitation = 24 * time.Hour
	mostInvited       = 100
)

// inviter lets other machines join the cluster of a node.
type inviter struct {
	cfg   config.Config
	store *raftstore.Store
}

// Greeting implements transport.Greeter.
func (i inviter) Greeting() ([]byte, error) {
	cfg, err := config.Load(i.cfg.File) // its health checks may have changed
	if err != nil {
		cfg = i.cfg
	}
	return json.Marshal(setup.NewWelcome(cfg, i.store.State()))
}

func misuse(format string, args ...any) error {
	return &api.RemoteError{Message: fmt.Sprintf(format, args...), Misuse: true}
}

// Invite implements coordinator.Inviter.
func (i inviter) Invite(r api.InviteRequest) (api.Invitation, error) {
	if r.For == 0 {
		r.For = usualInvitation
	}
	if r.For < time.Minute || r.For > longestInvitation {
		return api.Invitation{}, misuse("an invitation is valid for 1m to %vh, not %v", longestInvitation.Hours(), r.For)
	}
	r.Nodes = max(r.Nodes, 1)
	if r.Nodes > mostInvited {
		return api.Invitation{}, misuse("an invitation is for 1 to %d nodes, not %d", mostInvited, r.Nodes)
	}
	own, member := i.store.State().Nodes[i.cfg.Node]
	if !member {
		return api.Invitation{}, errors.New("this node is in no cluster yet")
	}
	code, err := i.store.Invite(transport.Invitation{
		Until: time.Now().Add(r.For), Nodes: r.Nodes, Greeter: i, Shared: r.Reuse,
	})
	return api.Invitation{Host: setup.WithoutPort(own.Listen), Code: code.Text()}, err
}
