package services

import (
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// PlanChange says what `earshot service` would change. It goes the way of a file with that one service.
func PlanChange(st *cluster.State, c cluster.ServiceChange, kernel Kernel) (api.ApplyPlan, error) {
	have, known := st.Services[c.Service]
	switch {
	case c.Was == nil && c.Definition == nil, c.Definition != nil && c.Definition.Name != c.Service:
		return api.ApplyPlan{}, fmt.Errorf("change service %.30q: %w", c.Service, cluster.ErrCommand)
	case known != (c.Was != nil), known && len(have.Differences(*c.Was)) > 0:
		return api.ApplyPlan{}, fmt.Errorf("change service %.30s: %w", c.Service, cluster.ErrServiceChanged)
	case c.Definition == nil:
		return judged(st, withRemoval(planChanges(st, nil, nil), have.Definition), kernel), nil
	}
	d := *c.Definition
	for _, name := range d.Nodes {
		if n, member := st.Nodes[name]; (!member || n.Witness) && !slices.Contains(have.Nodes, name) {
			return api.ApplyPlan{}, fmt.Errorf("nodes: %w %q", cluster.ErrUnknownNode, name)
		}
	}
	d.Managed = true
	// A file's checks stay in the file beside an older node. A command's would be lost, so it is refused.
	wanted := withChecksOf(filled(st, []cluster.Definition{d})[0], d)
	return judged(st, planChanges(st, []cluster.Definition{wanted}, newSeed), kernel), nil
}
