package api

import (
	"context"
	"net/http"
	"time"
)

// InviteRequest asks for a code with which other machines can join the cluster.
type InviteRequest struct {
	// For is how long the code is valid; 0 is half an hour.
	For time.Duration `json:"for,omitempty"`
	// Nodes is how many machines can use it; 0 is one.
	Nodes int `json:"nodes,omitempty"`
	// Reuse: the code of an earlier such request is returned again while it is valid.
	Reuse bool `json:"reuse,omitempty"`
}

// Invitation is what `earshot join` needs.
type Invitation struct {
	// Host is the address of the node that invites, with its port if that is unusual.
	Host string `json:"host"`
	Code string `json:"code"`
}

// Invite asks for a code with which other machines can join the cluster.
func (c *Client) Invite(ctx context.Context, r InviteRequest) (Invitation, error) {
	return ask[Invitation](ctx, c, http.MethodPost, "/v1/invite", r)
}
