package readiness

import (
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// OwnKeys are what a node's config file adds to a service of the cluster, in an entry without an address.
type OwnKeys struct {
	Interface string
	// Checks and FallbackChecks count beside the stored ones.
	Checks, FallbackChecks []health.Spec
}

// File is what a node's config file says of health checks.
type File struct {
	// Services are kept by hand. Their checks replace the stored ones.
	Services []cluster.Definition
	Own      map[string]OwnKeys
}

func (f File) origins() FileServices {
	return NewFileServices(f.Services, nil, OwnChecks(f.Own))
}

// OwnChecks says, for each entry, whether it has a check.
func OwnChecks(own map[string]OwnKeys) map[string]bool {
	checked := map[string]bool{}
	for name, keys := range own {
		checked[name] = len(keys.Checks) > 0
	}
	return checked
}

// onNode are checks as a node runs them.
func onNode(checks []health.Spec, n cluster.Node) (all []health.Spec) {
	for _, c := range checks {
		all = append(all, c.On(n.Address()))
	}
	return all
}
