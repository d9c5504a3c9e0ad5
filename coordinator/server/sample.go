package server

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"earshot/raftstore/cluster"
)

// mostTested is how many addresses a network test takes. Each has sockets of its own, which all get each test frame.
const mostTested = 10

// sample chooses the addresses for a network test, and counts the others. It chooses none if all can be tested.
// Addresses that differ in their interface, IP version, mode or nodes meet other faults, so each such kind comes first.
// Chance decides among equals, so that repeated tests reach all.
func sample(services []cluster.Service) (chosen []netip.Addr, left int) {
	rand.Shuffle(len(services), func(i, j int) { services[i], services[j] = services[j], services[i] })
	kinds, seen := map[string]bool{}, map[netip.Addr]bool{}
	var others []netip.Addr
	for _, v := range services {
		vip := v.Address.Addr()
		switch kind := fmt.Sprint(v.Interface, vip.Is6(), v.MACMode, v.Active, v.Nodes); {
		case seen[vip]:
		case kinds[kind]:
			others = append(others, vip)
		default:
			kinds[kind], chosen = true, append(chosen, vip)
		}
		seen[vip] = true
	}
	if len(seen) <= mostTested {
		return nil, 0
	}
	return slices.Concat(chosen, others)[:mostTested], len(seen) - mostTested
}
