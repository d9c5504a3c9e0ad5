package nft

import (
	"errors"
	"slices"

	"earshot/nft/spec"
)

// unserved are the services that this node cannot serve, with the reason. The kernel has no rules of a service whose
// address is the node's own, or that it cannot share. It has the rules and buckets of all other such services, but no
// frame to them comes in.
type unserved map[string]error

// add notes why the services of an address cannot be served, if there is a reason and none is noted yet.
func (u unserved) add(a spec.Address, why error) {
	for _, s := range a.Services {
		if why != nil && u[s.Name] == nil {
			u[s.Name] = why
		}
	}
}

// err is a PartialError, or nil if the node serves all.
func (u unserved) err() error {
	if len(u) == 0 {
		return nil
	}
	return &spec.PartialError{Services: u}
}

// withRules is the ruleset with only those services that the kernel has rules of.
func (u unserved) withRules(rs spec.Ruleset) spec.Ruleset {
	rs.Services = slices.DeleteFunc(slices.Clone(rs.Services), func(s spec.Service) bool {
		return errors.Is(u[s.Name], spec.ErrOwnAddress) || errors.Is(u[s.Name], spec.ErrCannotShare)
	})
	return rs
}
