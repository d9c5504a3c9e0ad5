package coordinator

import (
	"slices"

	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
)

// relayResults has what the running test of the segment knows of each unicast address of the services.
func (n *thisNode) relayResults(services []spec.Service) (all []netcheck.RelayResult) {
	if n.segment == nil {
		return nil
	}
	known := n.segment.Relayed()
	for _, s := range services {
		if s.Relay.Unicast && !slices.ContainsFunc(all, func(r netcheck.RelayResult) bool { return r.Address == s.Address }) {
			all = append(all, netcheck.RelayResult{Address: s.Address, Hears: known[s.Address].Hears, Misses: known[s.Address].Misses})
		}
	}
	return all
}
