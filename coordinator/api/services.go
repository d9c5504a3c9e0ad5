package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"earshot/raftstore/cluster"
)

// Services are the definitions of the cluster's services, by name.
type Services struct {
	Services []cluster.Definition `json:"services"`
	// InFile names those that the agent's config file keeps by hand.
	InFile []string `json:"in_file"`
	// LocalChecks names those whose health check in the agent's config file is none that the cluster can store.
	LocalChecks []string `json:"local_checks,omitempty"`
	// Interfaces has the interface of each service that this node serves.
	Interfaces map[string]string `json:"interfaces"`
	// Reads is the newest stored format that the agent reads. It is 0 up to release 0.5.0.
	Reads int `json:"reads,omitempty"`
}

// Services asks for the definitions of the cluster's services.
func (c *Client) Services(ctx context.Context) (Services, error) {
	return ask[Services](ctx, c, http.MethodGet, "/v1/services", nil)
}

// KnownServices is Services without the wait for an election. A node without a leader answers from its own log.
func (c *Client) KnownServices(ctx context.Context) (Services, error) {
	return ask[Services](ctx, c, http.MethodGet, "/v1/services?wait=false", nil)
}

// PlanChange asks what the change of one service would do. Apply carries the plan out.
func (c *Client) PlanChange(ctx context.Context, change cluster.ServiceChange) (ApplyPlan, error) {
	if change.Definition != nil {
		err := c.checkKnown(ctx, *change.Definition)
		if err != nil {
			return ApplyPlan{}, err
		}
	}
	return ask[ApplyPlan](ctx, c, http.MethodPost, "/v1/services/plan", change)
}

// checkKnown keeps last_node from an older agent. That refuses unknown keys, but would store this value and act as with fence.
func (c *Client) checkKnown(ctx context.Context, all ...cluster.Definition) error {
	if !slices.ContainsFunc(all, func(d cluster.Definition) bool { return d.QuorumLoss == cluster.QuorumLossLastNode }) {
		return nil
	}
	have, err := c.KnownServices(ctx)
	if err == nil && have.Reads == 0 {
		return fmt.Errorf("%w: this node's agent does not know quorum_loss: last_node", cluster.ErrOldNode)
	}
	return err
}

// ServiceSet has services that the cluster shall have.
type ServiceSet struct {
	Services []cluster.Definition `json:"services"`
	// Prune: remove all others.
	Prune bool `json:"prune,omitempty"`
}

// PlanServices asks what would change if the cluster had these services. Apply carries the plan out.
func (c *Client) PlanServices(ctx context.Context, set ServiceSet) (ApplyPlan, error) {
	err := c.checkKnown(ctx, set.Services...)
	if err != nil {
		return ApplyPlan{}, err
	}
	return ask[ApplyPlan](ctx, c, http.MethodPost, "/v1/services/plan", map[string]ServiceSet{"set": set})
}
