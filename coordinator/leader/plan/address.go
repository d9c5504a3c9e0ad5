package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// KeepAddresses completes a change of services so that their addresses stay as they are. A new service gets the
// seed of its address, and does not become its main service.
func KeepAddresses(st *cluster.State, c cluster.ChangeServices) cluster.ChangeServices {
	addresses := st.Addresses()
	seeds := map[netip.Addr]uint32{}
	removed, main := map[string]bool{}, map[string]bool{}
	c.Changes = slices.Clone(c.Changes)
	for i, change := range c.Changes {
		d := change.Definition
		switch {
		case d == nil:
			removed[change.Service] = true
		case change.Was != nil:
		case len(addresses[d.Address.Addr()]) == 0:
			seeds[d.Address.Addr()] = cmp.Or(seeds[d.Address.Addr()], change.Seed)
			c.Changes[i].Seed = seeds[d.Address.Addr()]
		default:
			there := addresses[d.Address.Addr()]
			c.Changes[i].Seed = seedFor(*d, there)
			main[there[0].Name] = main[there[0].Name] || d.Name < there[0].Name
		}
	}
	maps.DeleteFunc(main, func(name string, threatened bool) bool { return !threatened || removed[name] })
	c.Main = slices.Sorted(maps.Keys(main))
	return c
}

// NewMains names the services that are to take over from a main service that no node can serve. The main service
// handles ping and the ports that no service names. Otherwise nobody would reply to ping at an address that serves
// clients.
func NewMains(st *cluster.State) (names []string) {
	for _, there := range st.Addresses() {
		if len(there) < 2 || len(st.Eligible(there[0].Name)) > 0 || anyNodeHas(st, there[0], cause.AwaitsCheck) {
			continue
		}
		served := func(v cluster.Service) bool { return len(st.Eligible(v.Name)) > 0 && anyNodeHas(st, v, cause.None) }
		if i := slices.IndexFunc(there, served); i >= 0 {
			names = append(names, there[i].Name)
		}
	}
	slices.Sort(names)
	return names
}

// anyNodeHas reports whether a node that takes part has the given cause not to serve a service.
func anyNodeHas(st *cluster.State, v cluster.Service, c cause.Cause) bool {
	for _, n := range st.Nodes {
		if n.In() && n.Cause(v.Name) == c {
			return true
		}
	}
	return false
}
