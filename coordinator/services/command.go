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
	p, err := planCommand(st, []cluster.Definition{*c.Definition})
	return judged(st, p, kernel), err
}

// PlanSet says what `earshot apply FILE` would change. A service keeps a health check that only the nodes'
// files have, unless the set has another.
func PlanSet(st *cluster.State, set api.ServiceSet, kernel Kernel) (api.ApplyPlan, error) {
	wanted, named := slices.Clone(set.Services), map[string]bool{}
	for i, d := range wanted {
		wanted[i].LocalCheck, named[d.Name] = st.Services[d.Name].LocalCheck && len(d.Checks) == 0, true
	}
	p, err := planCommand(st, wanted)
	if err != nil {
		return p, err
	}
	for _, name := range st.ServiceNames() {
		switch {
		case named[name]:
		case set.Prune:
			p = withRemoval(p, st.Services[name].Definition)
		default:
			p.Left = append(p.Left, name)
		}
	}
	return judged(st, p, kernel), nil
}

// planCommand compares the definitions of a command with the cluster's.
func planCommand(st *cluster.State, given []cluster.Definition) (api.ApplyPlan, error) {
	var wanted []cluster.Definition
	for _, d := range given {
		for _, name := range d.Nodes {
			if n, member := st.Nodes[name]; (!member || n.Witness) && !slices.Contains(st.Services[d.Name].Nodes, name) {
				return api.ApplyPlan{}, fmt.Errorf("service %s: nodes: %w %q", d.Name, cluster.ErrUnknownNode, name)
			}
		}
		d.Managed = true
		// A file's checks stay in the file beside an older node. A command's would be lost, so it is refused.
		wanted = append(wanted, withChecksOf(filled(st, []cluster.Definition{d})[0], d))
	}
	return planChanges(st, wanted, newSeed), nil
}
