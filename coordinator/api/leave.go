package api

import (
	"context"
	"net/http"
)

// LeavePlan is what an agent says of its node if that can leave the cluster.
type LeavePlan struct {
	Node string `json:"node"`
	// Others are the nodes that stay.
	Others []string `json:"others"`
	// Drained: the node is out and has no buckets and no connections, or it is a witness.
	Drained bool `json:"drained"`
}

// PlanLeave asks whether the agent's node can leave the cluster. It changes nothing.
func (c *Client) PlanLeave(ctx context.Context) (LeavePlan, error) {
	return ask[LeavePlan](ctx, c, http.MethodPost, "/v1/leave/plan", struct{}{})
}

// Leave removes the agent's node from the cluster. It must be drained. The agent then ends, perhaps
// before it has answered.
func (c *Client) Leave(ctx context.Context) error { return c.do(ctx, "/v1/leave", struct{}{}) }

// SendersRequest asks who sends clients' frames to a node's own MAC.
type SendersRequest struct {
	Node string `json:"node"`
}

// Sender is a router or host that depends on a node's relay.
type Sender struct {
	// Address is the virtual IP, and Host the sender's MAC with its own address, if that is known.
	Address string `json:"address"`
	Host    string `json:"host"`
}

// Senders has a node listen for a moment for frames that it has to relay.
func (c *Client) Senders(ctx context.Context, node string) ([]Sender, error) {
	return ask[[]Sender](ctx, c, http.MethodPost, "/v1/senders", SendersRequest{Node: node})
}
