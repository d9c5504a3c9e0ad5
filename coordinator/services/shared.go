package services

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// A shared key is a setting that belongs to the address, not to one service. All releases store it with a service, and
// it holds for the address if one service has it. So a plan writes it into other services only where the address would
// end up with another value.

// sharedValue is the value that a key of an address is to have.
type sharedValue struct {
	address netip.Addr
	key     cluster.Key
	value   string
}

// sharedIn lists the shared keys that hold because of these definitions.
func sharedIn(all []cluster.Definition) (wanted []sharedValue) {
	for _, k := range cluster.Keys() {
		for _, d := range all {
			if k.Shared != "" && k.Of(d) == k.Shared {
				wanted = append(wanted, sharedValue{d.Address.Addr(), k, k.Shared})
			}
		}
	}
	return wanted
}

// sharedSet lists the shared keys that a command changes.
func sharedSet(was, is cluster.Definition) (wanted []sharedValue) {
	for _, k := range cluster.Keys() {
		if k.Shared != "" && k.Of(was) != k.Of(is) {
			wanted = append(wanted, sharedValue{is.Address.Addr(), k, fmt.Sprint(k.Of(is))})
		}
	}
	return wanted
}

// keepStoredShared leaves a shared key as the cluster stores it if a file means the same for the address.
func keepStoredShared(st *cluster.State, file []cluster.Definition) {
	meant, have := cluster.InEffect(file), st.InEffect()
	for _, k := range cluster.Keys() {
		for i, d := range meant {
			if v, known := st.Services[d.Name]; known && k.Shared != "" && k.Of(d) == k.Shared && k.Of(have[d.Name]) == k.Shared {
				k.Set(&file[i], fmt.Sprint(k.Of(v.Definition)))
			}
		}
	}
}

// keepShared adds the changes that give addresses the wanted values.
func keepShared(st *cluster.State, p api.ApplyPlan, wanted []sharedValue) api.ApplyPlan {
	if len(wanted) == 0 {
		return p
	}
	planned := map[string]*cluster.Definition{}
	for _, v := range st.Services {
		planned[v.Name] = &v.Definition
	}
	for _, c := range p.Changes {
		planned[c.Service] = c.Definition
	}
	after := map[netip.Addr][]string{}
	for _, name := range slices.Sorted(maps.Keys(planned)) {
		if d := planned[name]; d != nil {
			after[d.Address.Addr()] = append(after[d.Address.Addr()], name)
		}
	}
	for _, w := range wanted {
		holds := func(name string) bool { return w.key.Of(*planned[name]) == w.key.Shared }
		if slices.ContainsFunc(after[w.address], holds) == (w.value == w.key.Shared) {
			continue
		}
		for _, name := range after[w.address] {
			if w.key.Of(*planned[name]) != w.value {
				var i int
				p, i = withChangeOf(p, *planned[name])
				planned[name] = p.Changes[i].Definition
				w.key.Set(planned[name], w.value)
			}
		}
	}
	return p
}

// withChangeOf returns the place of a service among the changes. It adds one that changes nothing if there is none.
func withChangeOf(p api.ApplyPlan, was cluster.Definition) (api.ApplyPlan, int) {
	if i := slices.IndexFunc(p.Changes, func(c cluster.ServiceChange) bool { return c.Service == was.Name }); i >= 0 {
		return p, i
	}
	p.Changes = append(p.Changes, cluster.ServiceChange{Service: was.Name, Was: &was, Definition: new(was)})
	return p, len(p.Changes) - 1
}
